package rawlog

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func TestFetchYieldsEachPartition(t *testing.T) {
	client, requests := oldBroker(t, []kmsg.FetchResponseTopicPartition{
		{Partition: 0, HighWatermark: 90},
		{Partition: 1, ErrorCode: kerr.OffsetOutOfRange.Code},
		{Partition: 7}, // not requested
	})
	topic := kadm.TopicDetail{Topic: "a", Partitions: kadm.PartitionDetails{0: {}, 1: {}, 2: {}, 3: {Leader: -1}}}
	fetcher := Fetcher{Client: client, ReadCommitted: true, MaxBytes: 1000, PartitionBytes: 100, MaxWait: time.Second}
	got := maps.Collect(fetcher.Fetch(t.Context(), topic, map[int32]int64{0: 30, 1: 10, 2: 20, 3: 0, 4: 0}))

	want := []error{nil, kerr.OffsetOutOfRange, kerr.RequestTimedOut, kerr.LeaderNotAvailable, kerr.LeaderNotAvailable}
	for partition, err := range want {
		if resp := got[int32(partition)]; !errors.Is(resp.Err, err) {
			t.Fatalf("partition %d: got error %v, want %v", partition, resp.Err, err)
		}
	}
	if len(got) != len(want) || got[0].HighWatermark != 90 {
		t.Errorf("got %+v, want five partitions, the first with a high watermark of 90", got)
	}
	req := <-requests
	var order []int32
	for _, p := range req.Topics[0].Partitions {
		order = append(order, p.Partition)
	}
	if !slices.Equal(order, []int32{1, 2, 0}) {
		t.Errorf("the request has partitions %v, want those of its leader with the lowest offset first", order)
	}
	if req.Topics[0].Topic != "a" || req.ReplicaID != -1 || req.SessionEpoch != -1 || req.IsolationLevel != 1 ||
		req.MinBytes != 1 || req.MaxWaitMillis != 1000 || req.MaxBytes != 1000 || req.Topics[0].Partitions[0].PartitionMaxBytes != 100 {
		t.Errorf("request %+v does not match %+v", req, fetcher)
	}
}

// oldBroker returns a client of broker 0, which knows no topic ids. It responds to each Fetch with
// the same partitions. The channel has room for one request.
func oldBroker(t *testing.T, partitions []kmsg.FetchResponseTopicPartition) (*kgo.Client, <-chan *kmsg.FetchRequest) {
	requests := make(chan *kmsg.FetchRequest, 1)
	var serving sync.WaitGroup
	serve := func(conn net.Conn) {
		defer conn.Close()
		for {
			var size int32
			if binary.Read(conn, binary.BigEndian, &size) != nil {
				return
			}
			frame := make([]byte, size)
			if _, err := io.ReadFull(conn, frame); err != nil {
				return
			}
			var resp kmsg.Response = &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: 1}}}
			version := int16(binary.BigEndian.Uint16(frame[2:]))
			if kmsg.Key(binary.BigEndian.Uint16(frame)) == kmsg.Fetch {
				req := &kmsg.FetchRequest{Version: version}
				if err := req.ReadFrom(frame[10+binary.BigEndian.Uint16(frame[8:]):]); err != nil { // after the client id
					t.Error(err)
				}
				requests <- req
				resp = &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: partitions}}}
			}
			resp.SetVersion(version)
			body := resp.AppendTo(slices.Clone(frame[4:8])) // after the correlation id
			if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)); err != nil {
				return
			}
		}
	}
	var versions kversion.Versions
	versions.SetMaxKeyVersion(kmsg.Metadata.Int16(), 7)
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 10)
	client, err := kgo.NewClient(kgo.MaxVersions(&versions), kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		serving.Go(func() { serve(far) })
		return near, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		serving.Wait()
	})
	return client, requests
}
