package balancer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/controller/balancer/planner"
	"ottla/internal/metadata"
)

// An autoscaler starts brokers and stops them, and knows nothing of partitions. It always stops the
// one with the highest id. So that one is emptied first, and only then the balancer asks for one
// broker less.

// scale works out how many brokers the load wants, and does what has to come before there are
// fewer. All brokers that run have reported.
func (b *Balancer) scale(ctx context.Context, img *metadata.Image, s *state, now time.Time) {
	least := b.o.Least()
	if !b.o.Enabled() { // nobody would empty a broker
		least = 0
	}
	all, fewest, idleFor := s.brokers(img, now, b.o.DeadAfter()), max(least, factor(img)), b.o.IdleFor()
	b.mu.Lock()
	wish := b.mu.scaler.Step(all, fewest, idleFor, now)
	b.mu.Unlock()
	d := decide(img, all, wish, least)
	if b.o.Least() > 0 {
		d = heedGaps(img, d)
	}
	var err error
	switch d.what {
	case nothing:
	case toEmpty:
		err = b.empty(ctx, d.broker, true)
	case toKeep:
		err = b.empty(ctx, d.broker, false)
	case toForget:
		err = b.forget(ctx, d.broker)
	}
	if err != nil {
		b.o.Logger.Warn("balance: the number of brokers cannot change, trying again", "broker", d.broker, "error", err)
		return
	}
	if d.what != nothing {
		b.o.Logger.Info("balance: "+d.what.String(), "broker", d.broker, "wantedBrokers", d.wish.Brokers, "why", d.wish.Why)
	}
	b.mu.Lock()
	b.mu.wish = d.wish
	b.mu.Unlock()
}

// An action is what happens to one broker, because the load wants another number of them.
type action int8

const (
	nothing  action = iota
	toEmpty         // everything moves away from it
	toKeep          // it was being emptied, and is needed
	toForget        // it was emptied and stopped
)

func (a action) String() string {
	return [...]string{"", "a broker is not needed, and is emptied", "a broker is needed after all", "a broker that was emptied has stopped, and is unregistered"}[a]
}

// A decision is about the number of brokers.
type decision struct {
	wish   planner.Wish
	what   action
	broker int32
}

// decide says what follows from how many brokers the load wants. With 0 for least nobody stops
// brokers, so none is emptied.
func decide(img *metadata.Image, all []planner.Broker, wish planner.Wish, least int) decision {
	// An autoscaler counts the brokers that are gone, and all that are being emptied. Asked for
	// fewer, it would stop the last one.
	staying, counted, leaving := 0, 0, (*planner.Broker)(nil)
	for i := range all {
		switch x := &all[i]; {
		case x.Leaves:
			if leaving != nil {
				counted++
			}
			leaving = x
		case x.Gone:
			counted++
		default:
			staying++
		}
	}
	d, last := decision{wish: planner.Wish{Brokers: staying, Why: wish.Why}}, lastBroker(img)
	switch {
	case leaving != nil && (wish.Brokers > staying || all[len(all)-1].ID > leaving.ID): // another one is the last now
		d.what, d.broker, d.wish.Brokers = toKeep, leaving.ID, max(wish.Brokers, staying+1)
	case leaving != nil && has(img, leaving.ID):
		d.wish = planner.Wish{Brokers: staying + 1, Why: fmt.Sprintf("%s; broker %d is being emptied", wish.Why, leaving.ID)}
	case leaving != nil && img.Broker(leaving.ID).Fenced:
		d.what, d.broker = toForget, leaving.ID
	case leaving != nil: // it waits for its end
	case wish.Brokers > staying:
		d.wish = wish
	case last == nil:
	case least > 0 && wish.Brokers < staying:
		d.what, d.broker = toEmpty, last.ID
	case least == 0 && last.Cordoned() && !has(img, last.ID): // an administrator has emptied it
		d.wish.Brokers--
	}
	d.wish.Brokers += counted
	return d
}

// heedGaps returns d, unless an autoscaler may run more brokers than d asks for. It numbers them
// without gaps. So if an id is missing, that broker still starts or was removed by hand, and the
// autoscaler would stop the last one in its place.
func heedGaps(img *metadata.Image, d decision) decision {
	registered, missing, before := 0, 0, int32(-1)
	for b := range img.Brokers() {
		if registered++; img.Controller(b.ID) != nil {
			before = -1 // no autoscaler has numbered this one
			continue
		}
		if before >= 0 {
			missing += int(b.ID - before - 1)
		}
		before = b.ID
	}
	if missing > 0 && d.wish.Brokers < registered+missing {
		d.wish = planner.Wish{Why: "the ids of the brokers have a gap, so an autoscaler may run more of them than are registered"}
		if d.what == toEmpty {
			d.what = nothing
		}
	}
	return d
}

// lastBroker returns the broker that an autoscaler stops next; nil if nobody may stop it for want
// of load: it is a controller as well, or partitions need it to be in different racks.
func lastBroker(img *metadata.Image) (last *metadata.Broker) {
	racks := map[string]bool{}     // of the others that run
	for b := range img.Brokers() { // they are ordered by id
		if last != nil && !last.Fenced {
			racks[rack(last)] = true
		}
		last = b
	}
	if last == nil || img.Controller(last.ID) != nil || !racks[rack(last)] && len(racks) < factor(img) {
		return nil
	}
	return last
}

// factor returns the most replicas that a partition has.
func factor(img *metadata.Image) (most int) {
	for t := range img.Topics() {
		for _, p := range t.Partitions() {
			most = max(most, len(p.Replicas)-len(p.Adding))
		}
	}
	return most
}

// has reports whether a broker has any replica.
func has(img *metadata.Image, broker int32) bool {
	for t := range img.Topics() {
		for _, p := range t.Partitions() {
			if slices.Contains(p.Replicas, broker) {
				return true
			}
		}
	}
	return false
}

// forget has the cluster forget a broker that was emptied and stopped. If it comes back, it is as
// good as new: the controller drops the settings that emptied it.
func (b *Balancer) forget(ctx context.Context, broker int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.SetVersion(req.MaxVersion())
	req.BrokerID = broker
	answer, err := b.o.Ask(ctx, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(answer.(*kmsg.UnregisterBrokerResponse).ErrorCode)
}

// empty begins to empty a broker, or lets it have replicas again.
func (b *Balancer) empty(ctx context.Context, broker int32, begins bool) error {
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, fmt.Sprint(broker)
	for key, value := range map[string]string{"cordoned.log.dirs": "*", metadata.EmptyKey: "true"} {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		if c.Name, c.Op = key, kmsg.IncrementalAlterConfigOpDelete; begins {
			c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, &value
		}
		r.Configs = append(r.Configs, c)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.SetVersion(req.MaxVersion())
	req.Resources = append(req.Resources, r)
	answer, err := b.o.Ask(ctx, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(answer.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
}
