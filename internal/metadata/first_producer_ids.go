package metadata

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"ottla/internal/base/persistent"
	"ottla/internal/protocol/records"
)

// A producer may continue its sequence in a partition that has none of its batches: the topic was
// recreated, or the partition has lost records. A leader must not take it for a new producer, whose
// first sequence has to be 0. The log does not show these events, and a replica may have missed
// them. So the image notes the next producer id as of each one.
//
// The notes follow from Kafka's records, and need none of their own. A snapshot has them in a
// tagged field of its ProducerIdsRecord, which Apache Kafka skips and does not write again.

// allTopics is the key of the id that holds for all partitions. The other keys are hashes, see
// firstIDKey. A collision only lets more producers continue.
const allTopics int64 = 0

// allPartitions stands for the partitions of a topic, also future ones.
const allPartitions int32 = -1

// maxFirstIDs bounds the notes to 170 kB in a snapshot.
const maxFirstIDs = 10_000

// FirstProducerID returns the lowest producer id that cannot have written to an earlier topic of
// this name, nor have lost batches in this partition as far as the metadata tells.
func (img *Image) FirstProducerID(topic string, partition int32) (first int64) {
	for _, key := range []int64{allTopics, firstIDKey(topic, allPartitions), firstIDKey(topic, partition)} {
		id, _ := img.firstIDs.Get(key)
		first = max(first, id)
	}
	return first
}

// firstIDKey is part of the format of snapshots.
func firstIDKey(topic string, partition int32) int64 {
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint32([]byte(topic), uint32(partition))) // it never fails
	return int64(h.Sum64())
}

// mayHaveLostRecords reports whether a change elects a leader that may lack acknowledged records.
// A partition without a leader has an ISR only if eligible leader replicas are off. Its last member
// then leads again, whatever its disk has kept.
func mayHaveLostRecords(old, now *Partition) bool {
	elected := now.Leader != old.Leader && now.Leader != NoLeader
	return elected && (now.LeaderRecoveryState == Recovering || old.Leader == NoLeader && len(old.ISR) > 0)
}

// noteLostBatches lets the producers that have an id by now continue in a partition. At the limit,
// the older half of the notes gives way to one for all topics.
func (d *Delta) noteLostBatches(topic string, partition int32) {
	img := d.next
	if img.NextProducerID <= img.FirstProducerID(topic, partition) {
		return
	}
	if img.firstIDs = img.firstIDs.Set(firstIDKey(topic, partition), img.NextProducerID); img.firstIDs.Len() <= maxFirstIDs {
		return
	}
	median := slices.Sorted(persistent.Values(img.firstIDs.All))[maxFirstIDs/2]
	kept := map[int64]int64{allTopics: median}
	for key, id := range img.firstIDs.All {
		if id > median {
			kept[key] = id
		}
	}
	img.firstIDs = persistent.NewSortedMap(kept)
}

// setProducerIDs applies the allocation of a block, or a snapshot's record, which names no broker.
// If that has no notes, any producer so far may have lost batches anywhere.
func (d *Delta) setProducerIDs(r *records.ProducerIdsRecord) {
	if d.next.NextProducerID = r.NextProducerID; r.BrokerID >= 0 {
		return
	}
	ids := map[int64]int64{allTopics: r.NextProducerID}
	for _, first := range r.OttlaFirstIDs {
		ids[first.Key] = first.ProducerID
	}
	d.next.firstIDs = persistent.NewSortedMap(ids)
}

// producerIDsRecord returns the record for a snapshot.
func (img *Image) producerIDsRecord() *records.ProducerIdsRecord {
	r := &records.ProducerIdsRecord{BrokerID: -1, BrokerEpoch: -1, NextProducerID: img.NextProducerID}
	for key, id := range img.firstIDs.All {
		r.OttlaFirstIDs = append(r.OttlaFirstIDs, records.FirstProducerID{Key: key, ProducerID: id})
	}
	return r
}
