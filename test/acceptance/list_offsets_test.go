//go:build slow

package acceptance

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

func TestListOffsets(t *testing.T) {
	g := underTest(t, ottla.Config{})
	w := dial(t, g.addr)
	topic := topicName("list-offsets", 0)
	w.createTopics(newTopic(topic))
	at := batchTime - 100_000
	// Offsets 0 and 1 are at +0, 2 at +2000 and 3 at +1000: timestamps may decrease.
	for _, b := range []*batch{
		newBatch("0", "1").with(func(b *batch) { b.baseTimestamp, b.maxTimestamp = at, at }),
		newBatch("2").with(func(b *batch) { b.baseTimestamp, b.maxTimestamp = at+2000, at+2000 }),
		newBatch("3").with(func(b *batch) { b.baseTimestamp, b.maxTimestamp = at+1000, at+1000 }),
	} {
		w.produce(topic, b.bytes())
	}
	list := func(timestamp int64) string {
		req := listOffsetsOf(topic, timestamp)
		req.Version = 11
		p := call[*kmsg.ListOffsetsResponse](w, req).Topics[0].Partitions[0]
		if p.ErrorCode != 0 {
			return errorName(p.ErrorCode)
		}
		if p.Timestamp >= 0 {
			p.Timestamp -= at
		}
		return fmt.Sprintf("offset %d, timestamp %d, leader epoch %d", p.Offset, p.Timestamp, p.LeaderEpoch)
	}
	rows := []struct {
		what      string
		timestamp int64
		want      string
	}{
		{"latest", -1, "offset 4, timestamp -1, leader epoch 0"},
		{"earliest", -2, "offset 0, timestamp -1, leader epoch 0"},
		{"greatest timestamp", -3, "offset 2, timestamp 2000, leader epoch 0"},
		{"earliest local", -4, "offset 0, timestamp -1, leader epoch 0"},
		{"latest tiered", -5, "offset -1, timestamp -1, leader epoch -1"},
		{"earliest not yet tiered", -6, "offset -1, timestamp -1, leader epoch -1"},
		{"of a time with records", at, "offset 0, timestamp 0, leader epoch 0"},
		{"of a time between", at + 500, "offset 2, timestamp 2000, leader epoch 0"},
		{"of a time before all", at - 500, "offset 0, timestamp 0, leader epoch 0"},
		{"of a time behind all", at + 5000, "offset -1, timestamp -1, leader epoch -1"},
	}
	for _, row := range rows {
		equal(t, row.what, list(row.timestamp), row.want)
	}
	d := call[*kmsg.DeleteRecordsResponse](w, deleteRecordsOf(topic, 1)).Topics[0].Partitions[0]
	equal(t, "DeleteRecords", words(errorName(d.ErrorCode), d.LowWatermark), "NONE 1")
	equal(t, "earliest after DeleteRecords", list(-2), "offset 1, timestamp -1, leader epoch 0")
	equal(t, "Fetch before it", errorName(fetchCode(call[*kmsg.FetchResponse](w, fetchOf(topic, 0)))), "OFFSET_OUT_OF_RANGE")
	all := call[*kmsg.DeleteRecordsResponse](w, deleteRecordsOf(topic, -1)).Topics[0].Partitions[0]
	equal(t, "DeleteRecords up to the high watermark", words(errorName(all.ErrorCode), all.LowWatermark), "NONE 4")
	equal(t, "earliest after that", list(-2), "offset 4, timestamp -1, leader epoch 0")

	e := call[*kmsg.OffsetForLeaderEpochResponse](w, leaderEpochOf(topic, 0, 0)).Topics[0].Partitions[0]
	equal(t, "OffsetForLeaderEpoch", words(errorName(e.ErrorCode), e.LeaderEpoch, e.EndOffset), "NONE 0 4")
	e = call[*kmsg.OffsetForLeaderEpochResponse](w, leaderEpochOf(topic, 0, 5)).Topics[0].Partitions[0]
	equal(t, "OffsetForLeaderEpoch of a later epoch", words(errorName(e.ErrorCode), e.LeaderEpoch, e.EndOffset), "NONE -1 -1")
}
