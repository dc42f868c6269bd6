package balancer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/controller/balancer/planner"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// look does what is due: it notes which moves have ended, and begins others if there is nothing
// against it.
func (b *Balancer) look(ctx context.Context, now time.Time) {
	img := b.o.Image()
	b.mu.Lock()
	b.endMoves(img, now)
	b.mu.noteAway(img, now)
	b.mu.Unlock()
	s := b.snapshot()
	b.forgetDeleted(img, s)
	unknown := s.unknown(img, now, b.o.DeadAfter())
	b.giveUp(ctx, img, s, now)
	if unknown == "" {
		b.scale(ctx, img, s, now)
	}
	v := s.obstacle(img)
	var c cluster
	switch {
	case v.state == moving:
	case !b.o.Enabled():
		v = disabled
	case unknown != "":
		v = verdict{waiting, unknown}
	default:
		c = s.cluster(img, now, b.o.DeadAfter())
	}
	moves := c.plan()
	if v.state == "" {
		v = b.awaitReadiness(moves)
	}
	switch {
	case v.state != "": // the moves of others may never end, so lost replicas do not wait for them
		moves = slices.DeleteFunc(moves, func(m planner.Move) bool { return m.Why.Must != planner.IsGone })
	case b.lasts(img, moves, now):
		v = verdict{even, "each broker is within 10 % of its share of the load, or under light load has half its share of the partitions, or nothing that may move would help"}
	default:
		v, moves = verdict{waiting, fmt.Sprintf("the load is uneven; partitions move if it stays so for %s", lasting)}, nil
	}
	if len(moves) > 0 {
		v = b.begin(ctx, img, &c, moves, now)
	}
	b.mu.Lock()
	b.mu.verdict = v
	b.mu.Unlock()
}

// NoteReadiness takes in what a broker's heartbeat says. Any goroutine may call it.
func (b *Balancer) NoteReadiness(broker int32, r protocol.Readiness) {
	if r == protocol.Ready {
		b.unready.Delete(broker)
	} else {
		b.unready.Store(broker, r)
	}
}

// awaitReadiness returns why a plan has to wait, if it moves a partition to a broker that is not
// ready to lead it.
func (b *Balancer) awaitReadiness(moves []planner.Move) verdict {
	for _, m := range moves {
		if r, ok := b.unready.Load(m.To); ok {
			return verdict{waiting, fmt.Sprintf("broker %d %s", m.To, r)}
		}
	}
	return verdict{}
}

// forgetDeleted drops the loads of the partitions that a snapshot has and the image lacks.
func (b *Balancer) forgetDeleted(img *metadata.Image, s *state) {
	for p := range s.loads {
		if img.Partition(p.TopicID, p.Partition) == nil {
			b.mu.Lock()
			delete(b.mu.loads, p)
			b.mu.Unlock()
		}
	}
}

// gone reports whether a broker has been away for so long that others get its replicas, or has been
// removed.
func (s *state) gone(img *metadata.Image, broker int32, now time.Time, deadAfter time.Duration) bool {
	b, since := img.Broker(broker), s.away[broker]
	return b == nil || b.Fenced && !since.IsZero() && now.Sub(since) >= deadAfter
}

// noteAway notes since when brokers are fenced.
func (s *state) noteAway(img *metadata.Image, now time.Time) {
	for b := range img.Brokers() {
		if _, noted := s.away[b.ID]; !b.Fenced {
			delete(s.away, b.ID)
		} else if !noted {
			s.away[b.ID] = now
		}
	}
}

// obstacle returns why nothing may move now, if partitions are on their way. One without a leader
// does not count: nothing is copied, and nobody can cancel its move.
func (s *state) obstacle(img *metadata.Image) verdict {
	if len(s.moving) > 0 {
		return verdict{moving, fmt.Sprintf("%d partitions are being moved", len(s.moving))}
	}
	for t := range img.Topics() {
		for id, p := range t.Partitions() {
			if p.Reassigning() && p.Leader != metadata.NoLeader {
				return verdict{waiting, fmt.Sprintf("an administrator is reassigning %s-%d (ottla partition move %[1]s:%[2]d --cancel ends that)", t.Name, id)}
			}
		}
	}
	return verdict{}
}

// unknown returns why the load of the cluster is not known, as a sentence; it is empty if it is.
func (s *state) unknown(img *metadata.Image, now time.Time, deadAfter time.Duration) string {
	for b := range img.Brokers() {
		r, since := s.reports[b.ID], s.away[b.ID]
		switch {
		case s.gone(img, b.ID, now, deadAfter), img.BeingEmptied(b.ID) && b.Fenced:
		case b.Fenced:
			return fmt.Sprintf("broker %d is down; in %s its replicas move to other brokers", b.ID, (deadAfter - now.Sub(since)).Round(time.Second))
		case b.InControlledShutdown:
			return fmt.Sprintf("broker %d is shutting down", b.ID)
		case r == nil || now.Sub(r.at) > stale:
			return fmt.Sprintf("broker %d has not reported its load; those of Apache Kafka never do", b.ID)
		case r.at.Before(s.settled):
			return "the brokers are measuring the load after the last moves"
		}
	}
	return ""
}

// A cluster is what a plan is made from.
type cluster struct {
	brokers    []planner.Broker
	partitions []planner.Partition
}

var bounds = planner.Options{Begin: 0.1, Band: 0.05, FullDisk: 0.85, Moves: batch}

func (c *cluster) plan() []planner.Move { return planner.Plan(c.brokers, c.partitions, bounds) }

// cluster puts together what the metadata and the reports say.
func (s *state) cluster(img *metadata.Image, now time.Time, deadAfter time.Duration) cluster {
	c := cluster{brokers: s.brokers(img, now, deadAfter)}
	known := map[int32]bool{}
	for i := range c.brokers {
		known[c.brokers[i].ID] = true
	}
	for t := range img.Topics() {
		for id, p := range t.Partitions() {
			for _, b := range p.Replicas {
				if !known[b] { // an administrator has removed it
					known[b] = true
					c.brokers = append(c.brokers, planner.Broker{ID: b, Rack: fmt.Sprint("broker ", b), Gone: true})
				}
			}
			x := planner.Partition{Topic: t.Name, ID: id, Replicas: p.Replicas, Leader: p.Leader, Moving: p.Reassigning()}
			key := topicpartition.ByID{TopicID: t.ID, Partition: id}
			l := s.loads[key]
			x.In, x.Out, x.Size = l.in, l.out, l.size
			_, x.Rests = s.rests[key]
			x.Rests = x.Rests || p.Leader < 0 || len(p.ISR) < len(p.Replicas)
			c.partitions = append(c.partitions, x)
		}
	}
	return c
}

// brokers puts together what is known of the brokers.
func (s *state) brokers(img *metadata.Image, now time.Time, deadAfter time.Duration) (all []planner.Broker) {
	for b := range img.Brokers() {
		x := planner.Broker{
			ID: b.ID, Rack: rack(b), Closed: b.Cordoned() || b.Fenced, Leaves: img.BeingEmptied(b.ID),
			Gone: s.gone(img, b.ID, now, deadAfter), Stalled: now.Sub(s.stalled[b.ID]) < resting, Filling: s.filling[b.ID],
		}
		if r := s.reports[b.ID]; r != nil && !b.Fenced {
			x.CPU, x.Cores, x.DiskUsed, x.DiskSize = r.cpu, r.cores, r.diskUsed, r.diskSize
		}
		all = append(all, x)
	}
	return all
}

// lasting is how long the load must be uneven before partitions move.
const lasting = 5 * time.Minute

// lasts reports whether it is time for a plan. Otherwise each peak of a minute would move
// partitions. What must move does not wait, nor does a broker that has nothing yet. Under light
// load that holds only if it has just joined: an administrator may be about to cordon it.
func (b *Balancer) lasts(img *metadata.Image, moves []planner.Move, now time.Time) bool {
	toNew := len(moves) > 0 && !has(img, moves[0].To)
	byCount := len(moves) > 0 && moves[0].Why.ByCount()
	b.mu.Lock()
	defer b.mu.Unlock()
	switch s := &b.mu.state; {
	case len(moves) == 0:
		s.uneven = time.Time{}
		if len(s.rests) == 0 { // else more may move when the rests end
			clear(s.filling)
		}
	case moves[0].Why.Must != planner.Uneven && !byCount:
	case byCount && s.filling[moves[0].To], !byCount && toNew:
		s.uneven = now.Add(-lasting)
	case s.uneven.IsZero():
		s.uneven = now
		return false
	default:
		return now.Sub(s.uneven) >= lasting
	}
	return true
}

// rack returns the name of a broker's rack. A broker without one is a rack of its own.
func rack(b *metadata.Broker) string {
	if b.Rack == nil {
		return fmt.Sprint("broker ", b.ID)
	}
	return "rack " + *b.Rack
}
