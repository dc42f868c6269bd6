//go:build slow

package system

import (
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/record"
	"ottla/test/testenv/disguise"
)

// All clusters of a plan run ottla. To a mirror, one can pass for another broker.

// disguiseSource returns the connection of a node to another cluster, as "sources" asks for it:
//
//	old      the source has the API versions of Kafka 2.1: no topic ids, and no reliable epochs
//	edited   steps can change its responses
func (c *cluster) disguiseSource(conn net.Conn) net.Conn {
	switch c.sources {
	case "old":
		return disguise.Old(conn)
	case "edited":
		return disguise.Edited(conn, func(req kmsg.Request, resp kmsg.Response) {
			if edit := c.sourceEdit.Load(); edit != nil {
				(*edit)(req, resp)
			}
		})
	}
	return conn
}

// endSourceInGap writes a record and two tombstones to partition 0 of a compacted topic at the
// source. "for" some time the mirror does not get the tombstones, as if compaction had removed the
// log's last batch. With "slow" it gets the record only by a fetch that waits for two seconds, as
// from a source with tiered storage of its own. The cluster needs sources=edited.
func endSourceInGap(r *run, s step) {
	r.withMirror(func(m *mirror, _ *client) {
		p, to := m.source.newProducer(s), m.source.topic(s.text("topic")).partition(0)
		defer p.close()
		if p.init(-1, -1) != nil {
			return
		}
		newEntry := func(key string, tombstone bool) *entry {
			return &entry{partition: to, idempotent: true, timestamp: time.Now(), key: key, tombstone: tombstone}
		}
		kept, removed := p.batchOf(newEntry("kept", false)), p.batchOf(newEntry("removed-1", true), newEntry("removed-2", true))
		r.sourceEdit.Store(new(disguise.Edit(func(req kmsg.Request, resp kmsg.Response) {
			fetch, ok := req.(*kmsg.FetchRequest)
			if !ok {
				return
			}
			wait := time.Duration(fetch.MaxWaitMillis) * time.Millisecond
			withheld := func(h record.Header) bool {
				return h.ProducerID == p.id && (h.BaseSequence > 0 || s.bool("slow") && wait < 2*time.Second)
			}
			if withhold(resp.(*kmsg.FetchResponse), withheld) {
				_ = sleep.For(r.ctx, wait) // as the source would have
			}
		})))
		defer r.sourceEdit.Store(nil)
		if p.send(kept) == nil && p.send(removed) == nil {
			r.sleep(s.duration("for"))
		}
	})
}

// withhold ends the batches of each partition in a response before the first that withheld selects.
// It reports whether that leaves a partition none.
func withhold(resp *kmsg.FetchResponse, withheld func(record.Header) bool) (emptied bool) {
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			for _, at := range batchPositions(p.RecordBatches) {
				if h, err := record.ParseHeader(p.RecordBatches[at:]); err == nil && withheld(h) {
					p.RecordBatches, emptied = p.RecordBatches[:at], emptied || at == 0
					break
				}
			}
		}
	}
	return emptied
}
