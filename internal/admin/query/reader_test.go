package query

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/rawlog"
	"ottla/internal/record"
	"ottla/internal/schema/serde"
)

func batchOf(o record.BatchOptions, records ...record.Record) []byte {
	b := record.NewBuilder(nil, o)
	for _, r := range records {
		b.Append(r)
	}
	return b.Bytes()
}

func responseOf(batches ...[]byte) *rawlog.Response {
	return &rawlog.Response{FetchResponseTopicPartition: kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(batches...), HighWatermark: 1000}}
}

// matchesIn walks over a response, and describes each match as offset:value, with a mark if it has
// a problem.
func matchesIn(t *testing.T, q Query, s Source, resp *rawlog.Response) (matches string, next int64) {
	t.Helper()
	r, err := NewReader(q, s)
	if err != nil {
		t.Fatal(err)
	}
	var seen []string
	w := walk{Reader: r, span: &span{to: math.MaxInt64}, budget: math.MaxInt, visit: func(m *Match) bool {
		text := fmt.Sprintf("%d+%d:?", m.Written.Offset, m.Others)
		if m.Readable != nil {
			text = fmt.Sprintf("%d:%s", m.Written.Offset, bytes.Trim(m.Readable.Value, "\x00\x01\x02\x03"))
		}
		if m.Problem != "" {
			text += "!"
		}
		seen = append(seen, text)
		return true
	}}
	if err := w.response(t.Context(), resp); err != nil {
		t.Fatal(err)
	}
	return strings.Join(seen, " "), w.at
}

// TestOddRecordsBlockNoOthers: aborted records are skipped, and large or corrupt ones reported.
func TestOddRecordsBlockNoOthers(t *testing.T) {
	inTxn := func(offset int64, records ...record.Record) []byte {
		return batchOf(record.BatchOptions{BaseOffset: offset, Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7}}, records...)
	}
	abort := record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{}, 0)
	record.SetBaseOffset(abort, 1)
	corrupt := inTxn(6, record.Record{}, record.Record{})
	corrupt[len(corrupt)-1]++
	resp := responseOf(inTxn(0, record.Record{}), abort, inTxn(2, record.Record{Value: []byte("a")}, record.Record{Value: make([]byte, 1000)},
		record.Record{Headers: slices.Repeat([]record.RecordHeader{{Key: []byte("k")}}, 20)}, record.Record{Value: []byte("b")}),
		corrupt, inTxn(8, record.Record{Value: []byte("c")}), inTxn(9, record.Record{})[:record.HeaderSize+1])
	resp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 7}}
	if got, next := matchesIn(t, Query{}, Source{MaxRecordBytes: 1000}, resp); got != "2:a 3+0:?! 4+0:?! 5:b 6+1:?! 8:c" || next != 9 {
		t.Errorf("read %s, up to offset %d", got, next)
	}
}

func TestEachRecordsOwnTimestampCounts(t *testing.T) {
	var records []record.Record
	for _, ms := range []int64{20, 5, 30, 10, 1e15, 29} {
		records = append(records, record.Record{Timestamp: ms, Value: fmt.Append(nil, ms)})
	}
	if got, _ := matchesIn(t, Query{Since: time.UnixMilli(10), Until: time.UnixMilli(30)}, Source{}, responseOf(batchOf(record.BatchOptions{}, records...))); got != "0:20 3:10 5:29" {
		t.Errorf("read %s", got)
	}
}

// TestUndecodedRecordsAreReported, unless another condition rules them out.
func TestUndecodedRecordsAreReported(t *testing.T) {
	decoded := 0
	decoder := func(_ context.Context, written *kgo.Record) (*kgo.Record, serde.Schemas) {
		decoded++
		readable := *written
		switch written.Value[4] {
		case 1:
			readable.Value = fmt.Appendf(nil, `{"n":%s}`, written.Value[5:])
			return &readable, serde.Schemas{Value: &serde.Schema{ID: 1}}
		case 2:
			return written, serde.Schemas{Value: &serde.Schema{ID: 2, Error: "the registry responds with status 500"}}
		}
		return written, serde.Schemas{}
	}
	var records []record.Record
	for i, value := range []string{"\x017", "\x018", "\x029", "\x036"} {
		records = append(records, record.Record{Key: fmt.Append(nil, i), Value: []byte("\x00\x00\x00\x00" + value)})
	}
	for _, test := range []struct {
		q       Query
		want    string
		decoded int
	}{
		{Query{Fields: []string{"n=7"}}, `0:{"n":7} 2+0:?! 3+0:?!`, 4},
		{Query{Texts: []string{"8"}}, `1:{"n":8} 2+0:?!`, 4},
		{Query{Keys: []string{"2"}}, "2:9!", 1},
		{Query{Keys: []string{"1"}, Fields: []string{"n=7"}}, "", 1},
	} {
		decoded = 0
		if got, _ := matchesIn(t, test.q, Source{Decoder: decoder}, responseOf(batchOf(record.BatchOptions{}, records...))); got != test.want || decoded != test.decoded {
			t.Errorf("%s: read %s, and decoded %d", test.q.Flags(), got, decoded)
		}
	}
}

func TestMessageSetOfOlderKafka(t *testing.T) {
	message := (&kmsg.MessageV1{Offset: 3, Magic: 1, Timestamp: 20, Value: []byte("old")}).AppendTo(nil)
	binary.BigEndian.PutUint32(message[8:], uint32(len(message)-record.Overhead))
	binary.BigEndian.PutUint32(message[12:], crc32.ChecksumIEEE(message[posMagic:]))
	if got, next := matchesIn(t, Query{Texts: []string{"old"}}, Source{}, responseOf(message)); got != "3:old" || next != 4 {
		t.Errorf("read %s, up to offset %d", got, next)
	}
}

// TestTinyRecordsAreReadInParts: a walk ends within a batch when its budget is spent.
func TestTinyRecordsAreReadInParts(t *testing.T) {
	const count = 50_000
	for _, codec := range []record.Codec{record.None, record.Snappy, record.Zstd} {
		resp := responseOf(batchOf(record.BatchOptions{Compression: record.Compression{Codec: codec}}, make([]record.Record, count)...))
		r, _ := NewReader(Query{}, Source{})
		for s := (span{to: count}); s.at != count; {
			from, visited := s.at, int64(0)
			w := walk{Reader: r, span: &s, budget: 1 << 20, visit: func(m *Match) bool { visited++; return m.Written.Offset == from+visited-1 }}
			if err := w.response(t.Context(), resp); err != nil || w.stopped || visited == 0 || visited > count/2 || s.at != from+visited {
				t.Fatalf("%s: %d records from offset %d to %d: %v", codec, visited, from, s.at, err)
			}
		}
	}
}

func TestRecordsThatDoNotMatchCostNoAllocation(t *testing.T) {
	const count = 2000
	r := record.Record{Key: []byte("k"), Value: []byte(`{"a":{"city":"M\u00fcnchen","n":12.5}}`), Headers: []record.RecordHeader{{Key: []byte("h"), Value: []byte("1")}}}
	resp := responseOf(batchOf(record.BatchOptions{}, slices.Repeat([]record.Record{r}, count)...))
	for _, q := range []Query{{Keys: []string{"x"}}, {Fields: []string{"a.city=Berlin"}}, {Fields: []string{"a.n>13"}}, {Texts: []string{"x"}, IgnoreCase: true}, {Headers: []string{"h=2"}}} {
		reader, _ := NewReader(q, Source{Decoder: (*serde.Registry)(nil).Readable})
		allocations := testing.AllocsPerRun(3, func() {
			w := walk{Reader: reader, span: &span{to: count}, budget: math.MaxInt}
			if err := w.response(t.Context(), resp); err != nil || w.at != count {
				t.Errorf("read up to offset %d: %v", w.at, err)
			}
		})
		if allocations > count/100 {
			t.Errorf("%s: %.0f allocations", q.Flags(), allocations)
		}
	}
}
