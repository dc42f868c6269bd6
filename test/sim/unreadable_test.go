//go:build slow

package sim

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// TestUnreadableSector: the disk of a leader cannot read one sector of a topic any more. Consumers
// read the other topics there as before, and soon this one too, as the other replicas have it.
func TestUnreadableSector(t *testing.T) {
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprintf("restarted=%t", restarted), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWorld(t, 1, 1, 3)
				bad := w.createReplicated("bad", 3, 2)
				const records = 20
				for i := range records {
					w.write("bad", bad, fmt.Sprint(i, strings.Repeat("x", 100_000)))
				}
				if restarted {
					for _, n := range w.brokers() {
						n.stop()
					}
					w.startAll()
					w.awaitInSync("bad", 3)
				}
				leader := w.leaderOf("bad")
				good := w.createLedBy(leader)
				leader.loseSector("/data/bad-0/00000000000000000000.log", 1_234_567)
				next, refused := int64(0), 0
				for began := time.Now(); next < records; time.Sleep(100 * time.Millisecond) {
					if time.Since(began) > 10*time.Second {
						t.Fatalf("after %v a consumer has read up to offset %d", time.Since(began), next)
					}
					answer, err := w.fetchFrom(leader, map[uuid.UUID]int64{bad: next, good: 0})
					if err != nil {
						refused++ // the answer had begun when the disk failed
						continue
					}
					next = max(next, answer[bad])
					if answer[good] != 1 {
						t.Errorf("the other topic was read up to offset %d", answer[good])
					}
				}
				if refused > 1 {
					t.Errorf("%d answers broke off", refused)
				}
			})
		})
	}
}

// createLedBy creates a topic that a broker leads, with one record.
func (w *world) createLedBy(n *node) uuid.UUID {
	w.t.Helper()
	for i := range 3 {
		name := fmt.Sprint("good-", i)
		id := w.createReplicated(name, 3, 2)
		if p, err := w.partition(name); err == nil && int(p.Leader) == n.id {
			w.write(name, id, "x")
			return id
		}
	}
	w.t.Fatalf("node %d leads none of three topics", n.id)
	return uuid.UUID{}
}

// loseSector has the disk fail to read a byte of a file, until other files take the place of that.
func (n *node) loseSector(path string, at int64) {
	var replaced atomic.Bool
	n.fs.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpRename && strings.HasPrefix(op.Path, path) {
			replaced.Store(true)
		}
		if op.Kind == vfs.OpRead && op.Path == path && op.Off <= at && at < op.Off+int64(op.Bytes) && !replaced.Load() {
			return syscall.EIO
		}
		return nil
	})
}

// fetchFrom asks a node once for records from the given offsets on, and returns where to go on.
func (w *world) fetchFrom(n *node, offsets map[uuid.UUID]int64) (map[uuid.UUID]int64, error) {
	resp, err := w.askFor(10*time.Second, n, fetchOf(offsets, -1))
	if err != nil {
		return nil, err
	}
	next := map[uuid.UUID]int64{}
	for _, t := range resp.(*kmsg.FetchResponse).Topics {
		p := &t.Partitions[0]
		next[t.TopicID] = offsets[t.TopicID]
		if kerr.ErrorForCode(p.ErrorCode) != nil {
			continue
		}
		for b := p.RecordBatches; len(b) >= record.HeaderSize; {
			h, err := record.ParseHeader(b)
			if err != nil || h.Size() > len(b) {
				break
			}
			next[t.TopicID], b = h.NextOffset(), b[h.Size():]
		}
	}
	return next, nil
}
