package producerstate

import (
	"encoding/hex"
	"math"
	"testing"
	"time"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
	"ottla/test/testenv"
)

// TestSnapshotBytes compares with the layout of Apache's ProducerSnapshot version 1.
func TestSnapshotBytes(t *testing.T) {
	const now = 0xdc6acfac00
	written := New()
	written.Note(&record.Header{ProducerID: 7, ProducerEpoch: 2, LastOffsetDelta: 2, MaxTimestamp: 1}, nil, segment.Position{}, now)
	b := written.Encode()
	const want = "00000001" + "0000000000000007" + "0002" + "00000002" + "0000000000000002" + "00000002" + "000000dc6acfac00" + "ffffffff" + "ffffffffffffffff"
	if got := hex.EncodeToString(b[6:]); len(b) != 56 || got != want {
		t.Errorf("snapshot is %s, want %s", got, want)
	}
	s, err := Decode(b, now, 1000)
	if err != nil {
		t.Fatal(err)
	}
	back := *s.byID[7]
	back.lastTimestamp = 1 // what the client said is not in it
	if back != *written.byID[7] {
		t.Errorf("read back %+v", back)
	}
}

// TestVerificationExpires: a producer that never comes back costs nothing for ever.
func TestVerificationExpires(t *testing.T) {
	s := New()
	if s.BeginVerification(&record.Header{ProducerID: 7}, false, 0) == nil {
		t.Fatal("an unknown producer needs no verification")
	}
	s.Expire(time.Hour.Milliseconds(), time.Minute.Milliseconds())
	if n := len(s.verifying); n != 0 {
		t.Errorf("%d are left", n)
	}
}

// TestSnapshotForApache reads a snapshot by Kafka's schema. A reader that keeps the last entry of
// each producer must get its last batch, and must meet its open transaction once.
func TestSnapshotForApache(t *testing.T) {
	s := New()
	for i := range int32(3) {
		h := record.Header{BaseOffset: int64(i), ProducerID: 7, BaseSequence: i, Attributes: record.FlagTransactional}
		s.data(&h, segment.Position{Offset: h.BaseOffset}, 0)
	}
	var file records.ProducerSnapshot
	if err := records.Decode(s.Encode()[2:], &file, snapshotVersion); err != nil {
		t.Fatal(err)
	}
	if len(file.ProducerEntries) != 3 {
		t.Fatalf("entries: %+v", file.ProducerEntries)
	}
	for i, e := range file.ProducerEntries {
		if open := []int64{-1, -1, 0}[i]; e.ProducerID != 7 || e.LastOffset != int64(i) || e.LastSequence != int32(i) || e.CurrentTxnFirstOffset != open {
			t.Errorf("entry %d: %+v", i, e)
		}
	}
	back, err := Decode(s.Encode(), math.MaxInt32<<20, 1) // only the open transaction keeps it from expiring
	if err != nil || len(back.txns) != 1 || back.byID[7].count != 3 {
		t.Errorf("read back: %+v, %v", back, err)
	}
}

func FuzzSnapshot(f *testing.F) {
	s := New()
	s.data(&record.Header{ProducerID: 1, LastOffsetDelta: 3}, segment.Position{}, 0)
	f.Add(s.Encode())
	f.Add([]byte{0, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Decode(b, 0, 1)
		if err != nil {
			return
		}
		if _, err := Decode(s.Encode(), 0, 1); err != nil {
			t.Errorf("a decoded snapshot is encoded as a corrupt one: %v", err)
		}
	})
}

func TestExpiredProducersFreeMemory(t *testing.T) {
	const producers = 100_000
	s := New()
	bytes := testenv.RetainedBy(func() {
		for id := range int64(producers) {
			s.Note(&record.Header{ProducerID: id}, nil, segment.Position{}, id)
		}
		s.Expire(producers, 2)
	})
	if s.Len() != 1 || bytes > 256<<10 {
		t.Errorf("%d producers hold %d bytes", s.Len(), bytes)
	}
}
