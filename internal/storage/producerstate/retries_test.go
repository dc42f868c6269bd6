package producerstate

import (
	"math"
	"slices"
	"testing"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// batchAt returns the header of a batch of one record whose sequence equals its offset.
func batchAt(offset int) *record.Header {
	return &record.Header{BaseOffset: int64(offset), ProducerID: 7, BaseSequence: int32(offset)}
}

// writeUnder notes the batches from offset from up to offset to, in a leader epoch.
func writeUnder(s *State, leaderEpoch int32, from, to int) {
	for offset := from; offset < to; offset++ {
		h := batchAt(offset)
		h.LeaderEpoch = leaderEpoch
		s.Note(h, nil, segment.Position{Offset: h.BaseOffset}, 0)
	}
}

// wantRetries fails unless exactly these of the first 100 batches are recognised, and kept by
// compaction.
func wantRetries(t *testing.T, s *State, want ...int) {
	t.Helper()
	var recognised, kept []int
	isLast := s.LastBatches()
	for offset := range 100 {
		if earlier, duplicate, _ := s.Check(batchAt(offset)); duplicate && earlier.First == int64(offset) {
			recognised = append(recognised, offset)
		}
		if isLast(batchAt(offset)) {
			kept = append(kept, offset)
		}
	}
	if !slices.Equal(recognised, want) || !slices.Equal(kept, want) {
		t.Errorf("recognised are %v, and compaction keeps %v; want %v", recognised, kept, want)
	}
}

func reloaded(t *testing.T, s *State) *State {
	t.Helper()
	back, err := Decode(s.Encode(), 0, math.MaxInt64)
	if err != nil {
		t.Fatal(err)
	}
	return back
}

func TestRetryOfOvertakenBatch(t *testing.T) {
	s := New()
	writeUnder(s, 1, 0, 20)
	wantRetries(t, s, 15, 16, 17, 18, 19)
	writeUnder(s, 2, 20, 40)
	wantRetries(t, s, 15, 16, 17, 18, 19, 35, 36, 37, 38, 39)
	writeUnder(s, 3, 40, 42)
	writeUnder(s, 4, 42, 60)
	wantRetries(t, s, 17, 18, 19, 35, 36, 37, 38, 39, 40, 41, 55, 56, 57, 58, 59)
	wantRetries(t, reloaded(t, s), 17, 18, 19, 35, 36, 37, 38, 39, 40, 41, 55, 56, 57, 58, 59)
}

func TestSnapshotWhileBatchesAreOvertaken(t *testing.T) {
	s := New()
	writeUnder(s, 1, 0, 20)
	writeUnder(s, 2, 20, 22)
	s = reloaded(t, s)
	writeUnder(s, 2, 22, 40)
	wantRetries(t, s, 15, 16, 17, 18, 19, 20, 21, 35, 36, 37, 38, 39)
}

func TestCompleteKeepsOvertakenBatches(t *testing.T) {
	live, replayed := New(), New()
	writeUnder(live, 1, 0, 20)
	writeUnder(live, 2, 20, 40)
	replayed.Complete(live, nil, 37)
	wantRetries(t, replayed, 15, 16, 17, 18, 19, 35, 36)
}

type countingBudget struct{ count int64 }

func (b *countingBudget) Add(n int64) { b.count += n }
func (*countingBudget) IsSpent() bool { return false }

// A new producer epoch reuses the sequences, so its batches are no retries of the old ones.
func TestOvertakenBatchesEnd(t *testing.T) {
	next := &record.Header{BaseOffset: 40, ProducerID: 7, ProducerEpoch: 1, LeaderEpoch: 2}
	for name, c := range map[string]struct {
		end   func(*State)
		count int64
	}{
		"a new producer epoch": {func(s *State) { s.Note(next, nil, segment.Position{}, 0) }, 1},
		"a marker with one":    {func(s *State) { s.Note(next, &record.EndTxnMarker{}, segment.Position{}, 0) }, 2},
		"expiry":               {func(s *State) { s.Expire(1, 0) }, 0},
		"a reset":              {(*State).Reset, 0},
	} {
		s, budget := New(), new(countingBudget)
		s.Adopt(budget)
		writeUnder(s, 1, 0, 20)
		writeUnder(s, 2, 20, 40)
		c.end(s)
		for _, state := range []*State{s, reloaded(t, s)} {
			h := batchAt(15)
			h.ProducerEpoch = 1
			if _, duplicate, _ := state.Check(h); duplicate {
				t.Errorf("%s: a new batch counts as a retry", name)
			}
		}
		counted := budget.count
		if s.Release(); counted != c.count || budget.count != 0 {
			t.Errorf("%s: the budget counts %d, and %d after the release; want %d and 0", name, counted, budget.count, c.count)
		}
	}
}
