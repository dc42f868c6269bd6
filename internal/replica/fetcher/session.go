package fetcher

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

// A session is the client's side of a fetch session (KIP-227). Its first fetch names all
// partitions. After that the broker is told only what changed, and answers only with news. So a
// quiet partition costs nothing.
type session struct {
	id, epoch   int32 // epoch 0 begins a session
	brokerEpoch int64 // of a follower, as the broker was told
	partitions  map[topicpartition.ByID]*partition
	topics      map[string]topic // by name, for responses without topic ids
	touched     []*partition     // whose position the broker may have to be told
	forgotten   []*partition     // which the broker's side still has, and should not
	resting     map[*partition]struct{}
	members     int
}

// A topic counts the session's partitions of one name. id is that of the last one added.
type topic struct {
	id         uuid.UUID
	partitions int
}

// A partition is one that the fetcher has, with its sink.
type partition struct {
	key     topicpartition.ByID
	topic   string
	sink    Sink
	member  bool // the broker's side of the session has it
	touched bool
	told    Position // what the broker was told last
	// implied: told is what the broker will assume, unless the next fetch names or forgets the
	// partition.
	implied bool
	// dropped: its sink could not use the last response, although that had no error.
	dropped bool
	// A partition that rests is not fetched before until, nor while hold says so.
	until   time.Time
	hold    func(now time.Time) time.Duration
	backoff sleep.Backoff
}

// imply advances the partition as the broker will, if the next fetch acknowledges it.
func (p *partition) imply(sp *protocol.SteadyPartition) {
	p.told.Offset, p.told.Synced, p.implied = sp.NextOffset, sp.SyncedOffset(p.told.Synced), true
}

func newSession() session {
	return session{partitions: map[topicpartition.ByID]*partition{}, topics: map[string]topic{}, resting: map[*partition]struct{}{}}
}

// idle reports whether there is nothing to fetch.
func (s *session) idle() bool { return s.members == 0 && len(s.touched) == 0 }

// topicID returns the id of a topic in a response. Before version 13 that has the name instead.
func (s *session) topicID(t *kmsg.FetchResponseTopic) uuid.UUID {
	if t.TopicID != uuid.Zero {
		return t.TopicID
	}
	return s.topics[t.Topic].id
}

// reset begins a new session with the next fetch.
func (s *session) reset() {
	s.epoch, s.members, s.forgotten = 0, 0, nil
	for _, p := range s.partitions {
		p.member, p.implied = false, false
		if _, rests := s.resting[p]; !rests {
			s.touch(p)
		}
	}
}

// add fetches a partition for a sink, and no longer for another.
func (s *session) add(key topicpartition.ByID, name string, sink Sink) {
	if old := s.partitions[key]; old != nil {
		s.remove(old)
	}
	p := &partition{key: key, topic: name, sink: sink}
	s.partitions[key] = p
	s.topics[name] = topic{key.TopicID, s.topics[name].partitions + 1}
	s.touch(p)
}

// remove fetches a partition no more.
func (s *session) remove(p *partition) {
	s.leave(p)
	delete(s.partitions, p.key)
	delete(s.resting, p)
	if t := s.topics[p.topic]; t.partitions > 1 {
		s.topics[p.topic] = topic{t.id, t.partitions - 1}
	} else {
		delete(s.topics, p.topic)
	}
}

// leave has the broker's side forget a partition.
func (s *session) leave(p *partition) {
	if p.member {
		p.member, p.implied = false, false
		s.members--
		s.forgotten = append(s.forgotten, p)
	}
}

// touch has the next fetch tell what is new of a partition.
func (s *session) touch(p *partition) {
	if !p.touched {
		p.touched = true
		s.touched = append(s.touched, p)
	}
}

// schedule decides when a partition is fetched again.
func (s *session) schedule(p *partition, next Next, maxBackoff time.Duration) {
	switch {
	case next.Stop:
		s.remove(p)
	case next.Retry:
		p.backoff.Min, p.backoff.Max = FirstBackoff, maxBackoff
		s.rest(p, p.backoff.Next(), nil)
	case next.Hold != nil:
		p.backoff.Reset()
		s.rest(p, next.Hold(time.Now()), next.Hold)
	default:
		p.backoff.Reset()
		s.touch(p)
	}
}

func (s *session) rest(p *partition, d time.Duration, hold func(time.Time) time.Duration) {
	s.leave(p)
	p.until, p.hold = time.Now().Add(d), hold
	s.resting[p] = struct{}{}
}

// wake brings those back whose pause is over, and returns when the next one's is.
func (s *session) wake(now time.Time) (next time.Time) {
	if next = now.Add(time.Hour); len(s.resting) == 0 {
		return next
	}
	for p := range s.resting {
		if p.hold != nil && !p.until.After(now) {
			p.until = now.Add(p.hold(now))
		}
		if p.until.After(now) {
			if p.until.Before(next) {
				next = p.until
			}
			continue
		}
		delete(s.resting, p)
		// The broker repeats its news only for a partition that it has forgotten in between.
		if p.dropped && slices.Contains(s.forgotten, p) {
			s.reset()
		}
		s.touch(p)
	}
	return next
}

// fill writes the session, and what is new of its partitions, into a fetch. It returns how many
// steady partitions the fetch acknowledges: those whose sinks are where the broker will assume.
func (s *session) fill(req *kmsg.FetchRequest, maxBytes int32) (acknowledged int) {
	if req.ReplicaState.Epoch != s.brokerEpoch {
		s.brokerEpoch = req.ReplicaState.Epoch
		s.reset() // the leader must hear it for each partition
	}
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	topics := map[uuid.UUID]int{} // indexes in req.Topics
	for _, p := range s.touched {
		p.touched = false
		if !p.member && !s.mayJoin(p) {
			continue
		}
		at, ok := p.sink.Position()
		implied := p.implied
		p.implied = false
		switch {
		case !ok && implied:
			s.leave(p)
			continue
		case ok && implied && p.told == at:
			acknowledged++
			continue
		case !ok || p.member && p.told == at:
			continue
		}
		if !p.member {
			p.member = true
			s.members++
		}
		p.told = at
		i, ok := topics[p.key.TopicID]
		if !ok {
			i = len(req.Topics)
			topics[p.key.TopicID] = i
			t := kmsg.NewFetchRequestTopic()
			t.Topic, t.TopicID = p.topic, p.key.TopicID
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.CurrentLeaderEpoch, rp.PartitionMaxBytes = p.key.Partition, at.LeaderEpoch, maxBytes
		rp.FetchOffset, rp.LogStartOffset, rp.LastFetchedEpoch = at.Offset, at.LogStart, at.LastEpoch
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
	}
	clear(s.touched)
	s.touched = s.touched[:0]
	if req.ReplicaState.ID >= 0 {
		s.fillSynced(req)
	}
	s.fillForgotten(req)
	return acknowledged
}

// mayJoin reports whether a partition is still the session's, and does not rest.
func (s *session) mayJoin(p *partition) bool {
	_, rests := s.resting[p]
	return !rests && s.partitions[p.key] == p
}

// fillSynced tells how far the partitions that a fetch names are on the disk here.
func (s *session) fillSynced(req *kmsg.FetchRequest) {
	var synced []int64
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			synced = append(synced, s.partitions[topicpartition.ByID{TopicID: t.TopicID, Partition: t.Partitions[j].Partition}].told.Synced)
		}
	}
	protocol.SetSynced(req, synced)
}

func (s *session) fillForgotten(req *kmsg.FetchRequest) {
	topics := map[uuid.UUID]int{}
	for _, p := range s.forgotten {
		if now := s.partitions[p.key]; now != nil && now.member {
			continue // it left and came back: the broker would forget it for good
		}
		i, ok := topics[p.key.TopicID]
		if !ok {
			i = len(req.ForgottenTopics)
			topics[p.key.TopicID] = i
			t := kmsg.NewFetchRequestForgottenTopic()
			t.Topic, t.TopicID = p.topic, p.key.TopicID
			req.ForgottenTopics = append(req.ForgottenTopics, t)
		}
		req.ForgottenTopics[i].Partitions = append(req.ForgottenTopics[i].Partitions, p.key.Partition)
	}
	s.forgotten = nil
}

// answered takes in the session id of an answer; 0 says that the broker keeps no session.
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
