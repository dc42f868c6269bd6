//go:build linux

package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// nulls is a broker that counts produced records and stores none. Measured like any other, it shows
// how much the client can do. With -dir it is a [probe], and shows how much a durable broker can.
func nulls(ctx context.Context, args []string, _ io.Writer) error {
	f := newFlags("null", 1)
	dir := f.String("dir", "", "check the batches, and sync them to files in this `folder` before they are acknowledged")
	registry := f.String("registry", "", "also give a schema registry's responses at this `address`, always the same")
	if err := f.parse(args); err != nil {
		return err
	}
	if *registry != "" {
		l, err := net.Listen("tcp", *registry)
		if err != nil {
			return err
		}
		go func() { _ = http.Serve(l, fixedRegistry()) }() // until the process ends
	}
	l, err := net.Listen("tcp", f.addr)
	if err != nil {
		return err
	}
	return serveNull(ctx, l, *dir)
}

func serveNull(ctx context.Context, l net.Listener, dir string) error {
	context.AfterFunc(ctx, func() { l.Close() })
	var records atomic.Int64
	for {
		nc, err := l.Accept()
		if err != nil {
			return err
		}
		var p *probe
		if dir != "" {
			if p, err = newProbe(dir, nc); err != nil {
				return errors.Join(err, nc.Close())
			}
		}
		go func() {
			defer nc.Close()
			c, w := &conn{Conn: nc, in: bufio.NewReaderSize(nc, 64<<10)}, bufio.NewWriter(nc)
			if p != nil {
				defer p.close()
				w.Reset(p)
			}
			for c.serve(w, &records, p) == nil {
			}
		}()
	}
}

// takeBatch reads a batch's header. With a probe it reads the whole batch, and stores it.
func (c *conn) takeBatch(p *probe) ([]byte, error) {
	size := c.length()
	if p == nil {
		return c.take(batchHeader), c.err
	}
	c.left -= size
	return p.append(c.in, size)
}

// serve reads a request and answers it, with what an empty answer looks like. Answers are gathered
// while more requests are there. p is nil if nothing is stored.
func (c *conn) serve(w *bufio.Writer, records *atomic.Int64, p *probe) error {
	if c.in.Buffered() == 0 || p != nil {
		if err := w.Flush(); err != nil {
			return err
		}
	}
	c.left, c.err = 4, nil
	c.left = int(c.i32())
	key, version, correlation := c.i16(), c.i16(), c.i32()
	c.skip(int(c.i16())) // client id
	out := binary.BigEndian.AppendUint32(make([]byte, 4, 64), uint32(correlation))
	if key == kmsg.NewPtrProduceRequest().Key() {
		c.tags()
		c.skip(c.length()) // transactional id
		c.skip(2 + 4)      // acks, timeout
		c.uvarint()        // one topic
		c.skip(c.length()) // its name
		c.uvarint()        // one partition
		c.i32()
		header, err := c.takeBatch(p)
		if err != nil {
			return err
		}
		records.Add(int64(binary.BigEndian.Uint32(header[posCount:])))
		if err := c.end(); err != nil {
			return err
		}
		out = append(out, 0, 2, 1, 2) // no tags, one topic without a name, one partition
		out = append(out, make([]byte, 39)...)
	} else {
		req := kmsg.RequestForKey(key)
		if req == nil || c.err != nil {
			return errors.Join(c.err, fmt.Errorf("a request of the unknown kind %d", key))
		}
		req.SetVersion(version)
		if req.IsFlexible() {
			c.tags()
		}
		if err := c.end(); err != nil {
			return err
		}
		resp := req.ResponseKind()
		if ends, ok := resp.(*kmsg.ListOffsetsResponse); ok {
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Offset = records.Load()
			ends.Topics = []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}
		}
		if req.IsFlexible() && key != apiVersions().Key() {
			out = append(out, 0)
		}
		out = resp.AppendTo(out)
	}
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	_, err := w.Write(out)
	return err
}
