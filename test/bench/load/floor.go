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
	"net/netip"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// floors runs one node of the floor: a cluster that does only the work that acks=all on the disks
// of all replicas cannot avoid. A leader checks each batch's CRC, assigns its offsets, appends it
// to its partition's segment and to the node's journal, and sends it to the followers, which do the
// same. It responds once all journals have committed the batch. Like a follower that fetches, each
// follower gets its next batches only after it has acknowledged the last ones.
//
// The floor is not a broker. It has one topic, which answers to every name, with fixed leaders and
// a replica on each node. It has no elections, high watermarks, producer state, indexes, reads,
// recovery or metrics, and does not look at a batch's records. It trusts its clients, and the first
// error ends it.
//
// It starts the write-back of its segments, but never syncs them, and overwrites its journal
// regardless. At full speed the write-back falls behind, so its highest throughput is too high.
// -sync-segments adds that duty: see [floorLog].
func floors(ctx context.Context, args []string, _ io.Writer) error {
	f := newFlags("floor", 100)
	index := f.Int("node", 0, "this node's index in -addr; it follows the others on the port above its own")
	dir := f.String("dir", "", "an empty `folder` for the segments and the journal")
	syncSegments := f.Bool("sync-segments", false, "reuse the journal's space only after the segments are synced")
	if err := f.parse(args); err != nil {
		return err
	}
	if *index < 0 || *index >= len(f.brokers) || *dir == "" {
		return errors.New("-node must be an index in -addr, and -dir must be set")
	}
	n := &floorNode{failed: make(chan error, 1)}
	n.leading.endOffsets = make([]int64, f.partitions)
	for _, broker := range f.brokers {
		addr, err := netip.ParseAddrPort(broker)
		if err != nil {
			return err
		}
		n.cluster = append(n.cluster, addr)
	}
	var err error
	if n.log, err = newFloorLog(*dir, f.partitions, *syncSegments); err != nil {
		return err
	}
	n.start(n.log.writeBack)
	n.start(func() error { return n.log.commitLoop(n.respond) })
	n.start(func() error { return n.listen(replicationAddr(n.cluster[*index]), n.follow) })
	if err := n.connectFollowers(ctx, *index); err != nil {
		return err
	}
	n.start(func() error { return n.listen(n.cluster[*index], n.serve) })
	return <-n.failed
}

// start runs work in a goroutine that may last as long as the process. An error ends the node.
func (n *floorNode) start(work func() error) {
	go func() {
		if err := work(); err != nil {
			n.failed <- err
		}
	}()
}

// listen passes each frame of each connection to handle. The frame is valid until handle returns.
func (n *floorNode) listen(addr netip.AddrPort, handle func(from net.Conn, frame []byte) error) error {
	l, err := net.Listen("tcp", addr.String())
	if err != nil {
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		n.start(func() error {
			defer c.Close()
			in, frame := bufio.NewReaderSize(c, 64<<10), make([]byte, sizeBytes)
			for {
				if _, err := io.ReadFull(in, frame[:sizeBytes]); err != nil {
					return nil // the peer has left
				}
				size := int(binary.BigEndian.Uint32(frame[:sizeBytes]))
				frame = slices.Grow(frame[:0], size)[:size]
				if _, err := io.ReadFull(in, frame); err != nil {
					return nil
				}
				if err := handle(c, frame); err != nil {
					return err
				}
			}
		})
	}
}

// sizeBytes is the length of the size with which each frame begins.
const sizeBytes = 4

// serve handles a client's request. Only Produce waits, so its responses are in order only on a
// connection that has no other requests meanwhile, like franz-go's.
func (n *floorNode) serve(client net.Conn, frame []byte) error {
	i16 := func(pos int) int16 { return int16(binary.BigEndian.Uint16(frame[pos:])) }
	const posKey, posVersion, posCorrelation, posClientID = 0, 2, 4, 8
	req := kmsg.RequestForKey(i16(posKey))
	if req == nil {
		return fmt.Errorf("a request has the unknown key %d", i16(posKey))
	}
	req.SetVersion(i16(posVersion))
	body := frame[posClientID+2+max(int(i16(posClientID)), 0):]
	if req.IsFlexible() {
		body = body[1:] // the header's tagged fields, of which there are none
	}
	if err := req.ReadFrom(body); err != nil {
		return err
	}
	correlation := frame[posCorrelation:posClientID]
	if produce, ok := req.(*kmsg.ProduceRequest); ok {
		return n.produce(client, correlation, produce)
	}
	_, _ = client.Write(encodeResponse(correlation, n.describe(req))) // the next read notices a client that has left
	return nil
}

func encodeResponse(correlation []byte, resp kmsg.Response) []byte {
	frame := append(make([]byte, sizeBytes, 256), correlation...)
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		frame = append(frame, 0) // no tagged fields
	}
	return setSize(resp.AppendTo(frame))
}

// setSize writes a frame's size into its first sizeBytes.
func setSize(frame []byte) []byte {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-sizeBytes))
	return frame
}

// floorVersions are the highest versions that the floor offers. None names a topic by its id.
var floorVersions = map[kmsg.Key]int16{kmsg.Produce: 9, kmsg.ListOffsets: 7, kmsg.Metadata: 9, kmsg.ApiVersions: 3, kmsg.CreateTopics: 5, kmsg.InitProducerID: 3}

// describe returns the response to a request that precedes or follows producing.
func (n *floorNode) describe(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range floorVersions {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.CreateTopicsResponse:
		for _, t := range req.(*kmsg.CreateTopicsRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{Topic: t.Topic})
		}
	case *kmsg.InitProducerIDResponse:
		resp.ProducerID = time.Now().UnixNano()
	case *kmsg.MetadataResponse:
		resp.ControllerID = 0
		for i, addr := range n.cluster {
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(i), Host: addr.Addr().String(), Port: int32(addr.Port())})
		}
		var partitions []kmsg.MetadataResponseTopicPartition
		for _, p := range numbered(len(n.log.segments)) {
			partitions = append(partitions, kmsg.MetadataResponseTopicPartition{Partition: p, Leader: p % int32(len(n.cluster))})
		}
		for _, t := range req.(*kmsg.MetadataRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: t.Topic, Partitions: partitions})
		}
	case *kmsg.ListOffsetsResponse:
		n.leading.Lock()
		defer n.leading.Unlock()
		for _, t := range req.(*kmsg.ListOffsetsRequest).Topics {
			listed := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				listed.Partitions = append(listed.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: n.leading.endOffsets[p.Partition]})
			}
			resp.Topics = append(resp.Topics, listed)
		}
	}
	return resp
}
