package node_test

import (
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/observe/health"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// caseless finds a name in any letter case, as the file systems of macOS and Windows do.
type caseless struct{ vfs.FS }

func (c caseless) Stat(name string) (fs.FileInfo, error) { return c.FS.Stat(strings.ToLower(name)) }

// askToCreate asks for a topic as a producer does, and returns the error.
func askToCreate(c *testnode.Client, topic string) error {
	req := &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	return kerr.ErrorForCode(testnode.Ask[*kmsg.MetadataResponse](c, req).Topics[0].ErrorCode)
}

// TestNamesThatDifferInCase: the second is refused if, and only if, the file system ignores case.
func TestNamesThatDifferInCase(t *testing.T) {
	for disk, want := range map[vfs.FS]error{testnode.NewDisk(t): nil, caseless{testnode.NewDisk(t)}: kerr.InvalidTopicException} {
		synctest.Test(t, func(t *testing.T) {
			b, connect := testnode.StartInBubble(t, disk, nil)
			defer b.Close()
			c := connect()
			defer c.Conn.Close()
			c.CreateTopic("tickets", 1)
			c.CreateTopic("Ticket", 1)
			if err := askToCreate(c, "Tickets"); !errors.Is(err, want) {
				t.Errorf("%T: %v, want %v", disk, err, want)
			}
		})
	}
}

// TestHealthNamesTopicsThatAreNotCreated: a lone node has the file of a larger cluster. It warns at
// its start, and health names each setting for as long as clients ask, and some time after.
func TestHealthNamesTopicsThatAreNotCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testnode.Options(t, testnode.NewDisk(t), map[string]string{
			"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", "offsets.topic.replication.factor": "3", "default.replication.factor": "2",
		})
		var log testenv.Log
		o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		b, connect, err := testnode.StartIn(t, memnet.New(), o)
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		c := connect()
		defer c.Conn.Close()
		expect := func(severity health.Severity) {
			t.Helper()
			problems := b.Problems()
			if len(problems) != 2 {
				t.Fatalf("%+v", problems)
			}
			for i, want := range [][2]string{{"concerns mail.", "default.replication.factor"}, {"concerns __consumer_offsets.", "offsets.topic.replication.factor"}} {
				if p := problems[i]; p.Kind != health.TopicNotCreated || p.Severity != severity || !strings.Contains(p.Means, want[0]) || !strings.Contains(p.Means, want[1]) {
					t.Errorf("%+v, want %s with %q", p, severity, want)
				}
			}
		}
		_ = askToCreate(c, "once") // a client that does not wait
		for range 20 {
			_ = askToCreate(c, "mail")
			testnode.Ask[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}})
			time.Sleep(time.Second)
		}
		expect(health.Critical)
		synctest.Wait()
		logged := log.String()
		for _, want := range []string{"key=default.replication.factor", "key=offsets.topic.replication.factor", "topic=mail", "topic=__consumer_offsets"} {
			if n := strings.Count(logged, want); n != 1 {
				t.Errorf("the log has %s %d times:\n%s", want, n, logged)
			}
		}
		time.Sleep(2 * time.Minute)
		expect(health.Warning)
		time.Sleep(10 * time.Minute)
		if problems := b.Problems(); len(problems) > 0 {
			t.Errorf("long after the last client: %+v", problems)
		}
	})
}
