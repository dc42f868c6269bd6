package mirrors

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ottla/internal/admin/rawlog"
	"ottla/internal/record"
)

// A fakeLog is a partition in memory.
type fakeLog struct {
	start, end int64
	batches    []rawlog.Batch
	beforeRead func()
}

// parseLog returns the log of a script, with a word for each batch:
//
//	a=1,b=2    two records
//	a=         a tombstone
//	7.0:a=1    a record in a transaction of producer 7 with epoch 0
//	7.1:commit a marker, also abort; 7.1:commit@500 has a timestamp
//	_          an offset that compaction has removed, also within a batch
//	filler     the batch without records by which a mirror reaches the end of a gap
func parseLog(t *testing.T, script string) *fakeLog {
	l := new(fakeLog)
	for _, word := range strings.Fields(script) {
		l.append(t, word)
	}
	return l
}

func (l *fakeLog) append(t *testing.T, word string) {
	o := record.BatchOptions{BaseOffset: l.end}
	if producer, rest, ok := strings.Cut(word, ":"); ok {
		o.Producer, o.Flags, word = new(record.ProducerState), record.FlagTransactional, rest
		if _, err := fmt.Sscanf(producer, "%d.%d", &o.Producer.ID, &o.Producer.Epoch); err != nil {
			t.Fatal(err)
		}
	}
	var batch []byte
	switch kind, at, _ := strings.Cut(word, "@"); kind {
	case "_":
		l.end++
		return
	case "filler":
		batch = record.NewBuilder(nil, o).Bytes()
	case "commit", "abort":
		timestamp, _ := strconv.ParseInt(at, 10, 64) // 0 if there is none
		batch = record.AppendEndTxnBatch(nil, o.Producer.ID, o.Producer.Epoch, record.EndTxnMarker{Commit: kind == "commit"}, timestamp)
		record.SetBaseOffset(batch, l.end)
		record.SetLeaderEpoch(batch, 0)
	default:
		b := record.NewBuilder(nil, o)
		var kept []bool
		for pair := range strings.SplitSeq(word, ",") {
			key, value, _ := strings.Cut(pair, "=")
			r := record.Record{Key: []byte(key)}
			if value != "" {
				r.Value = []byte(value)
			}
			b.Append(r)
			kept = append(kept, pair != "_")
		}
		if batch = b.Bytes(); slices.Contains(kept, false) {
			batch = remainder(t, batch, kept)
		}
	}
	l.batches = append(l.batches, parsed(t, batch))
	l.end = l.batches[len(l.batches)-1].NextOffset()
}

func parsed(t *testing.T, batch []byte) rawlog.Batch {
	h, err := record.ParseHeader(batch)
	if err != nil {
		t.Fatal(err)
	}
	return rawlog.Batch{Header: h, Bytes: batch}
}

func remainder(t *testing.T, batch []byte, kept []bool) []byte {
	rest, err := record.AppendRemainder(nil, batch, kept, record.NoTimestamp)
	if err != nil {
		t.Fatal(err)
	}
	return rest
}

// cursor reads two batches at a time, and a part of the third.
func (l *fakeLog) cursor() *rawlog.Cursor {
	return &rawlog.Cursor{Read: func(_ context.Context, offset int64) (rawlog.Chunk, error) {
		if l.beforeRead != nil {
			l.beforeRead()
		}
		chunk, n := rawlog.Chunk{Start: l.start, End: l.end}, 0
		for _, b := range l.batches {
			if offset < l.start || b.NextOffset() <= offset {
				continue
			}
			chunk.Batches = append(chunk.Batches, b.Bytes...)
			if n++; n == 3 {
				chunk.Batches = chunk.Batches[:len(chunk.Batches)-1]
				break
			}
		}
		return chunk, nil
	}}
}

// compact removes from the batches before an offset what a cleaner may: aborted and replaced
// records, and then tombstones and the markers of transactions without records.
func (l *fakeLog) compact(t *testing.T, before int64) {
	type entry struct {
		key           string
		offset        int64
		live, aborted bool
	}
	records, open := make([][]*entry, len(l.batches)), map[int64][]*entry{}
	ended := make([][]*entry, len(l.batches)) // by a marker
	for i, b := range l.batches {
		if b.Attributes.Control() {
			marker, _, _ := record.ParseEndTxnMarker(b.Bytes)
			ended[i], open[b.ProducerID] = open[b.ProducerID], nil
			for _, e := range ended[i] {
				e.aborted = !marker.Commit
			}
			continue
		}
		if err := record.Iterate(b.Bytes, func(r record.Record) error {
			records[i] = append(records[i], &entry{key: string(r.Key), offset: r.Offset, live: r.Value != nil})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if b.Attributes.Transactional() {
			open[b.ProducerID] = append(open[b.ProducerID], records[i]...)
		}
	}
	for _, entries := range open {
		if len(entries) > 0 {
			before = min(before, entries[0].offset)
		}
	}
	n := 0 // of the batches that are compacted; never the last
	for n < len(l.batches)-1 && l.batches[n].NextOffset() <= before {
		n++
	}
	latest := map[string]*entry{}
	for _, e := range slices.Concat(records[:n]...) {
		if !e.aborted {
			latest[e.key] = e
		}
	}
	stays := func(e *entry) bool { return latest[e.key] == e && e.live }
	var left []rawlog.Batch
	for i, b := range l.batches[:n] {
		var kept []bool
		for _, e := range records[i] {
			kept = append(kept, stays(e))
		}
		if slices.Contains(kept, true) {
			left = append(left, parsed(t, remainder(t, b.Bytes, kept)))
		} else if slices.ContainsFunc(ended[i], stays) {
			left = append(left, b)
		}
	}
	l.batches = append(left, l.batches[n:]...)
}

func compare(t *testing.T, c comparison, source, here *fakeLog, end int64) VerifiedPartition {
	t.Helper()
	c.VerifiedPartition, c.source, c.here = new(VerifiedPartition), source.cursor(), here.cursor()
	if err := c.run(t.Context(), end); err != nil {
		t.Fatal(err)
	}
	return *c.VerifiedPartition
}

func TestVerdicts(t *testing.T) {
	for _, test := range []struct {
		name, source, here string // a bar in here is where the mirror has stopped
		plain              bool   // the topic is not compacted
		want               string // the verdict, the offset, and the beginning of the difference
	}{
		{name: "the source is ahead", source: "a=1 b=2 c=3", here: "a=1 b=2", want: "equal -1"},
		{name: "another value", source: "a=1 b=2", here: "a=1 b=3", want: "differs 1 the sides have different records"},
		{name: "another value that is replaced", source: "a=1,_ a=2", here: "a=3,b=1 a=2", want: "differs 0 the sides have different records"},
		{name: "other batches", source: "a=1,b=2", here: "a=1 b=2", want: "differs 0 the sides have different batches"},
		{name: "another marker", source: "7.0:a=1 7.1:commit", here: "7.0:a=1 7.1:abort", want: "differs 1 the sides have different records"},
		{name: "the source is truncated", source: "a=1", here: "a=1 b=2", want: "differs 1 the source's log ends"},
		{name: "a hole without compaction", source: "a=1 a=2", here: "_ a=2", plain: true, want: "differs 0 the source's record is missing"},
		{name: "only the source compacts", source: "_ a=2", here: "a=1 a=2", plain: true, want: "equal -1"},
		{name: "each has compacted", source: "_,b=1 a=2 b=2", here: "a=1,_ a=2 b=2", want: "equal -1"},
		{name: "a lost value", source: "a=1 a=2 b=1", here: "a=1 _ b=1", want: "differs 1 the record is its key's latest value only at the source"},
		{name: "a purged tombstone", source: "_ _ b=1", here: "a=1 a= b=1", want: "equal -1"},
		{name: "a gap that the source's new leader lacks", source: "a=1 b=,c=", here: "a=1 _ filler", want: "equal -1"},
		{name: "the same after a reversal", source: "a=1 _ filler", here: "a=1 b=,c=", want: "equal -1"},
		{name: "a filler in place of a value", source: "a=1 b=1,c=", here: "a=1 _ filler", want: "differs 1 the record is its key's latest value only at the source"},
		{name: "a missed tombstone", source: "_ _ b=1", here: "a=1 _ b=1", want: "differs 0 the record is its key's latest value only here"},
		{name: "a lost tombstone", source: "a=1 a= b=1", here: "a=1 _ b=1", want: "differs 0 the record is its key's latest value only here"},
		{name: "replaced by a record that is not copied", source: "_ b=1 a=2", here: "a=1 b=1", want: "equal -1"},
		{name: "not replaced by an aborted one", source: "_ b=1 7.0:a=2 7.1:abort", here: "a=1 b=1", want: "differs 0"},
		{name: "an aborted record is no value", source: "a=1 _ _ b=1", here: "a=1 7.0:a=2 7.1:abort b=1", want: "equal -1"},
		{name: "a missed abort marker", source: "_ _ 7.0:b=1 7.0:commit", here: "7.0:a=1 _ 7.0:b=1 7.0:commit", want: "differs 0"},
		{name: "a transaction hangs", source: "_ _ b=1", here: "7.0:a=1 _ b=1", want: "differs 0 the record's transaction is open only here"},
		{name: "its marker is not copied yet", source: "_ b=1 7.1:abort", here: "7.0:a=1 b=1", want: "equal -1"},
		{name: "both are written after a stop", source: "a=1 b=1 c=1", here: "_ b=1 | a=2", want: "equal -1"},
		{name: "a late write explains nothing here", source: "a=1 b=1 a=2", here: "_ b=1 | c=1", want: "differs 0"},
		{name: "deleted after a stop, or lost", source: "a=1 b=1", here: "_ b=1 | _ c=1", want: "inconclusive 0"},
	} {
		t.Run(test.name, func(t *testing.T) {
			mirrored, own, stopped := strings.Cut(test.here, "|")
			c := comparison{compacted: !test.plain, stopped: stopped, maxKeys: 2}
			p := compare(t, c, parseLog(t, test.source), parseLog(t, mirrored+own), parseLog(t, mirrored).end)
			if got := fmt.Sprint(p.Verdict, " ", p.Offset, " ", p.Difference); !strings.HasPrefix(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestCorruptBatchDiffers(t *testing.T) {
	source, here := parseLog(t, "a=1 b=2"), parseLog(t, "a=1 b=2")
	here.batches[1].Bytes[record.HeaderSize+4]++ // its header still has the source's checksum
	if p := compare(t, comparison{}, source, here, 2); p.Verdict != Differs || p.Offset != 1 {
		t.Errorf("got %+v", p)
	}
}

var randomRuns = flag.Int("runs", 100, "how many random logs each test compares")

// history writes random batches.
type history struct {
	*rand.Rand
	open [2]bool // by producer id
}

func (h *history) next() string {
	pair := func() string { return fmt.Sprintf("%c=%s", 'a'+h.IntN(8), []string{"", "1", "2", "3"}[h.IntN(4)]) }
	switch p := h.IntN(4); {
	case p >= len(h.open):
		return pair() + "," + pair()
	case h.open[p] && h.IntN(2) == 0:
		h.open[p] = false
		return fmt.Sprintf("%d.0:%s", p, []string{"commit", "abort"}[h.IntN(2)])
	default:
		h.open[p] = true
		return fmt.Sprintf("%d.0:%s", p, pair())
	}
}

// TestNoFalseAlarm writes, copies, compacts and trims both sides between any two reads.
func TestNoFalseAlarm(t *testing.T) {
	verdicts := map[Verdict]int{}
	for seed := range uint64(*randomRuns) {
		h := &history{Rand: rand.New(rand.NewPCG(seed, 0))}
		source, here := new(fakeLog), new(fakeLog)
		var words []string // that are not copied
		step := func() {
			l := []*fakeLog{source, here}[h.IntN(2)]
			switch n := h.IntN(40); {
			case n < 10:
				words = append(words, h.next())
				source.append(t, words[len(words)-1])
			case n < 20 && len(words) > 0:
				here.append(t, words[0])
				words = words[1:]
			case n == 20 || n == 21:
				l.compact(t, h.Int64N(l.end+1))
			case n == 22 && seed%4 == 0:
				l.start = min(l.start+2, here.end)
			}
		}
		for range 100 {
			step()
		}
		source.beforeRead, here.beforeRead = step, step
		p := compare(t, comparison{compacted: true, maxKeys: 6}, source, here, here.end)
		if verdicts[p.Verdict]++; p.Verdict == Differs {
			t.Fatalf("seed %d: %+v", seed, p)
		}
	}
	if verdicts[Equal] < *randomRuns*3/4 {
		t.Errorf("too few are decided: %v", verdicts)
	}
}

// TestLostValueIsFound removes a key's value from a side, where both are compacted differently, and
// the keys need several passes.
func TestLostValueIsFound(t *testing.T) {
	for seed := range uint64(*randomRuns) {
		h := &history{Rand: rand.New(rand.NewPCG(seed, 1))}
		sides, lost := [2]*fakeLog{{}, {}}, int64(0)
		for i := range 30 {
			words := [2]string{"z=1", "z=1"}
			if i == 1+int(seed%28) {
				words[seed%2], words[1-seed%2], lost = "_", "z=2", sides[0].end
			} else if i > 0 {
				words[0] = h.next()
				words[1] = words[0]
			}
			sides[0].append(t, words[0])
			sides[1].append(t, words[1])
		}
		for _, l := range sides {
			l.compact(t, h.Int64N(l.end))
		}
		if p := compare(t, comparison{compacted: true, maxKeys: 4}, sides[0], sides[1], sides[1].end); p.Verdict != Differs || p.Offset != lost {
			t.Fatalf("seed %d: offset %d is lost: %+v", seed, lost, p)
		}
	}
}
