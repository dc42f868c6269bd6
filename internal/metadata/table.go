package metadata

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"

	"ottla/internal/base/persistent"
	"ottla/internal/capacity"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// tablePrefix and a name are the key of a table, which is a setting of levelResource like a mirror.
// It is no setting of its topic, so nothing that copies a topic makes a second writer.
const tablePrefix = "ottla.table/"

// Table returns the table of that name, or nil. The caller must not change it.
func (img *Image) Table(name string) *protocol.Table {
	t, _ := img.tables.Get(name)
	return t
}

// Tables yields all tables, ordered by name.
func (img *Image) Tables() iter.Seq[*protocol.Table] { return persistent.Values(img.tables.All) }

// TableCount returns the number of tables.
func (img *Image) TableCount() int { return img.tables.Len() }

// TableTopic returns the topic of a table; nil if that was deleted, also if another has its name.
func (img *Image) TableTopic(t *protocol.Table) *Topic {
	if topic := img.TopicByName(t.Spec.Topic); topic != nil && topic.ID.String() == t.TopicID {
		return topic
	}
	return nil
}

// TableOwner returns the principal that has created a table. For a table of release 0.11.0, which
// did not store that, it returns the owner of the topic. The result may be [capacity.Unowned].
func (img *Image) TableOwner(t *protocol.Table) string {
	if owner := img.Owner(TableObject(t.Spec.Name)); owner != capacity.Unowned || img.TableTopic(t) == nil {
		return owner
	}
	return img.Owner(TopicResource(t.Spec.Topic).Object())
}

// TableWriter returns the broker that writes a table, or -1 if none can. It uses rendezvous
// hashing, so a broker that comes or goes moves only its own tables.
func (img *Image) TableWriter(t *protocol.Table) int32 {
	writer, highest := int32(-1), uint64(0)
	for b := range img.UnfencedBrokers() {
		if !RunsOttla(b.Features) || t.Placement.Node >= 0 && t.Placement.Node != b.ID {
			continue
		}
		sum := sha256.Sum256(binary.BigEndian.AppendUint32([]byte(t.ID), uint32(b.ID)))
		if weight := binary.BigEndian.Uint64(sum[:]); weight >= highest {
			writer, highest = b.ID, weight
		}
	}
	return writer
}

// TableRecord returns the record that sets a table, or deletes it if t is nil.
func TableRecord(name string, t *protocol.Table) *records.ConfigRecord {
	return jsonRecord(tablePrefix+name, t)
}

func (d *Delta) setTable(name string, value *string) error {
	t, err := decodeJSON[protocol.Table](value)
	if d.others = true; t == nil {
		d.next.tables = d.next.tables.Delete(name)
		d.disown(TableObject(name))
		d.deleteTableHolds(name)
	} else {
		mark(&d.objects, TableObject(name))
		d.next.tables = d.next.tables.Set(name, t)
	}
	return err
}
