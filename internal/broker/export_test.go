package broker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/host/logdirs"
	"ottla/internal/host/security"
	"ottla/internal/quota"
)

// The tests of package broker_test start whole nodes, and look into their brokers by these.

func (b *Broker) Authorizer() *security.Authorizer { return b.authorizer }
func (b *Broker) Quotas() *quota.Meters            { return b.quotas }
func (b *Broker) Dirs() *logdirs.Set               { return b.dirs }
func (b *Broker) SetMaxRanges(n int)               { b.maxRanges = n }

// FetchWaits reports whether the request with this epoch of a fetch session waits for records.
func (b *Broker) FetchWaits(id, epoch int32) bool {
	b.sessions.mu.Lock()
	s := b.sessions.mu.sessions[id]
	b.sessions.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.waiter != nil && s.mu.epoch == nextEpoch(epoch)
}

// FetchSessions returns how many sessions there are, and to how many replicas they subscribe.
func (b *Broker) FetchSessions() (sessions, subscriptions int) {
	b.sessions.mu.Lock()
	all := slices.Collect(maps.Values(b.sessions.mu.sessions))
	b.sessions.mu.Unlock()
	for _, s := range all {
		s.mu.Lock()
		for _, p := range s.mu.parts {
			if p.following.Partition() != nil {
				subscriptions++
			}
		}
		s.mu.Unlock()
	}
	return len(all), subscriptions
}

// CheckProduce returns why the session in ctx may not produce to a topic, or nil.
func (b *Broker) CheckProduce(ctx context.Context, topic string) error {
	p := &producing{lookup: b.lookup(ctx, time.Now()), req: &kmsg.ProduceRequest{Version: 12}}
	_, err := p.topic(&kmsg.ProduceRequestTopic{Topic: topic})
	return err
}

const MarkerReplication = markerReplication

var NextEpoch = nextEpoch
