package cli_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/cli"
	"ottla/internal/table"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

var bootstrap = flag.String("bootstrap", "", "run the scripts against this broker, Apache's for instance, instead of ottla; one at a time: -run TestScript/NAME on an empty broker")

func TestMain(m *testing.M) {
	testenv.MostlyWaiting()
	table.Register(func(h table.Host) table.Engine { return new(testnode.TableEngine).New(h) })
	testscript.Main(m, map[string]func(){"ottla": func() { os.Exit(cli.Main()) }})
}

// TestScript runs testdata/script: command lines against a broker of their own, with what they must
// print.
func TestScript(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(env *testscript.Env) error {
			address := *bootstrap
			if address == "" {
				b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{"group.initial.rebalance.delay.ms": "0",
					"group.consumer.heartbeat.interval.ms": "100", "group.consumer.min.heartbeat.interval.ms": "100",
					"group.streams.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0",
					"transaction.partition.verification.enable": "false",
					"authorizer.class.name":                     "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}})
				if err != nil {
					return err
				}
				env.Defer(func() {
					if err := b.Close(); err != nil {
						t.Error(err)
					}
				})
				address = b.Addr()
			}
			env.Setenv("OTTLA_BOOTSTRAP_SERVER", address)
			schemas := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/schemas/ids/1" {
					w.WriteHeader(http.StatusNotFound)
				}
				fmt.Fprint(w, `{"schema":"{\"type\":\"map\",\"values\":\"long\"}"}`)
			}))
			env.Defer(schemas.Close)
			env.Setenv("REGISTRY", schemas.URL)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": exits, "joins": joins, "leaves": leaves, "opens": opens, "hangs": hangs, "streams": streams, "saved": saved, "starts": starts, "awaits": awaits},
	})
}

// starts VARIABLE [KEY=VALUE…] starts another cluster, and sets the variable to its address.
func starts(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: starts VARIABLE [KEY=VALUE…]")
	}
	properties := map[string]string{}
	for _, pair := range args[1:] {
		key, value, _ := strings.Cut(pair, "=")
		properties[key] = value
	}
	b, err := ottla.Start(context.Background(), ottla.Config{Properties: properties})
	ts.Check(err)
	ts.Defer(func() { ts.Check(b.Close()) })
	ts.Setenv(args[0], b.Addr())
}

// awaits TEXT COMMAND… repeats a command until its stdout has the text.
func awaits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: awaits TEXT COMMAND…")
	}
	for deadline := time.Now().Add(time.Minute); ; { // starting the command is pause enough
		err := ts.Exec(args[1], args[2:]...)
		if strings.Contains(ts.ReadFile("stdout"), args[0]) {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("%v has not printed %q: %v", args[1:], args[0], err)
		}
	}
}

// saved FILE TEXT writes a file whose text has the escapes of a Go string, such as \r and \ufeff.
func saved(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: saved FILE TEXT")
	}
	text, err := strconv.Unquote(`"` + args[1] + `"`)
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(text), 0o600))
}

// joins PROTOCOL GROUP TOPIC starts a member, with the client id "reader", and waits until it has
// been given all partitions and committed their offsets.
func joins(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: joins PROTOCOL GROUP TOPIC")
	}
	protocol, group, topic := args[0], args[1], args[2]
	assigned := make(chan map[string][]int32, 1)
	opts := []kgo.Opt{
		kgo.SeedBrokers(ts.Getenv("OTTLA_BOOTSTRAP_SERVER")), kgo.ClientID("reader"), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			if len(partitions) > 0 {
				assigned <- partitions
			}
		}),
	}
	if protocol == "consumer" {
		//nolint:staticcheck // SA1029: the client looks for this very string
		opts = append(opts, kgo.WithContext(context.WithValue(context.Background(), "opt_in_kafka_next_gen_balancer_beta", true)))
	}
	member, err := kgo.NewClient(opts...)
	ts.Check(err)
	ts.Defer(member.Close)
	members.Store(ts.Getenv("WORK")+group, member)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	select {
	case partitions := <-assigned:
		offsets := map[string]map[int32]kgo.EpochOffset{topic: {}}
		for _, p := range partitions[topic] {
			offsets[topic][p] = kgo.EpochOffset{Epoch: -1, Offset: 0}
		}
		member.CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
			ts.Check(err)
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					ts.Check(kerr.ErrorForCode(p.ErrorCode))
				}
			}
		})
	case <-ctx.Done():
		ts.Fatalf("group %s has given its member nothing", group)
	}
}

// members are those that joins started, by directory of the script and group.
var members sync.Map

// leaves GROUP ends the member that joins started.
func leaves(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: leaves GROUP")
	}
	member, ok := members.LoadAndDelete(ts.Getenv("WORK") + args[0])
	if !ok {
		ts.Fatalf("nobody joined group %s", args[0])
	}
	member.(*kgo.Client).LeaveGroup()
}

// exits CODE COMMAND… runs a command that must end with that code; its output is there for stdout
// and stderr.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	code, err := strconv.Atoi(args[0])
	if neg || err != nil {
		ts.Fatalf("usage: exits CODE COMMAND…")
	}
	err = ts.Exec(args[1], args[2:]...)
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != code {
		ts.Fatalf("%v: %v, want exit code %d", args[1:], err, code)
	}
}
