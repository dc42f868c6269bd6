package tiered

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// TestForgedManifest: whoever can write the bucket can also compute checksums. A manifest with
// impossible numbers counts as damaged, before anything is read or recorded by them.
func TestForgedManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, forge := range map[string]func(*manifest){
			"nothing":                   func(*manifest) {},
			"indexes that overflow":     func(m *manifest) { m.Indexes.Offsets.Size = math.MaxInt },
			"indexes beyond the memory": func(m *manifest) { m.Indexes.Aborted = &part{Size: 1 << 30} },
			"negative size":             func(m *manifest) { m.Chunks.FileSize = -1 },
			"size beyond 32 bits":       func(m *manifest) { m.Chunks.FileSize = 1 << 31 },
			"end before the start":      func(m *manifest) { m.Segment.LastOffset = -5 },
			"no offset behind the end":  func(m *manifest) { m.Segment.LastOffset = math.MaxInt64 },
		} {
			m := &manifest{Version: "1", Segment: storedSegment{Epochs: map[string]int64{"0": 0}}}
			forge(m)
			text, err := json.Marshal(m)
			if err != nil {
				t.Fatal(err)
			}
			store, of := objstore.NewDirectory(vfs.NewMem(), "/store"), SegmentName{Topic: "t"}
			for suffix, b := range map[string][]byte{ManifestSuffix: seal(text), IndexesSuffix: nil} {
				if err := store.Put(t.Context(), of.String()+suffix, bytes.NewReader(b), int64(len(b))); err != nil {
					t.Fatal(err)
				}
			}
			s, err := m.segment(of)
			if err == nil {
				_, err = readIndexes(t.Context(), store, s)
			}
			if errors.Is(err, errDamaged) == (name == "nothing") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// Compaction merges the segments of a small topic into one, which has all leader epochs that the
// partition ever had. Its manifest stays readable.
func TestManifestWithManyLeaderEpochs(t *testing.T) {
	s := &Segment{SegmentName: sampleName, LastOffset: math.MaxInt64 - 1}
	for i := range int32(5000) {
		s.Epochs = append(s.Epochs, state.EpochStart{Epoch: 1<<30 + i, Offset: 1<<62 + int64(i)})
	}
	text, _, err := newManifest(s, 1, &storage.Indexes{})
	if err != nil {
		t.Fatal(err)
	}
	store, sealed := objstore.NewDirectory(vfs.NewMem(), "/store"), seal(text)
	if err := store.Put(t.Context(), s.String()+ManifestSuffix, bytes.NewReader(sealed), int64(len(sealed))); err != nil {
		t.Fatal(err)
	}
	if m, err := readManifest(t.Context(), store, s.SegmentName); err != nil || len(m.Segment.Epochs) != len(s.Epochs) {
		t.Errorf("a manifest of %d bytes: %v", len(sealed), err)
	}
}
