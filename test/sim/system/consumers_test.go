//go:build slow

package system

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

const readCommitted = 1 // Kafka's isolation level

// A fetched is one fetch response.
type fetched struct {
	reading
	highWatermark, lastStable int64
}

func fetchRequest(p *partition, offset int64, wait time.Duration) *kmsg.FetchRequest {
	req, from := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	from.Partition, from.FetchOffset, from.PartitionMaxBytes = p.index, offset, 1<<20
	req.ReplicaID, req.SessionEpoch, req.IsolationLevel = -1, -1, readCommitted
	req.MinBytes, req.MaxWaitMillis = 1, int32(wait.Milliseconds())
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: p.topicID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
	return req
}

// fetch reads from an offset with read_committed. It fails the run if the response has a record
// that no producer sent to this partition.
func (c *client) fetch(p *partition, offset int64, wait time.Duration) (f fetched, err error) {
	began := time.Now()
	defer func() { c.noteAttempt(attempt{p, offset}, began, cmp.Or(err, c.whyEmpty(p, f))) }()
	resp, err := callLeader[*kmsg.FetchResponse](c, p, fetchRequest(p, offset, wait))
	if err != nil {
		return fetched{}, err
	}
	if get(c.history, func() bool { return p.reversed }) { // while the fetch waited
		return fetched{}, finalError{errTopicDeleted}
	}
	got := resp.Topics[0].Partitions[0]
	f = fetched{reading{leader: c.leaders[p], began: began, ended: time.Now(), logStart: got.LogStartOffset, from: offset, to: offset},
		got.HighWatermark, got.LastStableOffset}
	if err := c.decode(p, got, &f.reading); err != nil {
		c.fail("altered", "node %d as leader of %v, from offset %d on: %v", f.leader, p, offset, err)
		return fetched{}, err
	}
	if len(got.RecordBatches) == 0 && resp.ThrottleMillis > 0 && offset < got.LastStableOffset { // as during a repair
		return fetched{}, fmt.Errorf("node %d holds back the records of %v at offset %d", f.leader, p, offset)
	}
	if p.mirrored != nil {
		c.checkLeaderEpoch(p, f.reading)
	}
	return f, nil
}

// decode adds the records of a response to a reading. It hides those of aborted transactions as
// Kafka's consumer does: from the first offset that the response lists, up to the abort marker.
func (c *client) decode(p *partition, got kmsg.FetchResponseTopicPartition, r *reading) error {
	pending, aborting := got.AbortedTransactions, map[int64]bool{}
	for rest := got.RecordBatches; len(rest) >= record.HeaderSize; {
		h, err := record.ParseHeader(rest)
		if err != nil || h.Size() > len(rest) { // a response may end within a batch
			return err
		}
		batch := rest[:h.Size()]
		rest = rest[h.Size():]
		if err := record.CheckCRC(batch); err != nil {
			return err
		}
		if h.NextOffset() <= r.to && r.to > r.from || h.NextOffset() > got.LastStableOffset {
			return fmt.Errorf("the batch at offset %d follows offset %d; the last stable offset is %d", h.BaseOffset, r.to-1, got.LastStableOffset)
		}
		pending = slices.DeleteFunc(pending, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			aborting[a.ProducerID] = aborting[a.ProducerID] || a.FirstOffset <= h.LastOffset()
			return a.FirstOffset <= h.LastOffset()
		})
		err = record.Iterate(batch, func(rec record.Record) error {
			if h.Attributes.Control() {
				kind, err := record.ParseControlKey(rec.Key)
				aborting[h.ProducerID] = aborting[h.ProducerID] && kind != record.ControlAbort
				return err
			}
			e, err := c.identify(p, rec)
			if err == nil && rec.Offset >= r.from {
				r.sightings = append(r.sightings, sighting{e, rec.Offset, h.Attributes.Transactional() && aborting[h.ProducerID]})
			}
			return err
		})
		if err != nil {
			return err
		}
		r.to, r.batchEpoch = max(r.to, h.NextOffset()), max(r.batchEpoch, h.LeaderEpoch)
	}
	return nil
}

// identify returns the entry of a record, or an error if the record is not as it was sent.
func (c *client) identify(p *partition, rec record.Record) (*entry, error) {
	var e *entry
	text := rec.Value // a legacy producer sends no headers
	if len(rec.Headers) > 0 {
		text = rec.Headers[0].Value
	}
	if id, err := strconv.Atoi(string(text)); err == nil { // a wrong id fails the comparison below
		e = c.history.entry(id)
	}
	if e != nil {
		e = get(c.history, func() *entry { return cmp.Or(p.original, p).versionOf(e) })
	}
	if e == nil || e.key != string(rec.Key) || !bytes.Equal(e.record().Value, rec.Value) || !e.mayHaveTimestamp(rec.Timestamp) {
		return nil, fmt.Errorf("no producer sent the record at offset %d: key %q, value %q", rec.Offset, rec.Key, rec.Value)
	}
	return e, nil
}

func (c *client) noteReading(p *partition, r reading) {
	c.history.update(func() { p.readings = append(p.readings, r) })
	c.noteLossReports()
}

func drawConsume(d *draw) string {
	return fmt.Sprintf("topic=%s for=%v", d.topicName(), d.between(d.length/4, d.length*3/4))
}

// consume follows partition 0 of a topic, and sometimes starts over at the log start.
func consume(r *run, s step) {
	c, rng := r.newClient(), s.rand()
	defer c.close()
	p, next := r.topic(s.text("topic")).partition(0), int64(0)
	r.during(s, 200*time.Millisecond, func() bool {
		f, err := c.fetch(p, next, 500*time.Millisecond)
		if err == nil {
			c.noteReading(p, f.reading)
			next = f.to
		}
		if errors.Is(err, kerr.OffsetOutOfRange) || rng.IntN(30) == 0 {
			next, _ = c.listOffset(p, earliestOffset) // or 0, which leads here again
		}
		return !errors.Is(err, errTopicDeleted)
	})
}

// consumeInSession reads all partitions of a quiet topic, which have one leader, in a fetch session
// (KIP-227). Each response has room for one batch, and a request names only the partitions that
// have advanced. So the leader has to remember that the others have more. The topic is read once
// before, so that no record has to be fetched from the object store, which would remind it.
func consumeInSession(r *run, s step) {
	c := r.newClient()
	defer c.close()
	partitions := r.topic(s.text("topic")).allPartitions()
	var wholes []reading
	for _, p := range partitions {
		whole, err := c.awaitWhole(p)
		if err != nil {
			return
		}
		wholes = append(wholes, whole)
	}
	_ = c.retry("read in a fetch session", func() error { return c.readInSession(partitions, wholes) })
}

// readInSession reads the offsets of some readings again, one for each partition of a topic.
func (c *client) readInSession(partitions []*partition, wholes []reading) error {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = -1, 0, readCommitted, 1, 1000
	next := map[int32]int64{} // of the partitions that are not read to their end
	var advanced []kmsg.FetchRequestTopicPartition
	advance := func(index int32, offset int64) {
		from := kmsg.NewFetchRequestTopicPartition()
		from.Partition, from.FetchOffset, from.PartitionMaxBytes = index, offset, 1 // only the first batch of a response may be larger
		if advanced, next[index] = append(advanced, from), offset; offset >= wholes[index].to {
			delete(next, index)
		}
	}
	for _, p := range partitions {
		advance(p.index, wholes[p.index].from)
	}
	for ; len(next) > 0; req.SessionEpoch++ {
		if len(advanced) == 0 {
			return fmt.Errorf("a response is empty, though partitions have records from the offsets %v on", next)
		}
		req.Topics, advanced = []kmsg.FetchRequestTopic{{TopicID: partitions[0].topicID, Partitions: advanced}}, nil
		resp, err := callLeader[*kmsg.FetchResponse](c, partitions[0], req)
		if err != nil {
			return err
		}
		req.SessionID = resp.SessionID
		for _, topic := range resp.Topics {
			for _, got := range topic.Partitions {
				if h, err := record.ParseHeader(got.RecordBatches); err == nil { // else it has none
					advance(got.Partition, h.NextOffset())
				}
			}
		}
	}
	return nil
}
