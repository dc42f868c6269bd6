//go:build chaos

package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"ottla/test/testenv"
)

// fillDisk leaves no byte free on a disk of the node until the fault is over.
func (n *node) fillDisk(disk string) func() {
	path := filepath.Join(disk, "ballast")
	f, err := os.Create(path)
	if err != nil {
		n.t.Fatal(err)
	}
	for size, end := int64(1<<30), int64(0); size >= 4096; {
		if unix.Fallocate(int(f.Fd()), 0, end, size) == nil {
			end += size
		} else {
			size /= 2
		}
	}
	return func() {
		if err := errors.Join(f.Close(), os.Remove(path)); err != nil {
			n.t.Fatal(err)
		}
	}
}

// addMetadataDisk gives a node that has not run yet a separate disk for metadata.log.dir.
func (n *node) addMetadataDisk() {
	n.metadata = n.dir + "-metadata"
	if err := errors.Join(makeDisk(n.metadata, "512m"), mount(n.metadata)); err != nil {
		n.t.Fatal(err)
	}
}

// fillMetadataDisk fills the disk that has the node's metadata log, so that writes fail at once. It
// hides the file that ottla holds in reserve, which would last an idle cluster for an hour.
func (c *cluster) fillMetadataDisk(n *node) func() {
	reserve := filepath.Join(n.metadataDir(), "ottla-ballast")
	rename := func(from, to string) {
		if err := os.Rename(from, to); err != nil && !errors.Is(err, os.ErrNotExist) { // Apache has none
			c.t.Fatal(err)
		}
	}
	disk := cmp.Or(n.metadata, n.dir)
	rename(reserve, filepath.Join(disk, "hidden"))
	free := n.fillDisk(disk)
	stop := inBackground(func(ctx context.Context) { c.growMetadata(ctx, n.next()) })
	return func() {
		free()
		rename(filepath.Join(disk, "hidden"), reserve)
		stop()
	}
}

// metadataDir is the log directory that has the node's metadata log.
func (n *node) metadataDir() string { return filepath.Join(cmp.Or(n.metadata, n.dir), "data") }

// growMetadata asks a node for a change that does not fit into the last block of the metadata log.
// The setting names partitions that do not exist, so it has no other effect.
func (c *cluster) growMetadata(ctx context.Context, at host) {
	replicas, first := make([]string, 1000), 1000+c.now().Milliseconds()
	for i := range replicas {
		replicas[i] = fmt.Sprintf("%d:1", first+int64(i))
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: faultTopic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "leader.replication.throttled.replicas", Value: kmsg.StringPtr(strings.Join(replicas, ","))}},
	}}
	_, _ = req.RequestWith(ctx, c.client.SeedBrokers()[at-1]) // faults may make it fail
}

// TestDisks has a small disk beside the one with the metadata. It fills, becomes read-only, and is
// cut off from the machine. Each time the other disk's partitions serve, and in the end nothing
// acknowledged is missing.
func TestDisks(t *testing.T) {
	if againstApache() {
		t.Skip("its broker ends when a disk is full")
	}
	c := startCluster(t, func(n *node) {
		if n.host == nodes {
			n.second = n.dir + "-second"
			if err := errors.Join(makeDisk(n.second, "64m"), mount(n.second)); err != nil {
				t.Fatal(err)
			}
		}
	})
	n := c.nodes[nodes-1]
	topic := c.topicOn(n, "disks", 8)
	large, small := topic.in(n.data()), topic.in(filepath.Join(n.second, "data"))
	serves := func(when string) {
		t.Helper()
		if err := large.write(1, patience); err != nil {
			t.Errorf("%s, the other disk's partition refuses records: %v", when, err)
		}
		select {
		case <-n.exited:
			t.Fatalf("%s, the node ended", when)
		default:
		}
	}

	for small.write(16, 3*time.Second) == nil {
		if small.written > 2000 {
			t.Fatal("the disk does not get full")
		}
	}
	serves("with a full disk")
	small.check("on the full disk")
	if _, err := c.admin.DeleteRecords(t.Context(), small.offsets(small.written-100)); err != nil {
		t.Fatal(err)
	}
	if err := small.write(1, patience); err != nil {
		t.Errorf("after records were deleted: %v", err)
	}

	if err := makeReadOnly(n.second); err != nil {
		t.Fatal(err)
	}
	if err := small.write(1, 3*time.Second); err == nil {
		t.Error("a record was written to a read-only disk")
	}
	serves("with a read-only disk")
	n.tell(syscall.SIGTERM)
	n.awaitExit()
	n.start()
	serves("started with a read-only disk")
	n.tell(syscall.SIGTERM)
	n.awaitExit()
	if err := errors.Join(run("umount %s", n.second), mount(n.second)); err != nil {
		t.Fatal(err)
	}
	n.start()
	if err := small.write(10, patience); err != nil {
		t.Errorf("with the disk writable again: %v", err)
	}

	if err := testenv.CutPower(n.second); err != nil {
		t.Fatal(err)
	}
	if err := small.write(1, 3*time.Second); err == nil {
		t.Error("a record was written to a disk that is gone")
	}
	serves("with a disk that is gone")
	n.kill()
	if err := errors.Join(run("umount %s", n.second), mount(n.second)); err != nil {
		t.Fatal(err)
	}
	n.start()
	if err := small.write(1, patience); err != nil {
		t.Errorf("with the disk back: %v", err)
	}
	small.check("in the end")
	large.check("in the end")
}

// makeReadOnly has a mounted disk go through what ext4 does after an error of the device, where it
// is so configured: nothing can be written any more.
func makeReadOnly(disk string) error {
	if err := run("mount -o remount,errors=remount-ro %s", disk); err != nil {
		return err
	}
	device, err := exec.Command("findmnt", "-no", "SOURCE", disk).Output()
	if err != nil {
		return fmt.Errorf("find the device of %s: %w", disk, err)
	}
	trigger := filepath.Join("/sys/fs/ext4", filepath.Base(strings.TrimSpace(string(device))), "trigger_fs_error")
	return os.WriteFile(trigger, []byte("a test"), 0)
}

// A lone is a topic whose partitions have one replica each, on one node.
type lone struct {
	c          *cluster
	name       string
	partitions int32
}

func (c *cluster) topicOn(n *node, name string, partitions int32) *lone {
	c.t.Helper()
	c.createTopic(name, slices.Repeat([][]int32{{int32(n.host)}}, int(partitions)), "min.insync.replicas=1")
	return &lone{c, name, partitions}
}

// createTopic creates a topic with these replicas for each partition. Its settings are key=value.
func (c *cluster) createTopic(name string, replicas [][]int32, settings ...string) {
	c.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	for p := range replicas {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = int32(p), replicas[p]
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, a)
	}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), 10_000
	c.await("topic "+name+" is made", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.client)
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		if errors.Is(err, kerr.TopicAlreadyExists) { // by a request whose answer was lost
			return nil
		}
		return err
	})
}

// A lonePartition is a partition without another replica, and how many records of it were
// acknowledged.
type lonePartition struct {
	*lone
	id      int32
	written int
	start   int // of the records that were not deleted
}

// in returns a partition that lies in a log directory.
func (l *lone) in(dir string) *lonePartition {
	l.c.t.Helper()
	found := &lonePartition{lone: l}
	l.c.await("a partition is in "+dir, func(context.Context) error {
		for p := range l.partitions {
			if _, err := os.Stat(filepath.Join(dir, fmt.Sprintf("%s-%d", l.name, p))); err == nil {
				found.id = p
				return nil
			}
		}
		return errors.New("none is")
	})
	return found
}

// write writes so many records of 64 kB, numbered on, and waits for each, all together so long at
// most.
func (p *lonePartition) write(records int, within time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	cl := p.c.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordDeliveryTimeout(within))
	defer cl.Close()
	for range records {
		value := make([]byte, 64_000)
		copy(value, fmt.Sprint(p.written))
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: p.name, Partition: p.id, Value: value}).FirstErr(); err != nil {
			return err
		}
		p.written++
	}
	return nil
}

// offsets names the offset of record n, for DeleteRecords.
func (p *lonePartition) offsets(n int) kadm.Offsets {
	p.start = n
	var o kadm.Offsets
	o.AddOffset(p.name, p.id, int64(n), -1)
	return o
}

// check reads the partition, and looks for every record that was acknowledged. One more may be
// there each time that nobody heard of.
func (p *lonePartition) check(when string) {
	p.c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cl := p.c.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{p.name: {p.id: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	for next := p.start; next < p.written; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			p.c.t.Errorf("%s, record %d of %d of partition %d is not to be read: %v", when, next, p.written, p.id, err)
			return
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprint(next); string(r.Value[:len(want)]) == want && r.Value[len(want)] == 0 {
				next++
			}
		})
	}
}
