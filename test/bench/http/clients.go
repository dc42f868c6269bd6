//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

// The clients share the broker's cores. So both do as little as they can: they write prepared
// bytes, and parse the response.

// exchange sends n requests on one connection, each after the response to the one before.
func exchange(ctx context.Context, address string, n int, requests [][]byte, read func(*bufio.Reader) error) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(conn, 64<<10)
	for i := 0; i < n && err == nil; i++ {
		if _, err = conn.Write(requests[i%len(requests)]); err == nil {
			err = errors.Join(read(in), ctx.Err())
		}
	}
	return errors.Join(err, conn.Close())
}

// post sends a body n times.
func post(ctx context.Context, address, topic, mediaType string, body []byte, n int) error {
	request := fmt.Appendf(nil, "POST /topics/%s HTTP/1.1\r\nHost: %s\r\nUser-Agent: bench\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		topic, address, mediaType, len(body), body)
	return exchange(ctx, address, n, [][]byte{request}, readResponse)
}

// readResponse reads a response with the status 200. http.ReadResponse would cost the client
// several times what a Produce response does.
func readResponse(in *bufio.Reader) error {
	status, err := in.ReadSlice('\n')
	if err == nil && !bytes.HasPrefix(status, []byte("HTTP/1.1 200 ")) {
		rest, _ := in.Peek(in.Buffered()) // it cannot fail
		return fmt.Errorf("%s%.500s", status, rest)
	}
	size := -1
	for line := status; err == nil && len(line) > len("\r\n"); {
		line, err = in.ReadSlice('\n')
		if text, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			size, err = strconv.Atoi(string(bytes.TrimSpace(text)))
		}
	}
	if err == nil {
		_, err = in.Discard(size) // it fails without a Content-Length
	}
	return err
}

// produce sends a value n times with acks=all, to the partitions in turn.
func produce(ctx context.Context, address, topic string, value []byte, n int) error {
	const version, headerBytes = 12, 5 // of a response: its correlation id, and no tagged field
	batch := record.NewBuilder(nil, record.BatchOptions{})
	batch.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: value})
	records, requests := batch.Bytes(), make([][]byte, partitions)
	for p := range int32(partitions) {
		requests[p] = kmsg.NewRequestFormatter(kmsg.FormatterClientID("bench")).AppendRequest(nil, &kmsg.ProduceRequest{
			Version: version, Acks: -1, TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p, Records: records}}}},
		}, 0)
	}
	resp, frame := kmsg.ProduceResponse{Version: version}, make([]byte, 4<<10)
	return exchange(ctx, address, n, requests, func(in *bufio.Reader) error {
		if _, err := io.ReadFull(in, frame[:4]); err != nil {
			return err
		}
		body := frame[:binary.BigEndian.Uint32(frame)]
		if _, err := io.ReadFull(in, body); err != nil {
			return err
		}
		if err := resp.ReadFrom(body[headerBytes:]); err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}
