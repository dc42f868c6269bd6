// Package repair carries out the remedy of missing and corrupt records, which [state.ChooseRemedy]
// picks. It gathers the evidence from the other replicas and the object store, and has the log
// rewrite its segments. Read [Service.Wake], then job.treat.
//
// A replica with ranges has one goroutine here, until all are repaired or given up. An intact
// replica costs nothing.
package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

const (
	// minPause is the least time between two passes over a log's ranges. While a pass leaves some,
	// the pause doubles up to maxPause. A wake ends it, and the doubling starts over.
	minPause, maxPause = time.Second, time.Minute
)

// A Replica is one whose log is repaired. Its methods do not block, except ReadStore.
type Replica interface {
	// View describes the replica now. ok is false if it does not serve; it calls [Service.Wake]
	// when it does again.
	View() (v View, ok bool)
	// InStore says whether the object store has all records of a span.
	InStore(v *View, span integrity.Span) state.Evidence
	// ReadStore returns the first batches that the object store has of a span.
	ReadStore(ctx context.Context, v *View, span integrity.Span) ([]byte, error)
	// Withdraw asks the controller to take the replica out of the ISR, for as long as the leader
	// epoch lasts.
	Withdraw(leaderEpoch int32)
	// EndLostTail is called on a leader whose log ends with records that are given up. It appends a
	// batch after them.
	EndLostTail(leaderEpoch int32) error
	// IntegrityChanged wakes the readers that a range or unresolved transactions have held up.
	IntegrityChanged()
}

// A View is a replica at one moment.
type View struct {
	Log           *storage.Log
	TopicID       uuid.UUID
	Partition     int32
	LeaderEpoch   int32
	HighWatermark int64
	Leads         bool
	Electable     bool   // the replica is in the ISR or the ELR
	CanWithdraw   bool   // see [state.Situation]
	Peers         []Peer // the other replicas: the leader first, then those in sync
}

// A Peer is another replica of the partition.
type Peer struct {
	Broker int32
	InSync bool // it leads, or is in the ISR
	// Member says that it is in the ISR or one of the ELRs, and so has all acknowledged records.
	Member bool
	// Start and End are its log's offsets as of its last fetch from this leader, or state.Unknown.
	Start, End int64
}

// situation returns what the view says about a range.
func (v *View) situation(r integrity.Range) state.Situation {
	known := v.Log.Integrity()
	isBlocked := func(p Peer) bool { return p.Member && p.End >= v.HighWatermark && p.End < r.To }
	return state.Situation{
		Range: r, Accepted: known.IsAccepted(r.Span),
		LogStart: v.Log.StartOffset(), HighWatermark: v.HighWatermark, FirstSegment: v.Log.FirstSegmentBase(),
		Electable: v.Electable, JustOpened: !known.Role.Begun, CanWithdraw: v.CanWithdraw,
		HasRival:     v.Leads && !known.Role.LastResort && slices.ContainsFunc(v.Peers, func(p Peer) bool { return p.Member }),
		RivalBlocked: slices.ContainsFunc(v.Peers, isBlocked),
	}
}

// CopyAgainFrom returns the offset at which a replica that begins to follow truncates its log, to
// fetch the rest again. It is the log end offset if no range calls for that.
func CopyAgainFrom(v *View) int64 {
	offset := v.Log.End().Offset
	for _, r := range v.Log.Integrity().Ranges {
		s := v.situation(r)
		if s.BeginsToFollow = true; state.ChooseRemedy(s) == state.CopyAgain {
			offset = min(offset, r.From)
		}
	}
	return offset
}

// A Caller sends a request to another broker, on a connection for a purpose.
type Caller = func(ctx context.Context, broker int32, purpose string, req kmsg.Request) (kmsg.Response, error)

// Options are what a [Service] needs of its broker.
type Options struct {
	Call Caller
	// Go runs a job in a goroutine, unless the broker is stopping. ctx ends when it stops.
	Go     func(job func(ctx context.Context))
	Logger *slog.Logger
}

// A Service repairs the replicas of a broker. Many goroutines use it.
type Service struct {
	o  Options
	mu struct {
		sync.Mutex
		jobs map[Replica]*job
	}
}

// NewService returns a service without jobs.
func NewService(o Options) *Service {
	s := &Service{o: o}
	s.mu.jobs = map[Replica]*job{}
	return s
}

// Wake has the remedies of a replica's ranges chosen again, and carried out. It does not block.
func (s *Service) Wake(r Replica) {
	s.mu.Lock()
	j, running := s.mu.jobs[r]
	if running {
		select {
		case j.news <- struct{}{}:
		default:
		}
	} else {
		j = &job{Service: s, replica: r, news: make(chan struct{}, 1)}
		s.mu.jobs[r] = j
	}
	s.mu.Unlock()
	if !running {
		s.o.Go(j.run)
	}
}

// Work describes the repair of a replica that has ranges to treat, without a subject.
func (s *Service) Work(r Replica) duty.Work {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.mu.jobs[r]; j != nil {
		return j.passes.Work(duty.Repair, "", 0)
	}
	return duty.Work{Duty: duty.Repair}
}

// A job repairs one replica.
type job struct {
	*Service
	replica Replica
	news    chan struct{} // of one slot; filled under Service.mu
	passes  duty.Task
}

// run returns when no range is left that has a remedy, or the replica does not serve.
func (j *job) run(ctx context.Context) {
	for pause := minPause; ctx.Err() == nil; pause = min(2*pause, maxPause) {
		err := j.pass(j.passes.Begin(ctx))
		j.passes.End(err)
		if err == nil {
			if j.end() {
				return
			}
			pause = minPause
		}
		if sleep.For(ctx, minPause) != nil {
			return
		}
		select {
		case <-j.news: // a remedy may take several passes, such as the removal of an accepted loss
			pause = minPause
		case <-time.After(pause - minPause):
		case <-ctx.Done():
		}
	}
}

// end takes the job out of the service, unless there is news.
func (j *job) end() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.news) > 0 {
		return false
	}
	delete(j.mu.jobs, j.replica)
	return true
}

// pass treats each range once, the first one first. The error says why some are left.
func (j *job) pass(ctx context.Context) (cause error) {
	v, ok := j.replica.View()
	if !ok {
		return nil
	}
	j.replica.IntegrityChanged()
	for _, listed := range v.Log.Integrity().All() {
		all := v.Log.Integrity().All() // the remedy of an earlier one may have changed or ended it
		i := slices.IndexFunc(all, func(r integrity.Range) bool { return r.Span == listed.Span })
		if i < 0 {
			continue
		}
		r := all[i]
		if err := j.treat(ctx, &v, r); err != nil && ctx.Err() == nil && !errors.Is(err, storage.ErrClosed) {
			j.logger(&v, r).Warn("corrupt records are not repaired yet", "error", err.Error())
			cause = cmp.Or(cause, err)
		}
		j.replica.IntegrityChanged()
	}
	if !slices.ContainsFunc(v.Log.Integrity().All(), func(r integrity.Range) bool { return state.ChooseRemedy(v.situation(r)) != state.NoRemedy }) {
		return nil
	}
	return cmp.Or(cause, errWaits)
}

var errWaits = errors.New("the repair waits for another replica, or for the controller")

func (j *job) logger(v *View, r integrity.Range) *slog.Logger {
	return j.o.Logger.With("topic", v.Log.Topic(), "partition", v.Partition, "from", r.From, "to", r.To)
}

// treat carries out the remedy of a range, after it has gathered the evidence that the choice
// needs. The error says why the range is left.
func (j *job) treat(ctx context.Context, v *View, r integrity.Range) (err error) {
	s, from := v.situation(r), &sources{View: v, replica: j.replica, call: j.o.Call}
	span := integrity.Span{From: max(r.From, s.LogStart), To: r.To}
	s.Store = j.replica.InStore(v, span)
	for {
		switch state.ChooseRemedy(s) {
		case state.FindCopy:
			s.Copy, err = from.findCopy(ctx, span)
		case state.VerifyRest:
			s.Rest, err = from.verifyRest(ctx, max(r.To, v.Log.LocalStart()))
		case state.RepairInPlace:
			leave := duty.Queue(ctx) // it copies a segment, whose reads and writes are watched themselves
			err = v.Log.RepairSegment(r, v.HighWatermark, func(first, to int64) ([]byte, error) {
				return from.fetchAdmitted(ctx, integrity.Span{From: first, To: to})
			})
			leave()
			if s.Copy != state.Exists || !errors.Is(err, storage.ErrCompactedApart) {
				return err
			}
			if s.Copy = state.Incompatible; !v.CanWithdraw {
				err = fmt.Errorf("%w; the replica has to copy the log again, which needs `ottla cluster upgrade` and no node of Apache Kafka", err)
			}
		case state.RelyOnStore:
			return v.Log.IntegrityKeeper().LeaveToStore(r.Span)
		case state.Replay:
			return v.Log.ReplayProducers()
		case state.Withdraw:
			j.withdraw(v, r)
			return nil
		case state.RecordLoss:
			return j.recordLoss(v, r)
		default:
			return err
		}
	}
}

func (j *job) withdraw(v *View, r integrity.Range) {
	if v.Log.IntegrityKeeper().SetRangeStatus(r.Span, integrity.Withdrawing, v.LeaderEpoch) {
		j.logger(v, r).Warn("a corrupt replica asks to leave the ISR, to fetch its log again from the corruption on", "leaderEpoch", v.LeaderEpoch)
	}
	j.replica.Withdraw(v.LeaderEpoch)
}

// recordLoss has readers skip a range. If the log ends with it, followers need a batch after it to
// reach that end and join the ISR. Without them no producer may append one.
func (j *job) recordLoss(v *View, r integrity.Range) error {
	if v.Leads && len(v.Peers) > 0 && r.To >= v.Log.End().Offset {
		if err := j.replica.EndLostTail(v.LeaderEpoch); err != nil {
			return err
		}
	}
	accepted := v.Log.Integrity().IsAccepted(r.Span)
	// A follower's copy of the gap will pass for the work of compaction, and so for a repair of
	// this range. The report of the loss has to outlast that, also if a reassignment adds the first
	// follower later.
	compacts := v.Log.Config().CleanupCompact || v.Log.Compaction().Marks().Compacted > r.From
	if v.Leads && compacts && !accepted {
		v.Log.IntegrityKeeper().ReportLoss(r.To - 1)
	}
	if v.Log.IntegrityKeeper().SetRangeStatus(r.Span, integrity.Lost, v.LeaderEpoch) && !accepted {
		j.logger(v, r).Error("no replica has an intact copy of corrupt records; readers skip them")
	}
	return v.Log.IntegrityKeeper().Save()
}
