package quorum

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

// TestStallIsLogged: when nothing commits, a log line says why.
func TestStallIsLogged(t *testing.T) {
	for want, fault := range map[string]func(c *cluster, leader *node) (undo func()){
		"do not respond, so there is no majority": func(c *cluster, leader *node) func() {
			c.isolate(leader, true)
			return func() { c.isolate(leader, false) }
		},
		"disk does not complete a write": func(_ *cluster, leader *node) func() { return leader.hang() },
		"a write to this controller's disk took": func(c *cluster, _ *node) func() {
			for _, n := range c.nodes {
				n.fs.Inject(func(vfs.Op) error { time.Sleep(1200 * time.Millisecond); return nil })
			}
			return func() {
				for _, n := range c.nodes {
					n.fs.Inject(func(vfs.Op) error { return nil })
				}
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, log := newCluster(t, 3, 1), new(testenv.Log)
				c.logger = slog.New(slog.NewTextHandler(log, nil))
				c.startAll()
				defer c.stopAll()
				c.propose(0)
				time.Sleep(time.Minute)
				if strings.Contains(log.String(), stallMessage) {
					t.Fatalf("a healthy quorum logged:\n%s", log)
				}
				leader, epoch := c.leader(-1)
				defer fault(c, leader)()
				if err := leader.voter.Propose(epoch, [][]byte{topicRecord(1)}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(25 * time.Second)
				if text := log.String(); !strings.Contains(text, want) || strings.Count(text, stallMessage) > 10 {
					t.Errorf("the log:\n%s", text)
				}
			})
		})
	}
}
