package storage

import (
	"slices"
	"testing"

	"ottla/internal/record"
)

// Remote storage may still have what a tombstone or the marker of an aborted transaction deletes.
// Both stay while the log may have copies.
func TestCompactionBesideRemoteStorage(t *testing.T) {
	c := compactConfig()
	c.Remote, c.LocalRetention, c.LocalRetentionBytes, c.DeleteRetention = true, -1, -1, 0
	l := &keyedLog{Log: open(t, newMem(t), LogOptions{Config: c})}
	l.append(t, "deleted", nil)
	b := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: 8}, Flags: record.FlagTransactional})
	b.Append(record.Record{Timestamp: 1000, Key: []byte("aborted"), Value: []byte("value")})
	appendRaw(t, l.Log, b.Bytes())
	appendRaw(t, l.Log, record.AppendEndTxnBatch(nil, 8, 0, record.EndTxnMarker{}, 1000))
	rounds := func() {
		t.Helper()
		for range 3 {
			for range 30 {
				l.put(t, "replaced")
			}
			l.compact(t)
		}
	}
	rounds()
	marker, err := l.Batch(2, nil)
	if err != nil {
		t.Fatal(err)
	}
	if h, err := record.ParseHeader(marker); err != nil || h.BaseOffset != 2 || h.Count != 1 || h.Attributes.DeleteHorizon() {
		t.Errorf("the marker of the aborted transaction became %+v (%v)", h, err)
	}
	if first := contents(t, l.Log)[0]; first.key != "deleted" {
		t.Errorf("the log begins with %+v, not with the tombstone", first)
	}
	if aborted, _ := l.Aborted(0, 3); len(aborted) != 1 {
		t.Errorf("the log knows the aborted transactions %v", aborted)
	}

	c.Remote = false
	l.SetConfig(c)
	rounds()
	if slices.ContainsFunc(contents(t, l.Log), func(k keyed) bool { return k.key == "deleted" }) {
		t.Error("without remote storage, the tombstone is still there")
	}
}
