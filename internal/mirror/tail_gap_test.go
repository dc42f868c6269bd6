package mirror_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

// A fetched is a fetch of one partition, with its response.
type fetched struct {
	req  *kmsg.FetchRequest
	resp *kmsg.FetchResponse
	*kmsg.FetchResponseTopicPartition
}

// editFetches returns an edit of fetches. One that it leaves without batches waits for them.
func editFetches(change func(fetched)) func() edit {
	return func() edit {
		return func(req kmsg.Request, resp kmsg.Response) {
			r, ok := resp.(*kmsg.FetchResponse)
			if !ok || len(r.Topics) == 0 || len(r.Topics[0].Partitions[0].RecordBatches) == 0 {
				return
			}
			f := fetched{req.(*kmsg.FetchRequest), r, &r.Topics[0].Partitions[0]}
			if change(f); len(f.RecordBatches) == 0 {
				time.Sleep(time.Duration(f.req.MaxWaitMillis) * time.Millisecond)
			}
		}
	}
}

// endAt removes the batch that begins at an offset, and those behind it.
func (f fetched) endAt(offset int64) {
	for size := 0; size < len(f.RecordBatches); {
		h, err := record.ParseHeader(f.RecordBatches[size:])
		if err != nil || h.BaseOffset == offset {
			f.RecordBatches = f.RecordBatches[:size]
			return
		}
		size += h.Size()
	}
}

// TestFalseGaps: a source has the offsets 0 to 2, and holds back 1 for a while. The copy must not
// skip that, even if 2 is a real gap.
func TestFalseGaps(t *testing.T) {
	for name, c := range map[string]struct {
		policy   string
		gap      bool // compaction has removed offset 2
		holdBack func(fetched)
	}{
		"no compaction": {"delete", false, func(f fetched) { f.endAt(1); f.endAt(2) }},
		"repair":        {"compact", false, func(f fetched) { f.endAt(1) }},
		"quota":         {"compact", true, func(f fetched) { f.endAt(1); f.resp.ThrottleMillis = 1 }},
		"error": {"compact", true, func(f fetched) {
			if f.endAt(1); len(f.RecordBatches) == 0 {
				f.ErrorCode = kerr.KafkaStorageError.Code
			}
		}},
		"tiering by settings of its own": {"compact", true, func(f fetched) {
			if f.req.MaxWaitMillis < 2000 {
				f.endAt(1)
			}
		}},
		"a high watermark that has fallen": {"compact", true, func(f fetched) {
			if f.endAt(1); f.req.SessionEpoch < 0 { // the session has not heard of it
				f.HighWatermark = 1
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var released atomic.Bool
			withEditedSource(t, editFetches(func(f fetched) {
				if c.gap {
					f.endAt(2)
				}
				if !released.Load() {
					c.holdBack(f)
				}
			}), func(a, b *cluster) {
				a.createTopic("t", 1, "cleanup.policy", c.policy)
				for _, value := range []string{"a", "b", "c"} {
					a.write("t", 0, value)
				}
				b.mirror(a, "t")
				time.Sleep(40 * time.Second)
				synctest.Wait() // for the fetches that end at this instant
				if c.policy == "delete" {
					if p := b.awaitProblem("t", 0, protocol.MirrorBlocked).Partitions[0]; !strings.Contains(p.Message, "no batch from offset 1 on") {
						t.Error(p.Message)
					}
				}
				released.Store(true)
				b.awaitCopy(a, "t")
				if c.gap {
					b.expect("t", 0, "0:a 1:b")
				} else {
					b.expect("t", 0, "0:a 1:b 2:c")
				}
			})
		})
	}
}

// TestElectionsAfterGap: the copy's last batch is not the source's. That is no divergence, whether
// or not the source's next leader has compacted its log.
func TestElectionsAfterGap(t *testing.T) {
	for name, compacted := range map[string]bool{"compacted": true, "not compacted": false} {
		t.Run(name, func(t *testing.T) {
			var whole atomic.Bool
			withEditedSource(t, editFetches(func(f fetched) {
				if !whole.Load() {
					f.endAt(1)
				}
			}), func(a, b *cluster) {
				a.createTopic("t", 1, "cleanup.policy", "compact")
				a.write("t", 0, "a")
				if compacted { // the gap has an epoch of its own, and the leader a later one
					a.elect(b, "t", 1)
				}
				a.write("t", 0, "b", "c")
				if compacted {
					a.elect(b, "t", 3)
				}
				b.mirror(a, "t")
				b.awaitCopy(a, "t")

				whole.Store(!compacted)
				a.elect(b, "t", 3)
				time.Sleep(30 * time.Second)
				b.await("no problem", func(m mirrors.Mirror) bool { return m.ProblemCount == 0 && m.Lag == 0 })
				whole.Store(true)
				a.write("t", 0, "d")
				b.awaitCopy(a, "t")
				b.expect("t", 0, "0:a 3:d")
			})
		})
	}
}

// TestReverseAfterGap: the copy ends in a gap, but the old source's new leader has not compacted
// that away. It has the batch in whose place the copy has one without records.
func TestReverseAfterGap(t *testing.T) {
	withEditedSource(t, editFetches(func(f fetched) { f.endAt(1) }), func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1, "cleanup.policy", "compact", "min.compaction.lag.ms", "3600000")
		a.write("t", 0, "a")
		a.write("t", 0, "b", "c")
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		b.promote()
		b.write("t", 0, "d")

		reversal, err := b.mirrors.PlanReversal(t.Context(), "m", a.mirrors, "b:9092", nil)
		must(t, err)
		must(t, b.mirrors.Reverse(t.Context(), reversal))
		a.awaitCopy(b, "t")
		a.expect("t", 0, "0:a 1:b 2:c 3:d")
	})
}
