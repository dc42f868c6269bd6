package testnode

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

// A Client is a connection. It reuses its buffer, so that measurements show only
// the broker's memory.
type Client struct {
	T    testing.TB
	Conn net.Conn
	buf  []byte
}

// Send sends a request without waiting for its answer.
func (c *Client) Send(req kmsg.Request) {
	c.T.Helper()
	if _, err := c.Conn.Write(protocol.AppendRequest(nil, req, 1, nil)); err != nil {
		c.T.Fatal(err)
	}
}

// Exchange sends a frame and returns the frame of the answer, without its size. It is valid
// until the next call.
func (c *Client) Exchange(frame []byte) []byte {
	c.T.Helper()
	if _, err := c.Conn.Write(frame); err != nil {
		c.T.Fatal(err)
	}
	return c.Receive()
}

// Receive returns the next frame, as Exchange does.
func (c *Client) Receive() []byte {
	c.T.Helper()
	if err := c.Conn.SetReadDeadline(time.Now().Add(Timeout)); err != nil {
		c.T.Fatal(err)
	}
	if c.buf == nil {
		c.buf = make([]byte, 64<<10)
	}
	if _, err := io.ReadFull(c.Conn, c.buf[:4]); err != nil {
		c.T.Fatal(err)
	}
	size := int(binary.BigEndian.Uint32(c.buf))
	if size > len(c.buf) {
		c.buf = make([]byte, size)
	}
	if _, err := io.ReadFull(c.Conn, c.buf[:size]); err != nil {
		c.T.Fatal(err)
	}
	return c.buf[:size]
}

// Ask sends a request and returns its answer.
func Ask[Resp kmsg.Response](c *Client, req kmsg.Request) Resp {
	c.T.Helper()
	c.Send(req)
	return ResponseTo[Resp](c, req)
}

// ResponseTo receives the answer to a request that was sent.
func ResponseTo[Resp kmsg.Response](c *Client, req kmsg.Request) Resp {
	c.T.Helper()
	_, resp, err := protocol.ParseResponse(append([]byte(nil), c.Receive()...), req)
	if err != nil {
		c.T.Fatal(err)
	}
	return resp.(Resp)
}

// CreateTopic creates a topic with settings and returns its id.
func (c *Client) CreateTopic(name string, partitions int32, settings ...string) uuid.UUID {
	c.T.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.SetVersion(7)
	req.TimeoutMillis = 5000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	for i := 0; i < len(settings); i += 2 {
		kv := kmsg.NewCreateTopicsRequestTopicConfig()
		kv.Name, kv.Value = settings[i], &settings[i+1]
		topic.Configs = append(topic.Configs, kv)
	}
	req.Topics = append(req.Topics, topic)
	resp := Ask[*kmsg.CreateTopicsResponse](c, req)
	if code := resp.Topics[0].ErrorCode; code != 0 {
		c.T.Fatalf("creating topic %s was answered with error code %d", name, code)
	}
	return resp.Topics[0].TopicID
}

// DeleteTopic deletes a topic.
func (c *Client) DeleteTopic(name string) {
	c.T.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.SetVersion(6)
	req.TimeoutMillis = 5000
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.Topic = &name
	req.Topics = append(req.Topics, topic)
	resp := Ask[*kmsg.DeleteTopicsResponse](c, req)
	if code := resp.Topics[0].ErrorCode; code != 0 {
		c.T.Fatalf("deleting topic %s was answered with error code %d", name, code)
	}
}

// Produce writes one batch and returns its offset.
func (c *Client) Produce(topic uuid.UUID, partition int32, batch []byte) int64 {
	c.T.Helper()
	p := Ask[*kmsg.ProduceResponse](c, ProduceRequest(topic, partition, batch)).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		c.T.Fatalf("a batch for partition %d was answered with error code %d", partition, p.ErrorCode)
	}
	return p.BaseOffset
}

// AwaitCoordinator waits until a group has a coordinator.
func (c *Client) AwaitCoordinator(group string) {
	c.T.Helper()
	find := &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{group}}
	Await(c.T, "the coordinator", func() bool {
		return Ask[*kmsg.FindCoordinatorResponse](c, find).Coordinators[0].ErrorCode == 0
	})
}

// CommitRequest returns a commit for partition 0 of t, without a member.
func CommitRequest(group string, offset int64) *kmsg.OffsetCommitRequest {
	req := &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1}
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}
	return req
}

// CommitOffset commits for partition 0 of t, as soon as the group has a coordinator.
func (c *Client) CommitOffset(group string, offset int64) {
	c.T.Helper()
	c.AwaitCoordinator(group)
	req := CommitRequest(group, offset)
	Await(c.T, "a commit", func() bool {
		return Ask[*kmsg.OffsetCommitResponse](c, req).Topics[0].Partitions[0].ErrorCode == 0
	})
}
