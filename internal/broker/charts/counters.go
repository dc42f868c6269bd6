package charts

import (
	"sync"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/observe/history"
	"ottla/internal/observe/usage"
	"ottla/internal/replica"
)

// counters has the broker's counters as of the last sample.
type counters struct {
	sync.Mutex
	at         time.Time
	partitions map[*replica.Partition]traffic // of those that have had any
	users      map[string]usage.Counts
	clients    usage.Counts
	followers  usage.Counts
}

// traffic is the bytes that clients have written and read.
type traffic struct{ written, read int64 }

// Sample records what the counters have gained since the last call, and returns the time that it
// was recorded under. It works in memory only. A reader calls it to see the latest traffic too.
func (r *Recorder) Sample() (at time.Time) {
	c := &r.counters
	c.Lock()
	defer c.Unlock()
	now, img := time.Now(), r.o.View.Image()
	// The regular samples are taken where steps meet, and belong to the step that has ended.
	at, c.at = now.Add(-min(now.Sub(c.at), interval)/2), now
	ids := func(yield func(uuid.UUID) bool) {
		for t := range img.Topics() {
			if !yield(t.ID) {
				return
			}
		}
	}
	// Below the latest level a node may run the previous release in between, which records nothing.
	r.Uses.Watch(now, ids, func(id uuid.UUID) bool { return img.Topic(id) != nil }, img.AtLatestLevel())

	own := history.Sample{Values: [...]float32{history.ProduceP99: history.Unknown, history.Offline: history.Unknown, history.UnderReplicated: history.Unknown}}
	var topics []history.Sample
	for topic, gained := range c.topicsLocked(r.o.Replicas) {
		s := history.Sample{Subject: history.Subject{Name: topic.name}}
		s.Values[history.Written], s.Values[history.Read] = float32(gained.written), float32(gained.read)
		topics = append(topics, s)
		own.Values[history.Written] += s.Values[history.Written]
		own.Values[history.Read] += s.Values[history.Read]
		r.Uses.Merge(now, topic.id, gained.use(now))
	}
	load := r.o.Usage.Snapshot()
	followers := loadSample(history.AllFollowers, load.Followers.Total, c.followers)
	own.Values[history.Replicated] = followers.Values[history.Fetched]
	r.Store.Add(at, history.Broker, own)
	r.Store.Add(at, history.Topic, topics...)
	r.Store.Add(at, history.Readers, loadSample(history.AllClients, load.All.Total, c.clients), followers)
	r.Store.Add(at, history.User, c.usersLocked(load.Users)...)
	c.clients, c.followers = load.All.Total, load.Followers.Total
	r.sampled.Store(true)
	return at
}

// use returns what traffic that has just been seen says of its topic.
func (t traffic) use(now time.Time) (u history.Use) {
	if t.written > 0 {
		u.Written = now.UnixMilli()
	}
	if t.read > 0 {
		u.Read = now.UnixMilli()
	}
	return u
}

type topic struct {
	id   uuid.UUID
	name string
}

// topicsLocked returns the traffic of topics since the last call. Followers count too, since
// consumers may read from them. So does the last traffic of a replica that has left the broker.
func (c *counters) topicsLocked(replicas *replica.Set) map[topic]traffic {
	gains, before := map[topic]traffic{}, c.partitions
	count := func(p *replica.Partition) (total traffic) {
		total.written, total.read = p.Traffic()
		if was, of := before[p], (topic{p.TopicID(), p.Topic()}); total != was {
			gains[of] = traffic{gains[of].written + total.written - was.written, gains[of].read + total.read - was.read}
		}
		delete(before, p)
		return total
	}
	c.partitions = make(map[*replica.Partition]traffic, len(before))
	for p := range replicas.Partitions {
		if total := count(p); total != (traffic{}) {
			c.partitions[p] = total
		}
	}
	for p := range before {
		count(p)
	}
	return gains
}

// usersLocked returns the load of users since the last call.
func (c *counters) usersLocked(users []usage.Entry) (samples []history.Sample) {
	before := c.users
	c.users = make(map[string]usage.Counts, len(users))
	for _, u := range users {
		was := before[u.User]
		if u.Total.Requests < was.Requests || u.Total.Produced < was.Produced || u.Total.Fetched.Sum() < was.Fetched.Sum() {
			was = usage.Counts{} // the recorder had dropped the user, and counts from 0 again
		}
		if c.users[u.User] = u.Total; u.Total != was {
			samples = append(samples, loadSample(u.User, u.Total, was))
		}
	}
	return samples
}

// loadSample returns the difference of two counts, with the metrics of a user.
func loadSample(name string, is, was usage.Counts) history.Sample {
	gain := func(is, was int64) float32 { return float32(max(is-was, 0)) }
	return history.Sample{Subject: history.Subject{Name: name}, Values: [...]float32{
		history.Produced:  gain(is.Produced, was.Produced),
		history.Fetched:   gain(is.Fetched.Sum(), was.Fetched.Sum()),
		history.SameRack:  gain(is.Fetched[usage.SameRack], was.Fetched[usage.SameRack]),
		history.OtherRack: gain(is.Fetched[usage.OtherRack], was.Fetched[usage.OtherRack]),
		history.Requests:  gain(is.Requests, was.Requests),
		history.Throttled: gain(is.Throttled.Milliseconds(), was.Throttled.Milliseconds()),
	}}
}
