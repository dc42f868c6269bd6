package mirror_test

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

// TestSourceLacksLastBatch: compaction has removed the source's batch at the copy's last offset.
// Only the leader epochs show whether that was the batch which the copy has.
func TestSourceLacksLastBatch(t *testing.T) {
	for name, replaced := range map[string]bool{"the same": false, "replaced": true} {
		t.Run(name, func(t *testing.T) {
			var compacted atomic.Bool
			withEditedSource(t, editFetches(func(f fetched) {
				if h, err := record.ParseHeader(f.RecordBatches); err == nil && h.BaseOffset == 1 && compacted.Load() {
					f.RecordBatches = f.RecordBatches[h.Size():]
				}
			}), func(a, b *cluster) {
				t := a.t
				a.createTopic("t", 1, "cleanup.policy", "compact")
				a.write("t", 0, "a")
				a.write("t", 0, "b")
				b.mirror(a, "t")
				b.awaitCopy(a, "t")
				must(t, b.mirrors.Pause(t.Context(), "m"))

				if replaced {
					a.elect(b, "t", 1)
					a.write("t", 0, "x")
				}
				a.write("t", 0, "c")
				compacted.Store(true)
				must(t, b.mirrors.Resume(t.Context(), "m", nil))

				if replaced {
					b.await("the divergence", func(m mirrors.Mirror) bool { return m.Partitions[0].Problem == protocol.SourceTruncated })
					b.expect("t", 0, "0:a 1:b")
				} else {
					b.awaitCopy(a, "t")
					b.expect("t", 0, "0:a 1:b 2:c")
				}
			})
		})
	}
}

// TestSourceLacksLastEpoch: the source counts the copy's last offsets among those of an earlier
// leader epoch. Its batches show whether it has only forgotten the later one.
func TestSourceLacksLastEpoch(t *testing.T) {
	for name, replaced := range map[string]bool{"forgotten": false, "replaced": true} {
		t.Run(name, func(t *testing.T) {
			var lacks, lacked atomic.Bool
			withEditedSource(t, editFetches(func(f fetched) {
				h, err := record.ParseHeader(f.RecordBatches)
				switch {
				case lacks.Swap(false):
					f.RecordBatches, f.DivergingEpoch.Epoch, f.DivergingEpoch.EndOffset = nil, 0, 4
					lacked.Store(true)
				case lacked.Load() && replaced && err == nil && h.BaseOffset == 1:
					record.SetLeaderEpoch(f.RecordBatches[h.Size():], 0)
				}
			}), func(a, b *cluster) {
				t := a.t
				a.createTopic("t", 1)
				a.write("t", 0, "a")
				a.elect(b, "t", 1)
				a.write("t", 0, "b")
				a.write("t", 0, "c")
				b.mirror(a, "t")
				b.awaitCopy(a, "t")
				must(t, b.mirrors.Pause(t.Context(), "m"))
				a.write("t", 0, "d")
				lacks.Store(true)
				must(t, b.mirrors.Resume(t.Context(), "m", nil))

				if replaced {
					b.awaitProblem("t", 0, protocol.SourceTruncated)
					b.expect("t", 0, "0:a 1:b 2:c")
				} else {
					b.awaitCopy(a, "t")
					b.expect("t", 0, "0:a 1:b 2:c 3:d")
				}
			})
		})
	}
}

// TestSourceUndeletes: the source refuses an offset, and has it again when the mirror lists its
// offsets.
func TestSourceUndeletes(t *testing.T) {
	var refusals atomic.Int32
	withEditedSource(t, editFetches(func(f fetched) {
		if len(f.RecordBatches) > 0 && refusals.Load() > 0 {
			// The later errors keep the mirror from finding the logs equal again.
			f.RecordBatches, f.ErrorCode = nil, kerr.KafkaStorageError.Code
			if refusals.Add(1) == 2 {
				f.ErrorCode = kerr.OffsetOutOfRange.Code
			}
		}
	}), func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "a")
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		refusals.Store(1)
		a.write("t", 0, "b")
		m := b.await("the next fetch", func(mirrors.Mirror) bool { return refusals.Load() > 3 })
		if p := m.Partitions[0]; p.Problem == protocol.SourceTruncated {
			t.Errorf("the mirror blames its source: %s", p.Message)
		}
		refusals.Store(0)
		b.awaitCopy(a, "t")
		b.expect("t", 0, "0:a 1:b")
	})
}

// TestDivergenceEnds: the source has sent another batch for a while. Once the logs were found
// equal, the mirror continues although the source has nothing left to compare.
func TestDivergenceEnds(t *testing.T) {
	var differs atomic.Bool
	withEditedSource(t, editFetches(func(f fetched) {
		if differs.Load() {
			record.SetLeaderEpoch(f.RecordBatches, 7)
		}
	}), func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "a")
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "t"}, false))
		b.awaitCopy(a, "t")
		reconnect := func(meanwhile func()) {
			must(t, b.mirrors.Pause(t.Context(), "m"))
			meanwhile()
			must(t, b.mirrors.Resume(t.Context(), "m", nil))
		}
		reconnect(func() { differs.Store(true) })
		b.awaitProblem("t", 0, protocol.SourceTruncated)
		differs.Store(false)
		b.awaitCopy(a, "t")

		reconnect(func() {
			a.trim("t", 1)
			a.write("t", 0, "b")
		})
		b.awaitCopy(a, "t")
		b.expect("t", 0, "0:a 1:b")
	})
}
