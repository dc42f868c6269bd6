package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/duty"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// A repair reads another replica as Kafka's debugging consumer, which any replica answers below its
// high watermark, Apache's too. A broker of ottla verifies the batches that it sends that reader,
// skips no range for it, and adds its compaction marks.
const (
	debugConsumerID = -2
	fetchVersion    = 13 // the first with topic ids
	// FetchBytes is how much is asked for at once.
	FetchBytes = 4 << 20
	// fetchWait lets a source get records from the object store.
	fetchWait = 500 * time.Millisecond
)

// sources are the places that may have an intact copy of a replica's records.
type sources struct {
	*View
	replica Replica
	call    Caller
}

// A supply is what one source has from some offset on.
type supply struct {
	batches []byte // intact and in order; none if compaction has removed all
	next    int64  // the offset up to which the source has shown what it has
	marks   storage.CompactionMarks
}

// A lacksError says that one source lacks the records before offset next.
type lacksError struct{ next int64 }

func (e *lacksError) Error() string {
	return fmt.Sprintf("it lacks the records before offset %d too", e.next)
}

// findCopy looks for an intact copy of any record of a span.
func (s *sources) findCopy(ctx context.Context, span integrity.Span) (state.Evidence, error) {
	for span.From < span.To {
		_, err := s.first(ctx, span, 1, func(supply) error { return nil })
		none, isAbsent := errors.AsType[*storage.NoCopyError](err)
		switch {
		case err == nil:
			return state.Exists, nil
		case !isAbsent:
			return state.Inconclusive, err
		}
		span.From = none.Next
	}
	return state.Absent, nil
}

// fetchAdmitted is a [storage.RepairSource].
func (s *sources) fetchAdmitted(ctx context.Context, span integrity.Span) ([]byte, error) {
	return s.first(ctx, span, FetchBytes, func(got supply) error { return s.Log.Compaction().AdmitRepair(span.From, got.marks, got.batches) })
}

// first returns the first batches of a span, from the first source whose supply admit accepts. The
// error is a *storage.NoCopyError if every source is known to lack the first record.
func (s *sources) first(ctx context.Context, span integrity.Span, maxBytes int32, admit func(supply) error) ([]byte, error) {
	var errs []error
	absentTo := span.To
	for i := range len(s.Peers) + 1 {
		name, read := "the object store", s.readStore
		if i < len(s.Peers) {
			name = fmt.Sprint("broker ", s.Peers[i].Broker)
			read = func(ctx context.Context, span integrity.Span) (supply, error) {
				return s.readPeer(ctx, s.Peers[i], span, maxBytes)
			}
		}
		got, err := read(ctx, span)
		if err == nil {
			if err = admit(got); err == nil {
				return got.batches, nil
			}
		}
		if lacks, ok := errors.AsType[*lacksError](err); ok {
			absentTo = min(absentTo, lacks.next)
		} else {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	if len(errs) == 0 {
		return nil, &storage.NoCopyError{Next: absentTo}
	}
	return nil, errors.Join(errs...)
}

// verifyRest reads all committed records from an offset on from an in-sync replica, which verifies
// them. Records that this log lacks too may be missing.
func (s *sources) verifyRest(ctx context.Context, from int64) (state.Evidence, error) {
	errs := []error{errors.New("the log has to be copied again, and no in-sync replica has shown that it has all later records")}
	for _, p := range s.Peers {
		if !p.InSync {
			continue
		}
		err := s.readAll(ctx, p, integrity.Span{From: from, To: s.HighWatermark})
		if err == nil {
			return state.Exists, nil
		}
		errs = append(errs, fmt.Errorf("broker %d: %w", p.Broker, err))
	}
	return state.Inconclusive, errors.Join(errs...)
}

func (s *sources) readAll(ctx context.Context, p Peer, span integrity.Span) error {
	for span.From = max(span.From, s.Log.StartOffset()); span.From < span.To; span.From = max(span.From, s.Log.StartOffset()) {
		got, err := s.fetch(ctx, p.Broker, span, FetchBytes)
		if lacks, ok := errors.AsType[*lacksError](err); ok && s.lacksToo(integrity.Span{From: span.From, To: lacks.next}) {
			got.next = lacks.next
		} else if err != nil {
			return err
		}
		duty.Advance(ctx)
		span.From = got.next
	}
	return nil
}

func (s *sources) lacksToo(span integrity.Span) bool {
	return slices.ContainsFunc(s.Log.Integrity().Ranges, func(r integrity.Range) bool { return r.Contains(span) })
}

// readPeer returns the first batches that another replica has of a span.
func (s *sources) readPeer(ctx context.Context, p Peer, span integrity.Span, maxBytes int32) (supply, error) {
	switch {
	case p.End == state.Unknown:
	case p.End <= span.From: // it fetches from this leader, and has not come that far
		return supply{}, &lacksError{span.To}
	case p.Start > span.From: // its retention has passed the records while this replica was away
		return supply{}, &lacksError{min(p.Start, span.To)}
	}
	got, err := s.fetch(ctx, p.Broker, span, maxBytes)
	if err == nil && !p.InSync && !s.isOwnHistory(got.batches) {
		err = errors.New("it is not in sync, and has other leader epochs at these offsets")
	}
	return got, err
}

// isOwnHistory reports whether batches have the leader epochs that this log has at their offsets.
// After an unclean election, a replica that is not in sync may count other records as committed.
func (s *sources) isOwnHistory(batches []byte) bool {
	for len(batches) > 0 {
		h, err := record.ParseHeader(batches)
		if err != nil || h.LeaderEpoch != s.Log.Epochs().At(h.BaseOffset) {
			return false
		}
		batches = batches[h.Size():]
	}
	return true
}

// readStore returns the first batches that the object store has of a span.
func (s *sources) readStore(ctx context.Context, span integrity.Span) (supply, error) {
	switch s.replica.InStore(s.View, integrity.Span{From: span.From, To: span.From + 1}) {
	case state.Absent:
		return supply{}, &lacksError{span.To}
	case state.Inconclusive:
		return supply{}, errors.New("the list of its segments is not loaded")
	}
	b, err := s.replica.ReadStore(ctx, s.View, span)
	if err != nil {
		return supply{}, err
	}
	return s.take(b, span, protocol.FetchCompaction{})
}

// fetch returns the first batches of a span that a broker serves.
func (s *sources) fetch(ctx context.Context, broker int32, span integrity.Span, maxBytes int32) (supply, error) {
	got, err := call(ctx, s.call, broker, topicpartition.ByID{TopicID: s.TopicID, Partition: s.Partition}, span.From, maxBytes, fetchWait)
	if err != nil {
		return supply{}, err
	}
	switch err := kerr.ErrorForCode(got.ErrorCode); {
	case errors.Is(err, kerr.CorruptMessage):
		next := protocol.CorruptToOf(got)
		if next <= span.From { // the source does not say how much it lacks
			next = span.To
		}
		return supply{}, &lacksError{min(next, span.To)}
	case errors.Is(err, kerr.OffsetOutOfRange) && got.LogStartOffset > span.From && s.Leads:
		// A follower takes over its leader's log start offset, but a leader keeps its own.
		return supply{}, &lacksError{min(got.LogStartOffset, span.To)}
	case err != nil:
		return supply{}, err
	}
	return s.take(got.RecordBatches, span, protocol.CompactionOf(got))
}

// take returns the batches of a span among those that a source has sent from its first offset on.
func (s *sources) take(sent []byte, span integrity.Span, reported protocol.FetchCompaction) (supply, error) {
	compactedTo := reported.Compacted  // a mark outlasts a change of cleanup.policy
	if s.Log.Config().CleanupCompact { // other brokers have no marks
		compactedTo = math.MaxInt64
	}
	batches, next, err := takeBatches(sent, span, compactedTo)
	if next == span.From {
		return supply{}, cmp.Or(err, fmt.Errorf("it has nothing at offset %d yet", next))
	}
	return supply{batches, next, sourceMarks(reported, batches, span.From, next)}, nil
}

// takeBatches returns the whole batches of b that begin in a span, and the offset up to which all
// is known. It stops at a corrupt batch. Only compaction leaves gaps, so it also stops at one
// beyond compactedTo, with a *lacksError.
func takeBatches(b []byte, span integrity.Span, compactedTo int64) (batches []byte, next int64, err error) {
	for next = span.From; next < span.To && len(b) >= record.HeaderSize; {
		h, err := record.ParseHeader(b)
		if err != nil || h.Size() > len(b) {
			return batches, next, err
		}
		batch := b[:h.Size()]
		switch b = b[h.Size():]; {
		case h.NextOffset() <= next:
			continue
		case h.BaseOffset > next && min(h.BaseOffset, span.To) > compactedTo:
			return batches, next, &lacksError{min(h.BaseOffset, span.To)}
		case h.BaseOffset >= span.To:
			return batches, span.To, nil
		}
		if err := record.CheckCRC(batch); err != nil {
			return batches, next, err
		}
		batches, next = append(batches, batch...), h.NextOffset()
	}
	return batches, next, nil
}

// sourceMarks returns how far the source that sent batches for the offsets [from, next) has
// compacted them. Apache Kafka and the object store do not report that. If one of
// the offsets has no record there, it may have been a tombstone.
func sourceMarks(reported protocol.FetchCompaction, batches []byte, from, next int64) storage.CompactionMarks {
	if reported.Present {
		return storage.CompactionMarks{Compacted: reported.Compacted, Purged: reported.Purged}
	}
	if end, found := record.FindGap(batches, from); found || end < next {
		return storage.CompactionMarks{Compacted: next, Purged: next}
	}
	return storage.CompactionMarks{}
}

// RequestVerification has a leader verify maxBytes of its log from an offset on, after it has sent
// them with a wrong CRC. If they are corrupt on its disk, it begins their repair.
func (s *Service) RequestVerification(ctx context.Context, leader int32, partition topicpartition.ByID, offset int64, maxBytes int32) error {
	_, err := call(ctx, s.o.Call, leader, partition, offset, maxBytes, 0)
	return err
}

// call sends a broker the fetch of a debugging consumer, and returns the partition's response.
func call(ctx context.Context, send Caller, broker int32, of topicpartition.ByID, offset int64, maxBytes int32, wait time.Duration) (*kmsg.FetchResponseTopicPartition, error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.SessionEpoch = fetchVersion, debugConsumerID, -1
	req.MaxBytes, req.MinBytes, req.MaxWaitMillis = maxBytes, 1, int32(wait.Milliseconds())
	topic, partition := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.CurrentLeaderEpoch, partition.PartitionMaxBytes = of.Partition, offset, -1, maxBytes
	topic.TopicID, topic.Partitions = of.TopicID, append(topic.Partitions, partition)
	req.Topics = append(req.Topics, topic)
	answer, err := send(ctx, broker, "repair", req)
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the response does not have exactly one partition")
	}
	return &resp.Topics[0].Partitions[0], nil
}
