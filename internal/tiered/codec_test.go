package tiered

import (
	"encoding/hex"
	"fmt"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/uuid"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

var sampleName = SegmentName{Topic: "orders", TopicID: uuid.UUID{1}, Partition: 3}

// sampleRecords returns one record of each kind, by its header in hexadecimal.
func sampleRecords() map[string]state.Record {
	segment := sampleName
	segment.ID = uuid.UUID{2}
	return map[string]state.Record{
		"0001ffffffff": {Kind: state.Announce, Epoch: state.NoEpoch, Time: 5, Segment: Segment{
			SegmentName: segment, LastOffset: 9, Size: 100, Epochs: []state.EpochStart{{Epoch: 2}}, CompactedTo: 10, CompactedIn: 3, CompactedBy: 2, Imported: true}},
		"010000000007": {Kind: state.Update, Epoch: 7, Time: 5, Segment: Segment{SegmentName: segment, State: state.Copied}},
		"020400000007": {Kind: state.Lead, Serving: true, Epoch: 7, Time: 5, Segment: Segment{SegmentName: sampleName}},
		"030000000007" + "0000000000000004" + "0000000000000100" + "0000000000000010" + "01": {
			Kind: state.Move, Epoch: 7, Time: 5, Segment: Segment{SegmentName: sampleName}, Bounds: state.Bounds{Version: 4, Start: 256, Floor: 16, Phase: state.Disabled}},
	}
}

func TestRecordFormat(t *testing.T) {
	for header, want := range sampleRecords() {
		encoded := encodeRecord(&want, 1)
		if got := hex.EncodeToString(encoded.Headers[0].Value); got != header {
			t.Errorf("kind %d has the header %s, want %s", want.Kind, got, header)
		}
		e, err := decodeEntry(encoded)
		got := e.record
		if got.Kind >= state.Lead { // these are about no segment
			got.Segment.State = 0
		}
		if diff := cmp.Diff(want, got); diff != "" || !e.applies || err != nil {
			t.Errorf("kind %d: %v (-want +got)\n%s", want.Kind, err, diff)
		}
		encoded.Headers[0].Value = encoded.Headers[0].Value[:len(header)/2-1]
		if e, err := decodeEntry(encoded); e.applies || err == nil {
			t.Errorf("kind %d is accepted with a truncated header", want.Kind)
		}
	}
}

// TestArrivalIsRecorded: an announcement, a snapshot and a manifest each have a segment's arrival.
func TestArrivalIsRecorded(t *testing.T) {
	r := sampleRecords()["0001ffffffff"]
	r.Segment.Arrived = 4
	if e, err := decodeEntry(encodeRecord(&r, 1)); err != nil || e.record.Segment.Arrived != 4 {
		t.Errorf("the announcement has %+v: %v", e.record.Segment, err)
	}
	snapshot := sampleSnapshot
	snapshot.Segments = []*Segment{&r.Segment}
	if e, err := decodeEntry(new(snapshotEncoder).parts(&snapshot)[1]); err != nil || e.part.Segments[0].Arrived != 4 {
		t.Errorf("the snapshot has %+v: %v", e.part, err)
	}
	encoded, _, err := newManifest(&r.Segment, 1, new(storage.Indexes))
	if err != nil {
		t.Fatal(err)
	}
	m, err := parseManifest(encoded)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := m.segment(r.Segment.SegmentName); err != nil || s.Arrived != 4 {
		t.Errorf("the manifest has %+v: %v", s, err)
	}
}

func FuzzRecord(f *testing.F) {
	for _, r := range sampleRecords() {
		encoded := encodeRecord(&r, 1)
		f.Add(encoded.Value, encoded.Headers[0].Value)
	}
	for _, encoded := range sampleParts() {
		f.Add(encoded.Value, encoded.Headers[0].Value)
	}
	f.Fuzz(func(t *testing.T, value, header []byte) {
		e, _ := decodeEntry(&kgo.Record{Value: value, Headers: []kgo.RecordHeader{{Key: headerKey, Value: header}}})
		p := state.New()
		if e.applies {
			p.Apply(&e.record)
		} else if e.part != nil {
			p.Restore(&e.part.Snapshot)
		}
		if b, _ := p.Bounds(); b.Floor < 0 || b.Floor > b.Start {
			t.Errorf("the bounds are %+v", b)
		}
	})
}

// BenchmarkReplay decodes and applies the records of a million segments, and reports the memory
// that their state takes.
func BenchmarkReplay(b *testing.B) {
	const segments = 1_000_000
	for _, partitions := range []int{1, 10_000} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			var written []*kgo.Record
			for i := range segments {
				s := Segment{SegmentName: sampleName, Size: 1 << 30}
				s.Partition, s.ID, s.BaseOffset = int32(i%partitions), uuid.Random(), int64(i/partitions)*1000
				s.LastOffset, s.Epochs = s.BaseOffset+999, []state.EpochStart{{Offset: s.BaseOffset}}
				written = append(written, encodeRecord(&state.Record{Kind: state.Announce, Segment: s}, 1))
				s.State = state.Copied
				written = append(written, encodeRecord(&state.Record{Kind: state.Update, Segment: s}, 1))
			}
			var c *Catalog
			before := liveBytes()
			for b.Loop() {
				c = NewCatalog()
				for _, in := range written {
					e, err := decodeEntry(in)
					if err != nil {
						b.Fatal(err)
					}
					c.apply(0, &e.record)
				}
			}
			b.ReportMetric((liveBytes()-before)/1e6, "MB")
			if got, want := c.size(c.keys()[0]), int64(len(written)/2/partitions)<<30; got != want {
				b.Errorf("a partition has %d bytes, want %d", got, want)
			}
			runtime.KeepAlive(written)
		})
	}
}

func liveBytes() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
