//go:build slow

package system

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

const transactionTimeout = 10 * time.Second

// beforeKIP890 are the last request versions with which a producer adds partitions to its
// transaction itself, and keeps its epoch from one transaction to the next.
var beforeKIP890 = map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.EndTxn: 4, kmsg.TxnOffsetCommit: 4}

var errNotCommitted = errors.New("the transaction is not known to be committed")

// A transactor is a producer of transactions.
type transactor struct {
	*producer
	topics []*topic
	old    bool         // it uses the versions beforeKIP890
	offset *groupOffset // that each transaction commits; nil for none

	// mayBeFenced is set if other producers have its id, or an InitProducerId may still arrive.
	mayBeFenced bool
	lastBegan   time.Time // the transaction before the open one, or the producer
}

// An openTransaction is a transaction as its producer sees it.
type openTransaction struct {
	*transaction
	began      time.Time
	partitions []*partition
	settle     func(result) // of its offset; nil if it has none
}

func drawTransact(d *draw) string {
	args := fmt.Sprintf("topic=%s also=%s for=%v", d.topicName(), pick(d, d.topics...).text("name"), d.between(time.Second, d.length*3/4))
	every := pick(d, "50ms", "500ms")
	return args + " every=" + every + " open=" + pick(d, "20ms", "500ms", "3s") +
		when(d.chance(50), " abandon=true"+when(d.chance(30), " force=true")) +
		when(d.chance(35), " old=true"+when(every == "500ms", " refresh=true")) + when(d.chance(35), " offsets=true")
}

// transact writes a transaction "every" so often to a topic and to the topic "also", keeps it
// "open" for up to some time, and commits or aborts it.
//
//	id       the transactional id, if not a new one
//	old      the producer speaks the protocol before KIP-890
//	refresh  it refreshes its metadata from broker 2 before it begins, and from 1 before it ends
//	offsets  each transaction also commits an offset of a group
//	abandon  the last transaction times out
//	force    before it does, an administrator aborts it as `ottla txn hanging --abort` would
func transact(r *run, s step) {
	p := &transactor{producer: r.newTransactionalProducer(s), old: s.bool("old"), mayBeFenced: s.text("id") != "", lastBegan: time.Now(),
		topics: []*topic{r.topic(s.text("topic")), r.topic(cmp.Or(s.text("also"), s.text("topic")))}}
	defer p.close()
	if p.old {
		maps.Copy(p.versions, beforeKIP890)
		for _, t := range p.topics {
			t.keepIdentity() // this version of Produce names the topic
		}
	}
	if s.bool("offsets") {
		p.offset = r.history.newGroupOffset(fmt.Sprint("group-", p.number), p.topics[0].partition(0))
		p.offset.awaitsMarkers = true
	}
	refreshFrom := func(broker int32) {
		if s.bool("refresh") {
			clear(p.leaders)
			clear(p.coordinators)
			p.bootstrap = min(broker, int32(r.brokers))
		}
	}
	r.during(s, s.duration("every"), func() bool {
		timeouts := p.timeouts
		refreshFrom(2)
		txn, err := p.begin()
		r.sleep(upTo(p.rng, s.duration("open")))
		if err == nil {
			refreshFrom(1)
			err = p.end(txn, p.rng.IntN(3) > 0)
		}
		p.settleOffset(txn)
		p.lastBegan = txn.began
		// Before KIP-890, no broker can tell a late request from one of the next transaction.
		if mayBeLate := p.timeouts > timeouts || r.net.stray != nil; err != nil || p.old && mayBeLate {
			p.id = -1 // the next InitProducerId ends the transaction, and raises the epoch
		}
		return true
	})
	if s.bool("abandon") {
		txn, err := p.begin() // it is never committed, whatever happens
		p.settleOffset(txn)
		if err == nil && s.bool("force") {
			p.forceAbort(txn.partitions[0])
		}
	}
}

// commitInTransaction commits a new group's offset in a topic, by a transaction that has no records
// and stays "open" for some time.
func commitInTransaction(r *run, s step) {
	p := &transactor{producer: r.newTransactionalProducer(s)}
	defer p.close()
	p.offset = r.history.newGroupOffset(fmt.Sprint("group-", p.number), r.topic(s.text("topic")).partition(0))
	txn := &openTransaction{transaction: &transaction{id: *p.transactionalID}}
	if p.init(-1, -1) == nil && p.addOffset(txn) == nil && r.sleep(s.duration("open")) {
		_ = p.end(txn, true) // the transaction has the outcome
	}
	p.settleOffset(txn)
}

// begin opens a transaction with one to three batches, and with an offset if it is to have one.
func (p *transactor) begin() (txn *openTransaction, err error) {
	txn = &openTransaction{transaction: &transaction{id: *p.transactionalID, old: p.old}}
	if timeouts := p.timeouts; p.id < 0 {
		err = p.init(-1, -1)
		p.mayBeFenced = p.mayBeFenced || p.timeouts > timeouts
	}
	txn.began = time.Now()
	for i := 0; i < 1+p.rng.IntN(3) && err == nil; i++ {
		to := p.topics[i%2].anyPartition(p.rng)
		if p.old && !slices.Contains(txn.partitions, to) {
			err = p.tell(transactionCoordinator, *p.transactionalID, &kmsg.AddPartitionsToTxnRequest{
				TransactionalID: *p.transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch,
				Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: to.topicName, Partitions: []int32{to.index}}}})
			p.checkValid(txn, err)
		}
		if txn.partitions = append(txn.partitions, to); err == nil {
			err = p.send(p.newBatch(to, txn.transaction))
		}
	}
	if err == nil && p.offset != nil && !p.history.isDeleted(p.offset.partition) {
		err = p.addOffset(txn)
	}
	return txn, err
}

// tell sends a request to a coordinator until that accepts or refuses it.
func (p *transactor) tell(kind int8, key string, req kmsg.Request) error {
	return p.retry(kmsg.NameForKey(req.Key()), func() error {
		_, err := callCoordinator[kmsg.Response](p.client, kind, key, req)
		return finalIfRefused(err)
	})
}

// addOffset makes the commit of an offset a part of a transaction.
func (p *transactor) addOffset(txn *openTransaction) error {
	o, offset := p.offset, p.history.nextOffset()
	if p.old {
		req := &kmsg.AddOffsetsToTxnRequest{TransactionalID: *p.transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch, Group: o.group}
		if err := p.tell(transactionCoordinator, *p.transactionalID, req); err != nil {
			p.checkValid(txn, err)
			return err
		}
	}
	txn.settle = p.history.assign(o.register, fmt.Sprint(offset))
	return p.tell(groupCoordinator, o.group, &kmsg.TxnOffsetCommitRequest{
		TransactionalID: *p.transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch, Group: o.group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: o.partition.topicName,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: o.partition.index, Offset: offset, LeaderEpoch: -1}}}}})
}

// settleOffset tells the history how the offset of a transaction has ended. It then checks that
// the group shows no offset of an aborted transaction.
func (p *transactor) settleOffset(txn *openTransaction) {
	if txn.settle == nil {
		return
	}
	if outcome := get(p.history, func() outcome { return txn.outcome }); outcome == committed {
		txn.settle(result{})
	} else {
		txn.settle(result{errNotCommitted, outcome == undecided})
	}
	p.sleep(20 * time.Millisecond) // for the marker
	value, err := p.offset.fetch(p.client)
	if err == nil && !p.history.isBeyondBudget() && !get(p.history, func() bool { return p.offset.everHad(value) }) {
		p.fail("aborted-offset", "%s is %s, which no client has committed", p.offset.name, value)
	}
}

// end commits or aborts a transaction. Since KIP-890 that also raises the epoch.
func (p *transactor) end(txn *openTransaction, commit bool) error {
	note := func(o outcome) {
		if commit {
			p.history.update(func() { txn.outcome = o })
		}
	}
	note(undecided)
	req := &kmsg.EndTxnRequest{TransactionalID: *p.transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
	return p.retry("EndTxn", func() error {
		resp, err := callCoordinator[*kmsg.EndTxnResponse](p.client, transactionCoordinator, *p.transactionalID, req)
		if err == nil {
			note(committed)
		}
		if err == nil && !p.old {
			p.id, p.epoch, p.sequences = resp.ProducerID, resp.ProducerEpoch, map[*partition]int32{}
		}
		p.checkValid(txn, finalIfRefused(err))
		return finalIfRefused(err)
	})
}

// forceAbort asks a leader once to write an abort marker for the producer's open transaction, past
// its coordinator (KIP-664).
func (p *transactor) forceAbort(in *partition) {
	described, err := callLeader[*kmsg.DescribeProducersResponse](p.client, in, &kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: in.topicName, Partitions: []int32{in.index}}}})
	if err != nil {
		return
	}
	for _, active := range described.Topics[0].Partitions[0].ActiveProducers {
		if active.ProducerID == p.id && active.CurrentTxnStartOffset >= 0 {
			_, err := callLeader[kmsg.Response](p.client, in, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
				ProducerID: p.id, ProducerEpoch: int16(active.ProducerEpoch), CoordinatorEpoch: max(active.CoordinatorEpoch, 0),
				Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: in.topicName, Partitions: []int32{in.index}}}}}})
			p.logf("abort the transaction of producer %d in %v: error %v", p.id, in, err)
		}
	}
}

func drawAbort(d *draw) string {
	return when(slices.ContainsFunc(d.steps, func(s step) bool { return s.verb == "transact" }), fmt.Sprint("most=", 1+d.IntN(3)))
}

// abortTransactions does what `ottla txn abort` does, to at "most" so many open transactions.
func abortTransactions(r *run, s step) {
	c := r.newClient()
	defer c.close()
	// The transaction log has one partition, so the coordinator of any id lists all.
	open, err := callCoordinator[*kmsg.ListTransactionsResponse](c, transactionCoordinator, "any", &kmsg.ListTransactionsRequest{StateFilters: []string{"Ongoing"}})
	if err != nil {
		return
	}
	for _, txn := range open.TransactionStates[:min(s.int("most"), len(open.TransactionStates))] {
		r.history.update(func() { r.history.fencedIDs = append(r.history.fencedIDs, txn.TransactionalID) })
		successor := &producer{client: c, transactionalID: &txn.TransactionalID}
		r.logf("abort the transaction of %s: error %v", txn.TransactionalID, successor.init(-1, -1))
	}
}

func drawAbortHanging(d *draw) string {
	return when(drawAbort(d) != "", fmt.Sprintf("%s older=%v for=%v", drawTopic(d), transactionTimeout, d.span()))
}

// abortHanging runs `ottla txn hanging --abort` for a topic again and again, for producers that
// have not written for the time "older". It must abort no transaction that is committed later, also
// if it is the "guest" that runs it.
func abortHanging(r *run, s step) {
	command := r.adminCommand
	if s.bool("guest") {
		command = r.guestCommand
	}
	r.during(s, 500*time.Millisecond, func() bool {
		err := command(func(c *admin.Cluster) error {
			found, err := admin.FindHangingTxns(r.ctx, c, kadm.TopicsSet{s.text("topic"): nil}, s.duration("older"))
			if len(found) > 0 {
				r.logf("these transactions hang: %+v", found)
			}
			return errors.Join(err, admin.AbortHangingTxns(r.ctx, c, found))
		})
		r.logf("abort hanging transactions: error %v", err)
		return true
	})
}
