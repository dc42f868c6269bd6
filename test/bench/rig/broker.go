//go:build linux

package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
)

// A Broker is a cluster of one node.
type Broker struct {
	*Process
	Address string
	Console string // the URL, if it is ottla
	dir     string
	client  *kgo.Client
}

// StartBroker runs a command, and waits until the broker responds.
func StartBroker(ctx context.Context, cmd *exec.Cmd, port int, dir string) (*Broker, error) {
	b := &Broker{Address: fmt.Sprint("127.0.0.1:", port), dir: dir}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		return nil, err
	}
	b.client = client
	if b.Process, err = Start(cmd); err != nil {
		client.Close()
		return nil, err
	}
	if err := b.Await(ctx, "start", b.responds); err != nil {
		b.Remove()
		return nil, err
	}
	return b, nil
}

// StartOttla starts a binary on a new directory below dir. It has its default settings, except
// those given as key=value.
func StartOttla(ctx context.Context, binary, dir string, settings ...string) (*Broker, error) {
	ports, err := testenv.FreePorts(2)
	if err != nil {
		return nil, err
	}
	dir = filepath.Join(dir, fmt.Sprint("ottla-", ports[0]))
	m := testenv.Member{Ports: ports[:1], Data: filepath.Join(dir, "data")} // tables go beside it
	console := fmt.Sprint("127.0.0.1:", ports[1])
	cmd := exec.Command(binary, "serve", "--set", "ottla.console.listener="+console)
	for _, setting := range append(m.Settings(), settings...) {
		cmd.Args = append(cmd.Args, "--set", setting)
	}
	b, err := StartBroker(ctx, cmd, ports[0], dir)
	if err != nil {
		return nil, err
	}
	b.Console = "http://" + console
	return b, nil
}

func (b *Broker) responds(ctx context.Context) bool {
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b.client)
	return err == nil && len(m.Brokers) > 0
}

// Restart shuts the broker down cleanly, and starts a new process with the same arguments.
func (b *Broker) Restart(ctx context.Context) error {
	if err := b.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-b.exited:
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(Patience):
		return fmt.Errorf("%s does not shut down", b.cmd.Path)
	}
	p, err := Start(exec.Command(b.cmd.Path, b.cmd.Args[1:]...))
	if err != nil {
		return err
	}
	b.Process = p
	return b.Await(ctx, "start again", b.responds)
}

// Remove kills the broker, and deletes its data.
func (b *Broker) Remove() {
	b.client.Close()
	b.Kill()
	_ = os.RemoveAll(b.dir) // the end of the run tries again, and reports an error
}

// Create creates topics with one replica.
func (b *Broker) Create(ctx context.Context, partitions int32, topics ...string) error {
	created, err := kadm.NewClient(b.client).CreateTopics(ctx, partitions, 1, nil, topics...)
	return errors.Join(err, created.Error())
}

// Records returns the sum of the topics' end offsets. It leaves out partitions that have none yet.
func (b *Broker) Records(ctx context.Context, topics ...string) (sum int64) {
	ends, _ := kadm.NewClient(b.client).ListEndOffsets(ctx, topics...) // the caller polls
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum
}

// Command runs an ottla command against a broker of [StartOttla].
func (b *Broker) Command(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, b.cmd.Path, slices.Concat(args, []string{"-b", b.Address})...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ottla %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// NewProducer returns a producer with the Java client's defaults for batches.
func NewProducer(b *Broker, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(b.Address), kgo.ProducerBatchMaxBytes(16 << 10), kgo.ProducerLinger(5 * time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(30_000),
	}, more...)...)
}
