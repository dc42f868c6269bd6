package broker_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/test/messageset"
	"ottla/test/testnode"
)

// produceAt writes records to partition 0 of the topic t.
func produceAt(c *testnode.Client, version int16, records []byte) kmsg.ProduceResponseTopicPartition {
	req := testnode.ProduceRequest(uuid.Zero, 0, records)
	req.Version, req.Topics[0].Topic = version, "t"
	return testnode.Ask[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0]
}

func TestLegacyProduce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer testnode.MustClose(t, b)
		c := connect()
		topic := c.CreateTopic("t", 1, "compression.type", "zstd", "cleanup.policy", "compact")
		message := func(value string) messageset.Message {
			return messageset.Message{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: []byte(value)}
		}
		future := message("future")
		future.Timestamp += (2 * time.Hour).Milliseconds()
		for _, test := range []struct {
			version int16
			records []byte
			want    error
		}{
			{0, messageset.Encode(0, messageset.None, message("a"), message("b")), nil},
			{1, messageset.Encode(0, messageset.LZ4, message("c")), nil},
			{2, messageset.Encode(1, messageset.Gzip, message("d"), message("e")), nil},
			{2, messageset.Encode(1, messageset.None, message("refused"), messageset.Message{}), kerr.InvalidRecord},
			{2, []byte{}, nil},
			{2, messageset.Encode(1, messageset.None, future), kerr.InvalidTimestamp},
			{2, batchOfValues(record.Zstd, nil), kerr.UnsupportedCompressionType},
			{3, messageset.Encode(1, messageset.None, message("refused")), kerr.InvalidRecord},
		} {
			if got := kerr.ErrorForCode(produceAt(c, test.version, test.records).ErrorCode); got != test.want { //nolint:errorlint // they are constants
				t.Errorf("Produce %d of %q: %v, want %v", test.version, test.records, got, test.want)
			}
		}
		var values []string
		fetch := testnode.FetchRequest(0, testnode.FinalEpoch, testnode.From(topic, 0, 0))
		for batches := testnode.Ask[*kmsg.FetchResponse](c, fetch).Topics[0].Partitions[0].RecordBatches; len(batches) > 0; {
			h, _ := record.ParseHeader(batches)
			if err := record.Iterate(batches, func(r record.Record) error {
				values = append(values, string(r.Value))
				return nil
			}); err != nil || h.Attributes.Codec() != record.Zstd {
				t.Fatalf("%+v: %v", h, err)
			}
			batches = batches[h.Size():]
		}
		if got := strings.Join(values, " "); got != "a b c d e" {
			t.Errorf("the partition has %s", got)
		}

		var uses []string
		for _, u := range testnode.Ask[*protocol.DescribeUsageResponse](c, new(protocol.DescribeUsageRequest)).Legacy {
			uses = append(uses, strings.Repeat(u.Uses+",", int(u.Requests)))
		}
		if got, want := strings.Join(uses, ""), strings.Repeat("Produce 2,", 5)+"Produce 0,Produce 1,"; got != want {
			t.Errorf("the legacy requests are %s, want %s", got, want)
		}
	})
}

func TestLegacyListOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer testnode.MustClose(t, b)
		c := connect()
		topic, began := c.CreateTopic("t", 1), time.Now().UnixMilli()
		for range 3 {
			c.Produce(topic, 0, testnode.Batch(1))
			time.Sleep(time.Second)
		}
		for _, test := range []struct {
			timestamp int64
			most      int32
			want      []int64
		}{
			{-1, 1, []int64{3}}, {-1, 100, []int64{3, 0}}, {-2, 100, []int64{0}}, {-1, 0, nil}, {-1, -1, nil},
			{began - 1, 100, []int64{0}}, {began + 500, 1, []int64{1}}, {began + 60_000, 1, []int64{3}},
		} {
			req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t",
				Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: test.timestamp, MaxNumOffsets: test.most}}}}}
			if got := testnode.Ask[*kmsg.ListOffsetsResponse](c, req).Topics[0].Partitions[0]; got.ErrorCode != 0 || !slices.Equal(got.OldStyleOffsets, test.want) {
				t.Errorf("%+v: got %+v", test, got)
			}
		}
	})
}

// The offsets of all versions are the same ones. A timestamp of 0 does not have them expire.
func TestLegacyOffsetCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"offsets.retention.check.interval.ms": "1000"})
		defer testnode.MustClose(t, b)
		c := connect()
		c.CreateTopic("t", 1)
		c.AwaitCoordinator("g")
		for version := range int16(2) {
			commit := testnode.CommitRequest("g", 10+int64(version))
			commit.Version = version
			testnode.Ask[*kmsg.OffsetCommitResponse](c, commit)
			time.Sleep(2 * time.Second)
			for _, reader := range []int16{0, 7} {
				fetch := &kmsg.OffsetFetchRequest{Version: reader, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
				if got := testnode.Ask[*kmsg.OffsetFetchResponse](c, fetch).Topics[0].Partitions[0]; got.Offset != 10+int64(version) {
					t.Errorf("after OffsetCommit %d, OffsetFetch %d returns %+v", version, reader, got)
				}
			}
		}
	})
}
