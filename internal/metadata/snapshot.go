package metadata

import (
	"fmt"
	"maps"
	"slices"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Snapshot calls emit with the records that define the image, in the order of Kafka's snapshots:
// metadata.version comes first, and a topic before its partitions. The records share memory with
// the image. kraft.version is not among them, because a snapshot has it in a control record.
func (img *Image) Snapshot(emit func(records.Message)) {
	img.snapshotFeatures(emit)
	for c := range img.Controllers() {
		emit(c.record())
	}
	for b := range img.Brokers() {
		emit(b.record())
	}
	for t := range img.Topics() {
		emit(&records.TopicRecord{Name: t.Name, TopicID: t.ID})
		for id, p := range t.Partitions() {
			emit(p.record(t.ID, id))
			if p.Mirrored != nil {
				emit(MirroredRecord(t.ID, id, p.Mirrored))
			}
			if p.FormerOrder != nil {
				emit(FormerOrderRecord(t.ID, id, p.FormerOrder))
			}
			if p.Lineage != nil {
				emit(LineageRecord(t.ID, id, p.Lineage))
			}
		}
	}
	img.snapshotReplication(emit)
	for m := range img.Mirrors() {
		emit(MirrorRecord(m.Name, m))
	}
	for t := range img.Tables() {
		emit(TableRecord(t.Spec.Name, t))
	}
	for k, h := range img.Holds() {
		emit(HoldRecord(k, &h))
	}
	for r, config := range img.Configs() {
		for _, key := range slices.Sorted(maps.Keys(config)) {
			emit(&records.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: key, Value: new(config[key])})
		}
	}
	for q := range img.ClientQuotas() {
		q.records(emit)
	}
	if img.NextProducerID >= 0 {
		emit(img.producerIDsRecord())
	}
	for a := range img.ACLs() {
		emit(a)
	}
	for c := range img.ScramCredentials() {
		emit(c)
	}
	for t := range img.DelegationTokens() {
		emit(t)
	}
	for id, groups := range img.tokenGroups.All {
		emit(TokenGroupsRecord(id, groups))
	}
	if img.foreignRecords {
		emit(ForeignRecordsRecord())
	}
	for id, beganMs := range img.endedSessions.All {
		emit(EndedSessionRecord(id, &beganMs))
	}
	for o, owner := range img.owners.All {
		if r := OwnerRecord(o, owner.Value()); r != nil {
			emit(r)
		}
	}
}

func (img *Image) snapshotFeatures(emit func(records.Message)) {
	if level := img.MetadataVersion(); level > 0 {
		emit(&records.FeatureLevelRecord{Name: protocol.FeatureMetadataVersion, FeatureLevel: int16(level)})
	}
	for name, level := range img.features.All {
		if name != protocol.FeatureMetadataVersion {
			emit(&records.FeatureLevelRecord{Name: name, FeatureLevel: level})
		}
	}
	if img.ottlaVersion > 0 {
		emit(OttlaVersionRecord(img.ottlaVersion))
	}
}

// WriteSnapshot calls emit with the records of Snapshot, encoded for a file in the versions that
// the finalized metadata.version demands. It returns an error if that level has no record for
// something in the image. value is valid until emit returns.
func (img *Image) WriteSnapshot(emit func(value []byte)) (err error) {
	level := max(img.MetadataVersion(), protocol.MetadataVersionMin)
	var buffer []byte
	img.Snapshot(func(m records.Message) {
		version, ok := records.MetadataRecordVersion(m, int16(level))
		if !ok {
			err = fmt.Errorf("the metadata holds a %T, which metadata.version %s has no record for", m, level)
			return
		}
		buffer = records.AppendMetadata(buffer[:0], m, version)
		emit(buffer)
	})
	return err
}
