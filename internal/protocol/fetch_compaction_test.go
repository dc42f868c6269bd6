package protocol

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFetchCompactionRoundTrip(t *testing.T) {
	for _, want := range []FetchCompaction{{}, {Present: true}, {Present: true, Electable: true, Compacted: 1 << 40, Purged: 7, Lease: 1<<64 - 1}} {
		var f FetchFrame
		f.Reset(17, 1)
		f.Topic("t", [16]byte{1})
		p := NewFetchPartition(0)
		p.Compaction, p.CurrentLeader = want, LeaderAndEpoch{1, 2}
		f.Partition(p)
		resp := kmsg.FetchResponse{Version: 17}
		const sizeAndHeader = 4 + 4 + 1
		if err := resp.ReadFrom(f.Encode()[0].Bytes[sizeAndHeader:]); err != nil {
			t.Fatal(err)
		}
		if got := CompactionOf(&resp.Topics[0].Partitions[0]); got != want {
			t.Errorf("read %+v, want %+v", got, want)
		}
	}
	var short kmsg.FetchResponseTopicPartition
	short.UnknownTags.Set(compactionTag, make([]byte, compactionSize-1))
	if got := CompactionOf(&short); got.Present {
		t.Errorf("a field that is too short is read as %+v", got)
	}
}
