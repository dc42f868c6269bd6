package protocol

import (
	"errors"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func encodeSteady(partitions ...SteadyPartition) (b []byte) {
	for _, p := range partitions {
		start := len(b)
		b = append(BeginSteady(b), p.Records...)
		p.Finish(b[start:])
	}
	return b
}

// A response with steady partitions is an ordinary one to a decoder that does not know them.
func TestSteadyPartitionsInFrame(t *testing.T) {
	want := []SteadyPartition{
		{TopicID: [16]byte{1, 15: 2}, Partition: 3, HighWatermark: 1 << 40, LogStartOffset: 5, SyncTo: 6, NextOffset: 7, Records: []byte("records")},
		{Partition: 4, Records: []byte{}},
	}
	var f FetchFrame
	f.Reset(17, 9)
	f.Topic("", [16]byte{8})
	other := NewFetchPartition(1)
	other.SyncTo = 12
	f.Partition(other)
	f.Steady = encodeSteady(want...)
	var frame []byte
	for _, part := range f.Encode() {
		frame = append(frame, part.Bytes...)
	}
	if f.Size() != int64(len(frame)) {
		t.Fatalf("the frame has %d bytes, and announces %d", len(frame), f.Size())
	}
	_, parsed, err := ParseResponse(frame[4:], &kmsg.FetchRequest{Version: 17})
	if err != nil {
		t.Fatal(err)
	}
	resp := parsed.(*kmsg.FetchResponse)
	var got []SteadyPartition
	for rest := Steady(resp); len(rest) > 0; {
		var p SteadyPartition
		if rest, err = NextSteady(rest, &p); err != nil {
			t.Fatal(err)
		}
		got = append(got, p)
	}
	if !reflect.DeepEqual(got, want) || len(resp.Topics) != 1 || SyncTo(resp).At(0, 0) != 12 {
		t.Errorf("the steady partitions are %+v in %+v, want %+v", got, resp, want)
	}
}

func TestTruncatedSteadyPartition(t *testing.T) {
	whole := encodeSteady(SteadyPartition{Records: []byte("records")})
	for n := range whole {
		if _, err := NextSteady(whole[:n], new(SteadyPartition)); !errors.Is(err, ErrTruncated) {
			t.Errorf("%d of %d bytes: %v", n, len(whole), err)
		}
	}
}
