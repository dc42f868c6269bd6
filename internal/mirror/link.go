package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// A link is one broker's part of one mirror. Its goroutine brings the partitions that the broker
// leads in line with the metadata. It never waits for the source.
type link struct {
	service *Service
	o       *Options
	name    string
	logger  *slog.Logger
	ctx     context.Context
	cancel  context.CancelFunc

	image atomic.Pointer[metadata.Image]
	news  chan struct{} // of one slot
	bytes atomic.Int64  // of the batches that were copied
	// nextLane receives when another lane may be added; nil if none waits. Only run uses it.
	nextLane <-chan time.Time

	mu struct {
		sync.Mutex
		partitions  map[topicpartition.ByID]*partition // those led here; the map never changes
		connection  *connection
		reconnected chan struct{} // closed when connection is replaced
	}
}

// While a partition waits for its replica or its followers, the link looks again after these
// times.
const minPoll, maxPoll = 5 * time.Millisecond, 500 * time.Millisecond

// maxSteps bounds the steps in one report, and so the records of one turn of the controller.
const maxSteps = 2500

func newLink(s *Service, name string, img *metadata.Image) *link {
	l := &link{service: s, o: &s.o, name: name, logger: s.o.Logger.With("mirror", name), news: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(s.ctx)
	l.image.Store(img)
	l.mu.reconnected = make(chan struct{})
	return l
}

// wake has the link look at its partitions again.
func (l *link) wake() { sleep.Wake(l.news) }

func (l *link) run() {
	poll := sleep.Backoff{Min: minPoll, Max: maxPoll}
	for {
		var again <-chan time.Time
		if l.reconcile(l.image.Load()) {
			again = time.After(poll.Next())
		}
		select {
		case <-l.news:
			poll.Reset()
		case <-again:
		case <-l.nextLane:
			l.nextLane = nil
		case <-l.ctx.Done():
			return
		}
	}
}

// reconcile moves each partition on as far as it can go, and reports whether one has to be polled.
func (l *link) reconcile(img *metadata.Image) (poll bool) {
	c := l.connect(img.Mirror(l.name))
	partitions, total := l.updatePartitions(img)
	c.shareThrottle(len(partitions), total)
	if c.lanes.resize(partitions) && l.nextLane == nil {
		l.nextLane = time.After(dialInterval)
	}
	var steps []protocol.MirrorStep
	for _, p := range partitions {
		step, waits := l.advance(c, p)
		if poll = poll || waits; step != nil && p.steppedIn != step.LeaderEpoch {
			steps = append(steps, *step)
		}
	}
	c.lanes.closeUnused()
	for chunk := range slices.Chunk(steps, maxSteps) {
		err := l.report(l.ctx, &protocol.ReportMirrorRequest{Steps: chunk})
		if c.failures.note("the controller does not move partitions to their next phase", err); err != nil {
			return true
		}
		for _, s := range chunk {
			partitions[topicpartition.ByID{TopicID: s.TopicID, Partition: s.Partition}].steppedIn = s.LeaderEpoch
		}
	}
	if len(steps) == 0 {
		c.failures.note("the controller does not move partitions to their next phase", nil)
	}
	return poll
}

// connect returns the connection for a mirror's version. It replaces that of another version.
func (l *link) connect(m *metadata.Mirror) *connection {
	old, _ := l.current()
	if old != nil && old.mirror.Version == m.Version {
		return old
	}
	if old != nil {
		old.cancel()
		l.logger.Info("the mirror has changed", "state", string(m.State))
	}
	c := newConnection(l, m)
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.mu.reconnected)
	l.mu.connection, l.mu.reconnected = c, make(chan struct{})
	return c
}

// current returns the connection, nil at first, and a channel that is closed when it is replaced.
func (l *link) current() (*connection, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.connection, l.mu.reconnected
}

// awaitConnection returns the connection, once it is for a version of the mirror or a later one.
func (l *link) awaitConnection(ctx context.Context, version int64) (*connection, error) {
	for {
		c, replaced := l.current()
		if c != nil && c.mirror.Version >= version {
			return c, nil
		}
		select {
		case <-replaced:
		case <-l.ctx.Done():
			return nil, l.ctx.Err()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// partitions returns the partitions that this broker leads. The caller must not change the map.
func (l *link) partitions() map[topicpartition.ByID]*partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.partitions
}

// updatePartitions makes the link's partitions those that this broker leads in an image. It
// returns them, and how many the mirror has on all brokers.
func (l *link) updatePartitions(img *metadata.Image) (led map[topicpartition.ByID]*partition, total int) {
	old := l.partitions()
	led = make(map[topicpartition.ByID]*partition, len(old))
	for t := range img.MirroredTopics(l.name) {
		total += t.PartitionCount()
		for id, state := range t.Partitions() {
			if state.Leader != l.o.View.NodeID || state.Mirrored == nil {
				continue
			}
			key := topicpartition.ByID{TopicID: t.ID, Partition: id}
			p := old[key]
			if p == nil {
				p = newPartition(t.Name, key, l.logger)
			}
			p.follow(state)
			led[key] = p
		}
	}
	for p := range maps.Values(old) {
		if led[p.key] == nil {
			p.stopCopying()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.partitions = led
	return led, total
}

// advance does what a partition's phase asks of its leader. It returns the step to ask the
// controller for, if any, and whether the partition has to be polled.
func (l *link) advance(c *connection, p *partition) (step *protocol.MirrorStep, poll bool) {
	state := p.state.Load()
	phase := state.Mirrored.Phase
	if phase != protocol.PhaseMirroring || c.mirror.State != protocol.Mirroring {
		p.stopCopying()
	}
	leader, err := p.leader(l.o.Replicas)
	if err != nil { // the replicas have newer metadata, which comes next
		return nil, false
	}
	step = &protocol.MirrorStep{TopicID: p.key.TopicID, Partition: p.key.Partition, LeaderEpoch: state.LeaderEpoch, SourceEpoch: -1}
	var due bool
	switch phase {
	case protocol.PhaseClaiming:
		step.End, err = leader.ClaimedEnd()
		due, poll = err == nil, err != nil
	case protocol.PhaseClaimed:
		due, poll = time.Since(p.phaseSince) >= claimTimeout, true
	case protocol.PhaseTruncating:
		step.SourceEpoch = c.sourceEpoch(p)
		err = awaitTruncation(leader)
		due, poll = err == nil, err != nil
	case protocol.PhaseMirroring:
		if c.mirror.State != protocol.Mirroring {
			return nil, false
		}
		step.SourceEpoch = c.sourceEpoch(p)
		err = c.copy(p, leader, step.SourceEpoch)
		step.Diverged = p.hasDiverged()
		due = step.SourceEpoch > state.LeaderEpoch-epochMargin || step.Diverged != state.Mirrored.Diverged
		if storesFlaws(l.image.Load()) {
			step.Flaws = p.flaws()
			due = due || step.Flaws != state.Mirrored.Flaws
		}
		poll = errors.Is(err, replica.ErrOpening)
	case protocol.PhaseStopping:
		var stop replica.MirrorStop
		stop, due, err = leader.Stop()
		step.End, step.Reset, step.LastEpoch, step.SourceEnd = stop.End, stop.Reset, stop.LastEpoch, p.sourceEnd()
		if due && storesFlaws(l.image.Load()) {
			step.Flaws = flawsFrom(p.flaws(), leader.LogStartOffset())
		}
		poll = !due
	}
	if err != nil {
		p.fail(err)
	}
	if !due {
		return nil, poll
	}
	return step, poll
}

// epochMargin is how near the source's leader epoch may come to a partition's own before that is
// raised. Source: KIP-1279.
const epochMargin = 3

// awaitTruncation returns nil once all replicas have truncated their logs.
func awaitTruncation(leader replica.MirrorLeader) error {
	waiting, err := leader.Truncated()
	switch {
	case errors.Is(err, replica.ErrCutIsTiered):
		return fmt.Errorf("%w; delete the topic here to have it copied again", err)
	case len(waiting) > 0:
		return fmt.Errorf("brokers %v have not truncated their replicas; start them, or reassign the partition", waiting)
	}
	return err
}

// A refusal is the controller's sentence about one part of a report. It has taken the others.
type refusal string

func (r refusal) Error() string { return string(r) }

// report sends a report to the controller. What that refuses is an error.
func (l *link) report(ctx context.Context, req *protocol.ReportMirrorRequest) error {
	self := l.image.Load().Broker(l.o.View.NodeID)
	if self == nil {
		return errors.New("this broker is not registered")
	}
	req.BrokerID, req.BrokerEpoch, req.Mirror = self.ID, self.Epoch, l.name
	answer, err := l.o.Controller(ctx, req)
	if err != nil {
		return err
	}
	resp := answer.(*protocol.ReportMirrorResponse)
	var errs errorList
	errs.add(kerr.ErrorForCode(resp.ErrorCode))
	for _, text := range resp.Refusals {
		errs.add(refusal(text))
	}
	return errs.err()
}
