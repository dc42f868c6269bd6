//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A floorNode leads some partitions of the floor, and follows all others.
//
// A round of replication is one frame of entries (see [floorLog.append]). The follower acknowledges
// the whole round with one byte, after its commit.
//
// The goroutine that makes a write possible also performs it, under the lock that orders these
// writes. To pass it to another goroutine would cost a wake-up, which is not unavoidable work.
type floorNode struct {
	cluster   []netip.AddrPort // where clients find the nodes
	log       *floorLog
	followers []*follower // set before the first client is served
	failed    chan error  // receives the error that ends the node

	leading struct {
		sync.Mutex
		endOffsets []int64 // by partition
		entries    []byte  // of the last request; kept for its capacity
	}
	waiting struct {
		sync.Mutex
		responses []reply // to producers, by ascending sequence
		acks      []reply // to leaders
	}
}

// A reply is a frame that is sent once the append with its sequence number is durable.
type reply struct {
	sequence uint64
	to       net.Conn
	frame    []byte
}

// A follower is a leader's view of another node. floorNode.leading guards its plain fields.
type follower struct {
	conn      net.Conn
	round     []byte        // the next one, after space for its size
	queued    uint64        // the sequence number of the last append in round, or before it
	sent      uint64        // that of the last append that was sent
	committed atomic.Uint64 // that of the last append that it has acknowledged
}

// replicationAddr returns where a node accepts the rounds of its leaders.
func replicationAddr(node netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(node.Addr(), node.Port()+1)
}

// connectFollowers waits until all nodes but the one with an index listen, and connects to them.
func (n *floorNode) connectFollowers(ctx context.Context, own int) error {
	var followers []*follower
	for i, node := range n.cluster {
		if i == own {
			continue
		}
		c, err := net.Dial("tcp", replicationAddr(node).String())
		for ; err != nil; c, err = net.Dial("tcp", replicationAddr(node).String()) {
			if ended := sleep(ctx, 10*time.Millisecond); ended != nil {
				return errors.Join(err, ended)
			}
		}
		f := &follower{conn: c, round: make([]byte, sizeBytes)}
		followers = append(followers, f)
		n.start(func() error { return n.readAcks(f) })
	}
	n.waiting.Lock() // respond may already run, for another node's round
	defer n.waiting.Unlock()
	n.followers = followers
	return nil
}

// produce appends a request's batches and queues them for the followers. The response waits for all
// commits.
func (n *floorNode) produce(client net.Conn, correlation []byte, req *kmsg.ProduceRequest) error {
	n.leading.Lock()
	defer n.leading.Unlock()
	resp, entries := req.ResponseKind().(*kmsg.ProduceResponse), n.leading.entries[:0]
	for _, t := range req.Topics {
		partitions := make([]kmsg.ProduceResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			end := &n.leading.endOffsets[p.Partition]
			partitions[i] = kmsg.ProduceResponseTopicPartition{Partition: p.Partition, BaseOffset: *end, LogAppendTime: -1}
			binary.BigEndian.PutUint64(p.Records, uint64(*end))
			*end += int64(binary.BigEndian.Uint32(p.Records[posCount:]))
			entries = appendEntry(entries, p.Partition, p.Records)
		}
		resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: t.Topic, Partitions: partitions})
	}
	n.leading.entries = entries
	sequence, err := n.log.append(entries)
	if err != nil {
		return err
	}
	n.await(&n.waiting.responses, reply{sequence, client, encodeResponse(correlation, resp)})
	for _, f := range n.followers {
		f.round, f.queued = append(f.round, entries...), sequence
		if err := f.sendRound(); err != nil {
			return err
		}
	}
	return nil
}

// sendRound sends the queued entries, unless the last round is not acknowledged yet.
func (f *follower) sendRound() error {
	if f.queued == f.sent || f.committed.Load() < f.sent {
		return nil
	}
	_, err := f.conn.Write(setSize(f.round))
	f.round, f.sent = f.round[:sizeBytes], f.queued
	return err
}

// readAcks follows each acknowledgement of a follower with its next round, and with the responses
// that have waited for it.
func (n *floorNode) readAcks(f *follower) error {
	for ack := make([]byte, len(roundAck)); ; n.respond() {
		if _, err := f.conn.Read(ack); err != nil {
			return fmt.Errorf("read from the follower %s: %w", f.conn.RemoteAddr(), err)
		}
		n.leading.Lock()
		f.committed.Store(f.sent)
		err := f.sendRound()
		n.leading.Unlock()
		if err != nil {
			return err
		}
	}
}

var roundAck = []byte{1}

// follow appends a leader's round. The acknowledgement waits for the commit.
func (n *floorNode) follow(leader net.Conn, entries []byte) error {
	sequence, err := n.log.append(entries)
	if err == nil {
		n.await(&n.waiting.acks, reply{sequence, leader, roundAck})
	}
	return err
}

// await adds a reply to one of the queues of n.waiting.
func (n *floorNode) await(queue *[]reply, r reply) {
	n.waiting.Lock()
	*queue = append(*queue, r)
	n.waiting.Unlock()
	if r.sequence <= n.log.committed.Load() { // the commit was faster, and has not seen the reply
		n.respond()
	}
}

// respond sends the acknowledgements whose rounds this node has committed, and the responses whose
// batches all nodes have.
func (n *floorNode) respond() {
	n.waiting.Lock()
	defer n.waiting.Unlock()
	durable := n.log.committed.Load()
	n.waiting.acks = sendReplies(n.waiting.acks, durable)
	for _, f := range n.followers {
		durable = min(durable, f.committed.Load())
	}
	n.waiting.responses = sendReplies(n.waiting.responses, durable)
}

// sendReplies sends the replies up to a sequence number, and returns the others.
func sendReplies(queue []reply, upTo uint64) []reply {
	rest := queue[:0]
	for _, r := range queue {
		if r.sequence > upTo {
			rest = append(rest, r)
			continue
		}
		_, _ = r.to.Write(r.frame) // the next read notices a peer that has left
	}
	return rest
}
