package replica

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

// A session is the follower's side of a fetch session (KIP-227). Its first fetch names all
// partitions. After that the leader is told only what changed, and answers only with news. So a
// quiet partition costs nothing.
type session struct {
	id, epoch   int32 // epoch 0 begins a session
	brokerEpoch int64 // that the leader was told
	partitions  map[topicpartition.ByID]*following
	touched     []*following          // whose leader may have to be told something new
	forgotten   []topicpartition.ByID // which the leader's side still has, and should not
	resting     map[*following]struct{}
	members     int
}

// A following is a replica that a fetcher follows for, in one leader epoch.
type following struct {
	p       *Partition
	epoch   int32
	member  bool // the leader's side of the session has it
	touched bool
	told    fetchFrom // what the leader was told last
	// verified says that the log is known to be a prefix of the leader's, see Partition.admit.
	verified bool
	// After an error nothing is fetched before until. The pause doubles with each error in a row.
	until   time.Time
	backoff sleep.Backoff
	// heldAt is the leader's high watermark when a throttle last held the replica back.
	heldAt int64
}

// fetchFrom is what a follower's fetch says of a partition.
type fetchFrom struct {
	offset, logStart int64
	synced           int64 // below it everything is on the disk
	lastEpoch        int32 // leader epoch of the log's end; -1 if it never had a record
}

// firstPause is the shortest pause after an error: a new leader may not know yet that it leads.
const firstPause = 10 * time.Millisecond

func newSession() session {
	return session{partitions: map[topicpartition.ByID]*following{}, resting: map[*following]struct{}{}}
}

func (g *following) key() topicpartition.ByID {
	return topicpartition.ByID{TopicID: g.p.topicID, Partition: g.p.id}
}

// idle reports whether there is nothing to fetch.
func (s *session) idle() bool { return s.members == 0 && len(s.touched) == 0 }

// reset begins a new session with the next fetch.
func (s *session) reset() {
	s.epoch, s.members, s.forgotten = 0, 0, s.forgotten[:0]
	for _, g := range s.partitions {
		g.member = false
		if _, rests := s.resting[g]; !rests {
			s.touch(g)
		}
	}
}

// add follows for a replica in a leader epoch, and no longer in another.
func (s *session) add(p *Partition, epoch int32) {
	g := &following{p: p, epoch: epoch}
	s.remove(g.key())
	s.partitions[g.key()] = g
	s.touch(g)
}

// remove follows for a replica no more.
func (s *session) remove(key topicpartition.ByID) {
	if g := s.partitions[key]; g != nil {
		s.leave(g)
		delete(s.partitions, key)
		delete(s.resting, g)
	}
}

// leave has the leader's side forget a partition.
func (s *session) leave(g *following) {
	if g.member {
		g.member = false
		s.members--
		s.forgotten = append(s.forgotten, g.key())
	}
}

// touch has the next fetch tell what is new of a partition.
func (s *session) touch(g *following) {
	if !g.touched {
		g.touched = true
		s.touched = append(s.touched, g)
	}
}

// rest leaves a partition out for a while, at most for longest.
func (s *session) rest(g *following, now time.Time, longest time.Duration) {
	s.leave(g)
	g.backoff.Min, g.backoff.Max = firstPause, longest
	g.until = now.Add(g.backoff.Next())
	s.resting[g] = struct{}{}
}

// hold leaves a partition out until then, and for as long after as its throttle wants. hw is the
// leader's high watermark.
func (s *session) hold(g *following, until time.Time, hw int64) {
	s.leave(g)
	g.backoff.Reset()
	g.until, g.heldAt = until, hw
	s.resting[g] = struct{}{}
}

// wake brings those back whose pause is over, and returns when the next one's is.
func (s *session) wake(now time.Time) (next time.Time) {
	next = now.Add(time.Hour)
	for g := range s.resting {
		if g.heldAt > 0 && !g.until.After(now) {
			if t := g.p.throttleAt(g.heldAt); t != nil {
				g.until = now.Add(holdFor(t, now))
			}
		}
		if g.until.After(now) {
			if g.until.Before(next) {
				next = g.until
			}
			continue
		}
		g.heldAt = 0
		delete(s.resting, g)
		s.touch(g)
	}
	return next
}

// fill writes the session, and what is new of its partitions, into a fetch.
func (s *session) fill(req *kmsg.FetchRequest, maxBytes int32) {
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	topics := map[uuid.UUID]int{} // indexes in req.Topics
	for _, g := range s.touched {
		g.touched = false
		_, rests := s.resting[g]
		from, ok := g.p.fetchFrom(g.epoch)
		if rests || !ok || s.partitions[g.key()] != g || g.member && g.told == from {
			continue
		}
		if !g.member {
			g.member = true
			s.members++
		}
		g.told = from
		i, ok := topics[g.p.topicID]
		if !ok {
			i = len(req.Topics)
			topics[g.p.topicID] = i
			topic := kmsg.NewFetchRequestTopic()
			topic.Topic, topic.TopicID = g.p.topic, g.p.topicID
			req.Topics = append(req.Topics, topic)
		}
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.CurrentLeaderEpoch, rp.PartitionMaxBytes = g.p.id, g.epoch, maxBytes
		rp.FetchOffset, rp.LogStartOffset, rp.LastFetchedEpoch = from.offset, from.logStart, from.lastEpoch
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
	}
	s.touched = s.touched[:0]
	s.fillSynced(req)
	s.fillForgotten(req)
}

// fillSynced tells how far the partitions that a fetch names are on the disk here.
func (s *session) fillSynced(req *kmsg.FetchRequest) {
	var synced []int64
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			synced = append(synced, s.partitions[topicpartition.ByID{TopicID: t.TopicID, Partition: t.Partitions[j].Partition}].told.synced)
		}
	}
	protocol.SetSynced(req, synced)
}

func (s *session) fillForgotten(req *kmsg.FetchRequest) {
	topics := map[uuid.UUID]int{}
	for _, key := range s.forgotten {
		if g := s.partitions[key]; g != nil && g.member {
			continue // it left and came back: the leader would forget it for good
		}
		i, ok := topics[key.TopicID]
		if !ok {
			i = len(req.ForgottenTopics)
			topics[key.TopicID] = i
			topic := kmsg.NewFetchRequestForgottenTopic()
			topic.TopicID = key.TopicID
			req.ForgottenTopics = append(req.ForgottenTopics, topic)
		}
		req.ForgottenTopics[i].Partitions = append(req.ForgottenTopics[i].Partitions, key.Partition)
	}
	s.forgotten = s.forgotten[:0]
}

// answered takes in the session id of an answer; 0 says that the leader keeps no session.
func (s *session) answered(id int32) {
	s.id = id
	switch {
	case id == 0:
		s.reset()
	case s.epoch == math.MaxInt32:
		s.epoch = 1
	default:
		s.epoch++
	}
}
