package metadata

import (
	"maps"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

func TestHoldsEndWithTheirTopicOrTable(t *testing.T) {
	apply := func(img *Image, all ...records.Message) *Image {
		t.Helper()
		d := NewDelta(img)
		for _, m := range all {
			if err := d.Replay(m); err != nil {
				t.Fatal(err)
			}
		}
		return d.Apply(img.Offset+1, 0)
	}
	id, h := uuid.UUID{1}, protocol.Hold{Offset: 5, Version: 1}
	queue := protocol.HoldKey{TopicID: id, Reader: protocol.Reader{Kind: protocol.QueueReader, Name: "a/b \xff"}}
	table := protocol.HoldKey{TopicID: id, Reader: protocol.Reader{Kind: protocol.TableReader, Name: "t"}}
	img := apply(Empty, &records.TopicRecord{Name: "a", TopicID: id}, &records.PartitionRecord{TopicID: id, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1},
		TableRecord("t", &protocol.Table{Spec: protocol.TableSpec{Name: "t"}}), HoldRecord(queue, &h), HoldRecord(table, &h))
	var snapshot []records.Message
	img.Snapshot(func(m records.Message) { snapshot = append(snapshot, m) })
	for name, c := range map[string]struct {
		img  *Image
		want map[protocol.HoldKey]protocol.Hold
	}{
		"a snapshot":      {apply(Empty, snapshot...), map[protocol.HoldKey]protocol.Hold{queue: h, table: h}},
		"a deleted table": {apply(img, TableRecord("t", nil), HoldRecord(table, &h)), map[protocol.HoldKey]protocol.Hold{queue: h}},
		"a deleted topic": {apply(img, &records.RemoveTopicRecord{TopicID: id}, HoldRecord(queue, &h)), nil},
	} {
		if got := maps.Collect(c.img.HoldsOf(id, 0)); !maps.Equal(got, c.want) || (c.img.HoldBytes() > 0) != (len(got) > 0) {
			t.Errorf("%s: got %v in %d bytes, want %v", name, got, c.img.HoldBytes(), c.want)
		}
	}
}
