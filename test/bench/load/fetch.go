//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A fetcher reads partitions of a topic over one connection, one request at a time and without a
// fetch session. It looks at the head of each batch only.
type fetcher struct {
	*conn
	req     *kmsg.FetchRequest
	at      map[int32]*kmsg.FetchRequestTopicPartition // where it reads on
	head    int                                        // bytes of a batch to look at
	onBatch func(head []byte)                          // gets them; nil: nobody does
	scratch []byte                                     // not nil: each batch is read whole and checked
	records int64
	bytes   int64
	latency *hdrhistogram.Histogram // µs, from a request to the end of its answer
}

func newFetcher(c *conn, topic string, partitions []int32) *fetcher {
	f := &fetcher{conn: c, head: batchHeader, at: map[int32]*kmsg.FetchRequestTopicPartition{}, req: kmsg.NewPtrFetchRequest(), latency: newHistogram()}
	f.req.Version, f.req.ReplicaID, f.req.SessionEpoch = 12, -1, -1
	f.req.MaxWaitMillis, f.req.MinBytes, f.req.MaxBytes = 500, 1, 50<<20
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.Partitions = topic, make([]kmsg.FetchRequestTopicPartition, len(partitions))
	for i, id := range partitions {
		p := &t.Partitions[i]
		p.Default()
		p.Partition, p.PartitionMaxBytes, p.CurrentLeaderEpoch, p.LastFetchedEpoch = id, 1<<20, -1, -1
		f.at[id] = p
	}
	f.req.Topics = append(f.req.Topics, t)
	return f
}

// seek makes the fetcher read on at the offsets, by partition.
func (f *fetcher) seek(offsets []int64) {
	for id, p := range f.at {
		p.FetchOffset = offsets[id]
	}
}

// behind reports whether a partition is not read up to its offset.
func (f *fetcher) behind(offsets []int64) bool {
	for id, p := range f.at {
		if p.FetchOffset < offsets[id] {
			return true
		}
	}
	return false
}

// poll sends one request and reads its answer.
func (f *fetcher) poll() error {
	began := time.Now()
	if err := f.send(f.req); err != nil {
		return err
	}
	if err := f.next(); err != nil {
		return err
	}
	f.tags()
	f.i32() // throttle time
	if code := f.i16(); code != 0 {
		return unexpected(f.req, code)
	}
	f.i32() // session
	for range f.length() {
		f.skip(f.length()) // topic
		for range f.length() {
			f.partition()
		}
		f.tags()
	}
	observe(f.latency, time.Since(began))
	return f.end()
}

// partition reads what an answer holds of one partition.
func (f *fetcher) partition() {
	id, code := f.i32(), f.i16()
	f.skip(3 * 8) // high watermark, last stable offset, log start offset
	for range f.length() {
		f.skip(2 * 8) // an aborted transaction
		f.tags()
	}
	f.i32() // preferred replica
	at := f.at[id]
	if f.err == nil && (code != 0 || at == nil) {
		f.err = fmt.Errorf("fetch of partition %d: error code %d", id, code)
	}
	n := f.length()
	for f.err == nil && n >= f.head {
		var head []byte
		if head, f.err = f.in.Peek(f.head); f.err != nil {
			return
		}
		size := int(binary.BigEndian.Uint32(head[posLength:])) + posLength + 4
		if size > n { // the broker has cut the last batch short
			break
		}
		first := int64(binary.BigEndian.Uint64(head))
		next := first + int64(binary.BigEndian.Uint32(head[posLastDelta:])) + 1
		if next > at.FetchOffset { // a first batch may begin before what was asked for
			if f.scratch != nil && first != at.FetchOffset {
				f.err = fmt.Errorf("partition %d: a batch at offset %d where %d is due", id, first, at.FetchOffset)
				return
			}
			f.records += next - at.FetchOffset
			f.bytes += int64(size)
			at.FetchOffset = next
			if f.onBatch != nil {
				f.onBatch(head)
			}
		}
		n -= size
		if f.scratch != nil {
			f.verify(size)
		} else {
			f.skip(size)
		}
	}
	f.skip(n)
	f.tags()
}

// verify reads a batch and checks it.
func (f *fetcher) verify(size int) {
	if size > len(f.scratch) {
		f.scratch = make([]byte, size)
	}
	f.left -= size
	if _, f.err = io.ReadFull(f.in, f.scratch[:size]); f.err == nil && !valid(f.scratch[:size]) {
		f.err = fmt.Errorf("the batch at offset %d is damaged", binary.BigEndian.Uint64(f.scratch))
	}
}

// fetches measures consumers that read a topic from its beginning to where it ends now, or that
// follow it. Partitions are dealt out to them. A latency is that of one request.
func fetches(ctx context.Context, args []string, out io.Writer) error {
	f := newFlags("fetch", 1)
	conns := f.Int("conns", 1, "consumers, each with a connection")
	fanout := f.Bool("fanout", false, "let each consumer read all partitions of its leader")
	dropped := f.Bool("drop", false, "have the kernel drop the records, rather than copy them to this program")
	check := f.Bool("check", false, "verify the checksum and the offset of each batch")
	want := f.Int64("records", -1, "fail unless so many records are read")
	rate := f.Float64("rate", 0, "read at most so many MB a second; 0: as fast as it goes")
	tail := f.Duration("tail", 0, "begin at the end, and follow for so long")
	if err := f.parse(args); err != nil {
		return err
	}
	ctx, cancel := f.context(ctx)
	defer cancel()
	ends, err := endOffsets(ctx, f)
	if err != nil {
		return err
	}
	all, err := leaders(ctx, f)
	if err != nil {
		return err
	}
	shares, err := deal(all, *conns)
	if err != nil {
		return err
	}
	var fetchers []*fetcher
	for _, own := range shares {
		buffer := 256 << 10
		if *dropped {
			buffer = 4 << 10
		}
		c, err := connect(ctx, own.leader, buffer)
		if err != nil {
			return err
		}
		defer c.Close()
		if *dropped {
			c.sink = make([]byte, 1<<20)
		}
		if *fanout {
			own.partitions = all[own.leader]
		}
		fetcher := newFetcher(c, f.topic, own.partitions)
		if *check {
			fetcher.scratch = make([]byte, 64<<10)
		}
		if *tail > 0 {
			fetcher.seek(ends)
		}
		fetchers = append(fetchers, fetcher)
	}
	m, err := newMeter(f.pids)
	if err != nil {
		return err
	}
	err = m.during(func() error {
		running := newRun(ctx)
		for _, c := range fetchers {
			running.start(func(context.Context) error {
				for c.behind(ends) || time.Since(m.start.at) < *tail {
					if err := c.poll(); err != nil {
						return err
					}
					if *rate > 0 {
						due := time.Duration(float64(c.bytes) / (*rate * 1e6) * float64(len(fetchers)) * float64(time.Second))
						time.Sleep(time.Until(m.start.at.Add(due)))
					}
				}
				return nil
			})
		}
		return running.wait()
	})
	if err != nil {
		return err
	}
	var bytes, records int64
	latency := newHistogram()
	for _, c := range fetchers {
		bytes, records = bytes+c.bytes, records+c.records
		latency.Merge(c.latency)
	}
	if *want >= 0 && records != *want {
		return fmt.Errorf("%d records were read, where there are to be %d", records, *want)
	}
	r, err := m.result(bytes, records)
	if err != nil {
		return err
	}
	r["cmd"], r["requests_s"] = "fetch", float64(latency.TotalCount())/r["wall_s"].(float64)
	percentiles(r, "", latency)
	return r.print(out, f.labels, "")
}
