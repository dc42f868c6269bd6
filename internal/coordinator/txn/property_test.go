package txn

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol/records"
	_ "ottla/test/rapidseed"
)

// TestProperties runs producers that share a transactional id against one machine. They speak the
// protocol of KIP-890. Each may fall silent in the middle of a transaction, and each request may
// come again, however late. So may the news that markers are written. Transactions time out, the
// clock jumps, and the coordinator moves to another broker. See model for what must hold.
func TestProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{world: newWorld(t, 2), added: map[producer][]topicpartition.ByName{}, ended: map[producer]decision{}}
		m.appended, m.answered = m.check, m.hear
		m.send(m.initRequest(anybody))
		if rapid.Bool().Draw(t, "worn") { // few epochs are left
			m.setEpoch("a", maxEpoch-3)
			m.send(m.initRequest(anybody))
		}
		t.Repeat(map[string]func(*rapid.T){
			"init": func(t *rapid.T) {
				own := anybody
				if rapid.Bool().Draw(t, "own") { // it goes on after an error
					own = m.draw(t)
				}
				m.send(m.initRequest(own))
			},
			"add": func(t *rapid.T) {
				p := m.draw(t)
				m.send(&AddPartitions{TransactionalID: "a", ProducerID: p.id, ProducerEpoch: p.epoch, Version: 2,
					Partitions: []topicpartition.ByName{{Topic: "t", Partition: rapid.Int32Range(0, 3).Draw(t, "partition")}}})
			},
			"end":  func(t *rapid.T) { m.send(m.endRequest(m.draw(t), rapid.Bool().Draw(t, "commit"))) },
			"late": func(t *rapid.T) { m.do(m.sent[len(m.sent)-1-rapid.IntRange(0, len(m.sent)-1).Draw(t, "back")]) },
			"written": func(t *rapid.T) {
				if len(m.tasks) > 0 {
					w := m.tasks[len(m.tasks)-1-rapid.IntRange(0, min(2, len(m.tasks)-1)).Draw(t, "back")]
					m.do(MarkersWritten{w})
				}
			},
			"advance": func(t *rapid.T) {
				m.advance(time.Duration(rapid.SampledFrom([]int{1, 50, 100, 1000, 61_000, -5000}).Draw(t, "ms")) * time.Millisecond)
			},
			"restart": func(*rapid.T) { m.restart() },
			"":        func(*rapid.T) { m.checkReplay() },
		})
		m.finish()
	})
}

// A producer is a producer id with an epoch. Since KIP-890 that names a transaction.
type producer struct {
	id    int64
	epoch int16
}

// anybody is a client that has no producer id yet.
var anybody = producer{-1, noEpoch}

// A decision says how a transaction ended.
type decision struct {
	commit     bool
	partitions []topicpartition.ByName
}

// A model is a machine with what its clients were told. What must hold:
//
//   - a transaction ends once, and its markers are written before the next one begins,
//   - the epoch of a producer id never falls,
//   - a transaction that was acknowledged as committed, or as aborted, is that,
//   - it ends in all partitions that were acknowledged as part of it,
//   - in the end each request is answered, and the transactional id is of use again.
type model struct {
	*world
	told  []producer // what clients were told that they are
	sent  []any
	last  *records.TransactionLogValue
	added map[producer][]topicpartition.ByName // as clients were told
	ended map[producer]decision
}

func (m *model) send(request any) {
	m.sent = append(m.sent, request)
	m.do(request)
}

// draw returns one of the last producers, often the current one.
func (m *model) draw(t *rapid.T) producer {
	return m.told[len(m.told)-1-rapid.IntRange(0, min(2, len(m.told)-1)).Draw(t, "producer")]
}

func (m *model) initRequest(own producer) *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = 5, new("a"), 60_000, own.id, own.epoch
	return req
}

func (m *model) endRequest(p producer, commit bool) *kmsg.EndTxnRequest {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 5, "a", p.id, p.epoch, commit
	return req
}

// follows says which states may come after another one.
var follows = map[state][]state{
	empty:          {empty, ongoing, prepareAbort},
	ongoing:        {ongoing, prepareCommit, prepareAbort},
	prepareCommit:  {completeCommit},
	prepareAbort:   {completeAbort},
	completeCommit: {empty, ongoing, prepareAbort},
	completeAbort:  {empty, ongoing, prepareAbort},
}

// check checks a new record against the one before.
func (m *model) check(v *records.TransactionLogValue) {
	now, before := state(v.TransactionStatus), m.last
	m.last = v
	if before != nil && !slices.Contains(follows[state(before.TransactionStatus)], now) {
		m.t.Fatalf("%v follows %v", now, state(before.TransactionStatus))
	}
	if before != nil && before.ProducerID == v.ProducerID && v.ProducerEpoch < before.ProducerEpoch {
		m.t.Fatalf("the epoch of producer %d falls from %d to %d", v.ProducerID, before.ProducerEpoch, v.ProducerEpoch)
	}
	if now != prepareCommit && now != prepareAbort {
		return
	}
	which := producer{v.ProducerID, v.ProducerEpoch - 1}
	if _, again := m.ended[which]; again {
		m.t.Fatalf("transaction %v ends twice", which)
	}
	t := transaction{}
	t.set(v)
	m.ended[which] = decision{now == prepareCommit, t.sorted()}
	m.checkPartitions(which)
}

// checkPartitions checks that a transaction ended in all partitions that clients were told are part
// of it.
func (m *model) checkPartitions(which producer) {
	d, over := m.ended[which]
	for _, tp := range m.added[which] {
		if over && !slices.Contains(d.partitions, tp) {
			m.t.Fatalf("transaction %v ends in %v, without %v", which, d.partitions, tp)
		}
	}
}

// hear notes what a client is told, and checks that it is true.
func (m *model) hear(request, response any) {
	switch req := request.(type) {
	case *kmsg.InitProducerIDRequest:
		if resp := response.(*kmsg.InitProducerIDResponse); resp.ErrorCode == 0 {
			m.tell(producer{resp.ProducerID, resp.ProducerEpoch})
		}
	case *AddPartitions:
		if response.([]int16)[0] == 0 {
			p := producer{req.ProducerID, req.ProducerEpoch}
			m.added[p] = append(m.added[p], req.Partitions...)
			m.checkPartitions(p)
		}
	case *kmsg.EndTxnRequest:
		resp, p := response.(*kmsg.EndTxnResponse), producer{req.ProducerID, req.ProducerEpoch}
		if resp.ErrorCode != 0 {
			return
		}
		m.tell(producer{resp.ProducerID, resp.ProducerEpoch})
		d, ok := m.ended[p]
		if !ok || d.commit != req.Commit {
			m.t.Fatalf("transaction %v was to end with commit %v and is acknowledged, but the log has %v, %+v", p, req.Commit, ok, d)
		}
	}
}

// tell notes which producer a client is now.
func (m *model) tell(p producer) {
	if p.epoch > maxEpoch {
		m.t.Fatalf("a client gets epoch %d, and no epoch is left to fence it", p.epoch)
	}
	m.told = append(m.told, p)
}

// finish has all markers written and lets time pass. Then a new producer must be able to commit.
func (m *model) finish() {
	m.t.Helper()
	settle := func() {
		for len(m.tasks) > 0 {
			w := m.tasks[0]
			m.tasks = m.tasks[1:]
			m.do(MarkersWritten{w})
		}
		m.advance(time.Second)
	}
	settle()
	settle() // an InitProducerId that waited may have ended another transaction
	m.do(m.initRequest(anybody))
	settle()
	p := m.told[len(m.told)-1]
	m.do(&AddPartitions{TransactionalID: "a", ProducerID: p.id, ProducerEpoch: p.epoch, Version: 2, Partitions: []topicpartition.ByName{{Topic: "t"}}})
	m.do(m.endRequest(p, true))
	settle()
	if !m.ended[p].commit {
		m.t.Fatalf("the last producer %v cannot commit", p)
	}
	if len(m.started) > 0 {
		m.t.Fatalf("%d requests are not answered: %+v", len(m.started), m.started)
	}
}
