package controller

import (
	"fmt"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// bootstrap emits the first records of a cluster. They are those that it was formatted with,
// formatted, and else the features at the levels of Kafka's StorageTool. They are one transaction,
// as in Apache Kafka 4.4.
func (t *turn) bootstrap(formatted [][]byte) error {
	first, err := bootstrapRecords(formatted)
	if err != nil {
		return err
	}
	level := int16(0)
	elr := false
	for _, m := range first {
		f, ok := m.(*records.FeatureLevelRecord)
		if ok && f.Name == protocol.FeatureMetadataVersion {
			level = f.FeatureLevel
		}
		elr = elr || ok && f.Name == protocol.FeatureELR && f.FeatureLevel > 0
	}
	if elr {
		first = append(first, t.pinnedMinISR()...)
	}
	if protocol.MetadataVersion(level) >= protocol.ELRSince {
		first = append(first, metadata.OttlaVersionRecord(protocol.OttlaVersionLatest))
	}
	if protocol.MetadataVersion(level) >= protocol.TransactionsSince {
		name := "Bootstrap records"
		first = append([]records.Message{&records.BeginTransactionRecord{Name: &name}}, first...)
		first = append(first, &records.EndTransactionRecord{})
	}
	for _, m := range first {
		version, ok := records.MetadataRecordVersion(m, level)
		if !ok {
			return fmt.Errorf("the bootstrap checkpoint holds a %T, which metadata.version %d does not have; format the directory again", m, level)
		}
		t.add(m, version)
	}
	return nil
}

func bootstrapRecords(formatted [][]byte) ([]records.Message, error) {
	var out []records.Message
	for i, value := range formatted {
		m, _, err := records.DecodeMetadata(value)
		if err == nil {
			err = checkLevel(m)
		}
		if err != nil {
			return nil, fmt.Errorf("record %d of the bootstrap checkpoint: %w", i, err)
		}
		out = append(out, m)
	}
	if len(out) > 0 {
		return out, nil
	}
	// metadata.version comes first, for it says how to read the others.
	out = append(out, &records.FeatureLevelRecord{Name: protocol.FeatureMetadataVersion, FeatureLevel: int16(protocol.MetadataVersionLatest)})
	for _, f := range protocol.Features() {
		// kraft.version is only in control records.
		if f.Name != protocol.FeatureMetadataVersion && f.Name != protocol.FeatureKRaftVersion && f.Default > 0 {
			out = append(out, &records.FeatureLevelRecord{Name: f.Name, FeatureLevel: f.Default})
		}
	}
	return out, nil
}

// checkLevel returns an error if m finalizes a level of a feature that this release does not have.
func checkLevel(m records.Message) error {
	level, ok := m.(*records.FeatureLevelRecord)
	if !ok {
		return nil
	}
	for _, f := range protocol.Features() {
		if f.Name == level.Name && f.Min <= level.FeatureLevel && level.FeatureLevel <= f.Max {
			return nil
		}
	}
	return fmt.Errorf("the cluster was formatted with level %d of %s, which this release of ottla does not support: format it again, with kafka-storage format --release-version %s",
		level.FeatureLevel, level.Name, protocol.MetadataVersionLatest)
}
