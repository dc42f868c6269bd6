package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

// Partitions are copied independently. So a failover may abort a transaction in one partition while
// another has its commit marker: the transaction is torn.
//
// Since transaction version 2 (KIP-890), each transaction has an epoch of its own, and its markers
// have the next. Before, a producer's transactions share an epoch, and only the timestamps of their
// markers tell them apart. Those come from the source's brokers, and those of records from clients.

// Torn says whether a transaction that a failover aborts is committed in other partitions.
type Torn string

// The values of Torn, from the weakest to the strongest evidence.
const (
	NotTorn      Torn = "no"
	TornUnknown  Torn = "unknown" // not all partitions were searched
	PossiblyTorn Torn = "possibly"
	IsTorn       Torn = "yes"
)

var tornRank = []Torn{NotTorn, TornUnknown, PossiblyTorn, IsTorn}

// A Transaction is open at the end of mirrored partitions, so a failover aborts it there.
type Transaction struct {
	ProducerID    int64    `json:"producer_id" doc:"at the source"`
	ProducerEpoch int16    `json:"producer_epoch"`
	Torn          Torn     `json:"torn" doc:"whether other partitions have it as committed: yes, no, possibly (before transaction version 2), or unknown"`
	Aborted       []string `json:"aborted_in" doc:"partitions, such as orders-0"`
	Committed     []string `json:"committed_in" doc:"partitions that have its commit marker, or possibly have it"`
}

// A txnID identifies a transaction, or before version 2 those of one instance of a producer.
type txnID struct {
	producer int64
	epoch    int16
}

// producersSeen has the producers of a partition, as of a time when it ended at end or later.
type producersSeen struct {
	end    int64
	epochs map[int64]int16 // by producer id
	open   []txnID
}

// earliest returns an offset before which the partition has nothing of a transaction. s may be nil.
func (s *producersSeen) earliest(id txnID) int64 {
	if s == nil {
		return 0
	}
	if epoch, known := s.epochs[id.producer]; known && epoch >= id.epoch {
		return 0
	}
	return max(s.end, 0)
}

// listOpen adds the open transactions to a plan, and notes the producers: a partition forgets them
// when it stops. A broker that does not respond delays the failover by admin.Wait at most.
func (c *Client) listOpen(ctx context.Context, f *Failover) {
	set := kadm.TopicsSet{}
	for _, p := range f.Partitions {
		if p.Phase == protocol.PhaseMirroring {
			set.Add(p.Topic, p.Partition)
		}
	}
	f.seen = map[topicpartition.ByName]*producersSeen{}
	if len(set) == 0 { // kadm would describe all
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, admin.Wait))
	defer cancel()
	described, _ := c.admin.DescribeProducers(ctx, set) // FindTorn reports what is left out
	s := newSearch(f, nil)
	for _, p := range f.Partitions {
		d, ok := described[p.Topic].Partitions[p.Partition]
		if !ok || d.Err != nil {
			continue
		}
		seen := &producersSeen{end: p.End, epochs: map[int64]int16{}}
		for id, producer := range d.ActiveProducers {
			if seen.epochs[id] = producer.ProducerEpoch; producer.CurrentTxnStartOffset >= 0 {
				seen.open = append(seen.open, txnID{id, producer.ProducerEpoch})
			}
		}
		f.seen[p.key()] = seen
		s.addOpen(p.key(), seen.open, nil)
	}
	f.Transactions = s.transactions(TornUnknown)
}

// Limits of the search for torn transactions.
const (
	searchTime    = time.Minute
	searchBytes   = 64 << 20 // of one partition, from its end
	searchWorkers = 8
	// markerSkew is by how much the timestamps of one transaction's markers may differ, ms.
	markerSkew = 1000
	// clockSkew is by how much the clocks of the source's brokers may differ, ms.
	clockSkew = 60_000
)

// FindTorn fills in the transactions of a plan, or of a failover that has happened, and says which
// are torn. It reads the ends of the partitions here, for a minute at most. What it cannot read is
// among f.Problems. progress may be nil.
func (c *Client) FindTorn(ctx context.Context, f *Failover, progress func(Progress)) {
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	logs := rawlog.New(c.client)
	s := newSearch(f, func(tp topicpartition.ByName) *rawlog.Cursor {
		return &rawlog.Cursor{Read: logs.Log(tp), RetryFor: c.timeout}
	})
	s.progress = progress
	s.run(ctx)
}

// A search finds the transactions that are aborted, and then their commit markers.
type search struct {
	*Failover
	cursor   func(topicpartition.ByName) *rawlog.Cursor
	progress func(Progress)

	mu   sync.Mutex
	txns map[txnID]*openTxn
}

// An openTxn is what is known of a transaction.
type openTxn struct {
	aborted, committed []topicpartition.ByName
	torn               Torn
	began              precedent // the earliest of all partitions
}

// A precedent is the last marker before a transaction's last batch in a partition.
type precedent struct {
	timestamp int64 // ms; the transaction ended later. 0 if there is no such marker
	own       bool  // it has ended the same producer's previous transaction
}

func newSearch(f *Failover, cursor func(topicpartition.ByName) *rawlog.Cursor) *search {
	return &search{Failover: f, cursor: cursor, txns: map[txnID]*openTxn{}}
}

func (s *search) run(ctx context.Context) {
	s.Problems = []string{}
	s.forEach(ctx, "Open transactions are unknown in", s.findOpen)
	otherwise := NotTorn
	if len(s.txns) > 0 && !s.forEach(ctx, "Commit markers were not searched in", s.findCommits) {
		otherwise = TornUnknown
	}
	s.Transactions = s.transactions(otherwise)
}

// forEach calls f for all partitions, and reports whether it has succeeded for all. Otherwise it
// adds a problem that begins with failed.
func (s *search) forEach(ctx context.Context, failed string, f func(context.Context, *Partition) error) bool {
	errs := make([]error, len(s.Partitions))
	var workers errgroup.Group
	var done atomic.Int64
	workers.SetLimit(searchWorkers)
	for i := range s.Partitions {
		workers.Go(func() error {
			defer done.Add(1)
			errs[i] = f(ctx, &s.Partitions[i])
			return errs[i]
		})
		if s.progress != nil {
			s.progress(Progress{"partitions to be searched for transactions, which clients need not wait for", int64(len(errs)) - done.Load()})
		}
	}
	first := workers.Wait()
	var names []string
	for i, err := range errs {
		if err != nil {
			names = append(names, s.Partitions[i].key().String())
		}
	}
	if first != nil {
		s.Problems = append(s.Problems, fmt.Sprintf("%s %s: %s.", failed, some(names), admin.ErrorName(first)))
	}
	return first == nil
}

// findOpen finds the transactions that are open at the end of a partition's mirrored records.
func (s *search) findOpen(ctx context.Context, p *Partition) (err error) {
	var open []txnID
	log := s.cursor(p.key())
	switch seen := s.seen[p.key()]; {
	case p.Phase == protocol.PhaseStopped:
		_, err = log.Each(ctx, p.End, p.End+p.Aborted, func(b *rawlog.Batch) error {
			open = append(open, txnID{b.ProducerID, b.ProducerEpoch})
			return nil
		})
		if err == nil && int64(len(open)) < p.Aborted {
			err = errMarkersGone
		}
	case seen != nil:
		open = seen.open
	default:
		return errNoProducers
	}
	if len(open) == 0 {
		return err
	}
	// Without a precedent, the search is only longer and less exact.
	began, waiting, passed := map[txnID]precedent{}, slices.Clone(open), []txnID(nil)
	_ = walkBack(ctx, log, 0, p.End, func(e event) bool {
		if i := slices.Index(waiting, e.txnID); i >= 0 && !e.marker {
			waiting, passed = slices.Delete(waiting, i, i+1), append(passed, e.txnID)
		}
		if e.marker {
			for _, id := range passed {
				began[id] = precedent{e.timestamp, e.producer == id.producer}
			}
			passed = nil
		}
		return len(waiting)+len(passed) > 0
	})
	s.addOpen(p.key(), open, began)
	return err
}

var (
	errMarkersGone = errors.New("retention or compaction has removed the abort markers")
	errNoProducers = errors.New("the leader has not described the producers, which needs Read on the topic")
	errNoEnd       = errors.New("the leader has not reported the end")
	errFarBack     = fmt.Errorf("the search ends %s before a partition's end", humanize.Bytes(searchBytes))
)

func (s *search) addOpen(tp topicpartition.ByName, open []txnID, began map[txnID]precedent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range open {
		t := s.txns[id]
		if t == nil {
			t = &openTxn{torn: NotTorn, began: precedent{timestamp: math.MaxInt64}}
			s.txns[id] = t
		}
		if t.aborted = append(t.aborted, tp); began[id].timestamp < t.began.timestamp {
			t.began = began[id]
		}
	}
}

// findCommits looks for the commit markers of all transactions in a partition.
func (s *search) findCommits(ctx context.Context, p *Partition) error {
	if p.End < 0 {
		return errNoEnd
	}
	var trails []*trail
	start := p.End
	for id, t := range s.txns {
		if first := s.seen[p.key()].earliest(id); first < p.End {
			start, trails = min(start, first), append(trails, &trail{txnID: id, began: t.began})
		}
	}
	followed := slices.Clone(trails)
	err := walkBack(ctx, s.cursor(p.key()), start, p.End, func(e event) bool {
		followed = slices.DeleteFunc(followed, func(t *trail) bool { return !t.follow(e) })
		return len(followed) > 0
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, trail := range trails {
		if t, torn := s.txns[trail.txnID], trail.verdict(); torn != NotTorn {
			t.committed, t.torn = append(t.committed, p.key()), stronger(t.torn, torn)
		}
	}
	return err
}

func stronger(a, b Torn) Torn {
	return tornRank[max(slices.Index(tornRank, a), slices.Index(tornRank, b))]
}

// transactions returns the transactions, those that are torn first. otherwise is the verdict for
// one without a commit marker.
func (s *search) transactions(otherwise Torn) []Transaction {
	names := func(partitions []topicpartition.ByName) []string {
		all := []string{}
		for _, tp := range slices.SortedFunc(slices.Values(partitions), topicpartition.ByName.Compare) {
			all = append(all, tp.String())
		}
		return all
	}
	all := []Transaction{}
	for id, t := range s.txns {
		all = append(all, Transaction{id.producer, id.epoch, stronger(t.torn, otherwise), names(t.aborted), names(t.committed)})
	}
	slices.SortFunc(all, func(a, b Transaction) int {
		return cmp.Or(slices.Index(tornRank, b.Torn)-slices.Index(tornRank, a.Torn), cmp.Compare(a.ProducerID, b.ProducerID), cmp.Compare(a.ProducerEpoch, b.ProducerEpoch))
	})
	return all
}

// A trail follows the producer of a transaction backwards through one partition.
type trail struct {
	txnID
	began precedent
	// next is a commit marker of the next epoch, unless a batch or marker of that epoch precedes
	// it. Then it belongs to a later instance of the producer, with version 1. Compaction may have
	// removed the batches that would tell.
	next    bool
	certain bool
	markers []event // of the transaction's own epoch, as version 1 writes them
}

// follow takes in the previous event, and reports whether earlier ones matter.
func (t *trail) follow(e event) bool {
	if e.producer != t.producer {
		return t.next || !e.marker || e.timestamp >= t.began.timestamp-clockSkew
	}
	if t.next && !e.marker && e.epoch == t.epoch && len(t.markers) == 0 {
		t.certain = true
		return false
	}
	switch {
	case e.epoch > t.epoch:
		t.next = e.commit && e.epoch-1 == t.epoch
	case e.epoch < t.epoch:
		if !e.marker && len(t.markers) > 0 { // with version 2, it has ended this earlier transaction
			t.markers = t.markers[:len(t.markers)-1]
		}
		return false
	case e.marker && e.epoch == t.epoch:
		// The records before it tell its version, unless it is too old to matter.
		t.markers = append(t.markers, e)
		return e.timestamp >= t.began.timestamp
	}
	return true
}

func (t *trail) verdict() Torn {
	if t.certain {
		return IsTorn
	}
	markers := t.markers
	if t.began.own && len(markers) > 0 { // the previous transaction may have a marker here too
		distance := func(e event) int64 { return max(e.timestamp-t.began.timestamp, t.began.timestamp-e.timestamp) }
		twin := slices.MinFunc(markers, func(a, b event) int {
			return cmp.Or(cmp.Compare(distance(a), distance(b)), cmp.Compare(a.offset, b.offset))
		})
		markers = slices.DeleteFunc(slices.Clone(markers), func(e event) bool { return e == twin && distance(e) <= markerSkew })
	}
	if t.next || slices.ContainsFunc(markers, func(e event) bool { return e.commit && e.timestamp >= t.began.timestamp }) {
		return PossiblyTorn
	}
	return NotTorn
}

// An event is a transactional batch or a marker.
type event struct {
	txnID
	offset         int64
	marker, commit bool
	timestamp      int64 // ms
}

// walkBack calls visit for the events from start up to end, the last first, until it returns false.
// A log is read forwards, so it reads ever larger windows.
func walkBack(ctx context.Context, log *rawlog.Cursor, start, end int64, visit func(event) bool) error {
	size := 0
	for window := int64(256); end > max(start, log.Start); window *= 4 {
		var events []event
		first := end
		_, err := log.Each(ctx, max(end-window, start), end, func(b *rawlog.Batch) error {
			if first, size = min(first, b.BaseOffset), size+len(b.Bytes); size > searchBytes {
				return errFarBack
			}
			e := event{txnID: txnID{b.ProducerID, b.ProducerEpoch}, offset: b.BaseOffset, marker: b.Attributes.Control(), timestamp: b.MaxTimestamp}
			if e.marker && b.Count > 0 {
				marker, _, err := record.ParseEndTxnMarker(b.Bytes)
				if err != nil {
					return err
				}
				e.commit = marker.Commit
			}
			if b.Attributes.Transactional() {
				events = append(events, e)
			}
			return nil
		})
		if err != nil {
			return err
		}
		for _, e := range slices.Backward(events) {
			if !visit(e) {
				return nil
			}
		}
		end = min(first, end-window)
	}
	return nil
}
