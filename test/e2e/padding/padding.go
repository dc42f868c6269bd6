// Package padding shows clients the fetch responses of a broker that finds a corrupt batch while it
// sends: a whole batch and [record.Pad], and then an empty response with a throttle time. A proxy
// makes them from those of a healthy broker, so that a test chooses the size of each padding.
package padding

import (
	"context"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

// sizes are those of one partition's paddings, in bytes. They end around the fields that clients
// look at first: the base offset, the length, the magic byte and the end of the header.
var sizes = []int{30, 100_000, 1, 8, 11, 12, 16, 17, record.MinLength, record.HeaderSize - 1, record.HeaderSize, record.HeaderSize + 1}

// Codecs are the compression types of the batch before a padding. Some clients read a compressed
// batch by other code.
var Codecs = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression()}

// Produce writes records to the partitions that they name, which must have equally many and take
// turns. Each partition gets more batches than a [Proxy] sends paddings.
func Produce(t *testing.T, addr string, codec kgo.CompressionCodec, records []*kgo.Record) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codec))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for chunk := range slices.Chunk(records, len(records)/(len(sizes)+2)) {
		if err := cl.ProduceSync(t.Context(), chunk...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// A Proxy stands between one consumer of one topic and a cluster of one broker on loopback.
type Proxy struct {
	t        *testing.T
	listener net.Listener
	together bool
	mu       struct {
		sync.Mutex
		padded    map[int32]int  // how many paddings each partition has got
		repairing map[int32]bool // whether a partition's next response is empty
		// Whether another partition's records have followed a padding that is shorter than a batch
		// header, and one that is not.
		followedShort, followedLong bool
	}
}

// Start starts a proxy that ends with the test. together says that the consumer fetches several
// partitions in one request. Then it gets no records until it does so.
func Start(t *testing.T, broker string, together bool) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{t: t, listener: listener, together: together}
	p.mu.padded, p.mu.repairing = map[int32]int{}, map[int32]bool{}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { p.serve(client, broker) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	return p
}

// Addr returns the host:port that the consumer bootstraps from.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// CheckSent fails the test unless each of so many partitions has got a padding of each size.
func (p *Proxy) CheckSent(partitions int) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(slices.Collect(maps.Values(p.mu.padded)), slices.Repeat([]int{len(sizes)}, partitions)) {
		p.t.Errorf("paddings by partition: %v, want %d for each of %d", p.mu.padded, len(sizes), partitions)
	}
	if p.awaitsFollowedLocked() {
		p.t.Errorf("another partition followed a short padding: %t, a long one: %t", p.mu.followedShort, p.mu.followedLong)
	}
}

func (p *Proxy) awaitsFollowedLocked() bool {
	return p.together && (!p.mu.followedShort || !p.mu.followedLong)
}

// serve forwards one connection until a side closes it or the test ends.
func (p *Proxy) serve(client net.Conn, addr string) {
	broker, err := net.Dial("tcp", addr)
	if err != nil {
		p.t.Error(err)
		_ = client.Close()
		return
	}
	hangUp := func() { _, _ = client.Close(), broker.Close() }
	defer context.AfterFunc(p.t.Context(), hangUp)()
	var expected sync.Map // an empty kmsg.Response, by correlation ID
	var requests sync.WaitGroup
	requests.Go(func() {
		forward(broker, client, func(request []byte) []byte {
			if r := kmsg.ResponseForKey(int16(binary.BigEndian.Uint16(request))); r != nil {
				r.SetVersion(int16(binary.BigEndian.Uint16(request[2:])))
				expected.Store(binary.BigEndian.Uint32(request[4:]), r)
			}
			return request
		})
		hangUp()
	})
	forward(client, broker, func(response []byte) []byte {
		r, _ := expected.LoadAndDelete(binary.BigEndian.Uint32(response))
		switch r.(type) {
		case *kmsg.MetadataResponse, *kmsg.FindCoordinatorResponse, *kmsg.FetchResponse:
			return p.rewrite(response, r.(kmsg.Response))
		}
		return response
	})
	hangUp()
	requests.Wait()
}

// forward copies frames until an error. edit gets and returns a frame without its size.
func forward(to io.Writer, from io.Reader, edit func([]byte) []byte) {
	for {
		var size uint32
		if binary.Read(from, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = edit(frame)
		if _, err := to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			return
		}
	}
}

// rewrite decodes a frame into r. It returns the frame with paddings, and with the proxy's port in
// place of the broker's.
func (p *Proxy) rewrite(frame []byte, r kmsg.Response) []byte {
	header := 4 // the correlation ID
	if r.IsFlexible() {
		header++ // no tagged fields
	}
	if err := r.ReadFrom(frame[header:]); err != nil {
		p.t.Errorf("%T: %v", r, err)
		return frame
	}
	port := int32(p.listener.Addr().(*net.TCPAddr).Port)
	switch r := r.(type) {
	case *kmsg.MetadataResponse:
		for i := range r.Brokers {
			r.Brokers[i].Port = port
		}
	case *kmsg.FindCoordinatorResponse:
		r.Port = port
		for i := range r.Coordinators {
			r.Coordinators[i].Port = port
		}
	case *kmsg.FetchResponse:
		p.pad(r)
	}
	return r.AppendTo(slices.Clone(frame[:header]))
}

// pad gives each partition of a response its next padding, or the empty response that follows one.
func (p *Proxy) pad(r *kmsg.FetchResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var ready []*kmsg.FetchResponseTopicPartition // those that get records
	withhold := func(part *kmsg.FetchResponseTopicPartition) { part.RecordBatches, r.ThrottleMillis = []byte{}, 1 }
	for _, topic := range r.Topics {
		for i := range topic.Partitions {
			switch part := &topic.Partitions[i]; {
			case len(part.RecordBatches) == 0:
			case p.mu.repairing[part.Partition]:
				p.mu.repairing[part.Partition] = false
				withhold(part)
			default:
				ready = append(ready, part)
			}
		}
	}
	if len(ready) == 1 && p.awaitsFollowedLocked() {
		withhold(ready[0])
		return
	}
	for i, part := range ready {
		first, err := record.ParseHeader(part.RecordBatches)
		if err != nil {
			p.t.Errorf("partition %d: %v", part.Partition, err)
			return
		}
		n := p.mu.padded[part.Partition]
		if n == len(sizes) || first.Size() >= len(part.RecordBatches) {
			continue
		}
		padding := make([]byte, sizes[n])
		record.Pad(padding, 0, len(padding))
		part.RecordBatches = slices.Concat(part.RecordBatches[:first.Size()], padding)
		p.mu.padded[part.Partition], p.mu.repairing[part.Partition] = n+1, true
		if i < len(ready)-1 {
			p.mu.followedShort = p.mu.followedShort || len(padding) < record.HeaderSize
			p.mu.followedLong = p.mu.followedLong || len(padding) >= record.HeaderSize
		}
	}
}
