//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A shareGroup is what the members of one share group have received.
type shareGroup struct {
	*run
	name  string
	topic *topic
	whole bool // retention and compaction must wait for the group

	mu       sync.Mutex
	received map[*entry]bool
	turns    map[*entry][]turn
}

// A turn is a time for which a member held a record, and whose end the broker has confirmed. Other
// deliveries prove nothing: a leader that is cut off may hand out what its successor does.
type turn struct {
	from, to time.Time
	accepted bool
}

func drawShare(d *draw) string {
	return drawConsume(d) + when(d.chance(50), " pin=true") + when(d.chance(30), " rewind="+pick(d, "seek", "delete-offsets", "delete"))
}

// share has two members of a new share group work off a topic. They accept most records, release
// some, and let the locks of others expire. When the cluster has settled, the group must have got
// every committed record and no aborted one, none before it was due, and must not get an accepted
// record again.
//
// A broker confirms any acknowledgement below the group's start offset, as Apache's does. With
// "pin", a record that is due in a year holds that offset back, so that confirmations also show
// whether two members held a record at once. See shareGroup.rewind for "rewind". With "remove", the
// group is deleted in the end. With "whole", neither retention nor compaction excuses a record.
func share(r *run, s step) {
	c := r.newClient()
	defer c.close()
	g := &shareGroup{run: r, name: fmt.Sprint("share-", c.number), topic: r.topic(s.text("topic")), whole: s.bool("whole"),
		received: map[*entry]bool{}, turns: map[*entry][]turn{}}
	settings := map[string]string{"share.auto.offset.reset": "earliest"}
	if c.admin(alterConfigs(kmsg.ConfigResourceTypeGroupConfig, g.name, settings)).err != nil {
		return
	}
	if s.text("rewind") != "" {
		defer g.rewind(c, s.text("rewind"))
	}
	if s.bool("pin") {
		defer g.checkTurns(g.pin(s))
	}
	ctx, cancel := context.WithTimeout(r.ctx, s.duration("for"))
	defer cancel()
	var members sync.WaitGroup
	for range 2 {
		members.Go(func() { g.work(ctx, s, false) })
	}
	members.Wait()
	r.leaveForRest(func() { g.drain(s) })
	if s.bool("remove") {
		r.leaveForRest(func() { g.remove(settings) })
	}
}

// remove deletes a group whose members have ended, and its settings. Neither expires.
func (g *shareGroup) remove(settings map[string]string) {
	c := g.newClient()
	defer c.close()
	_ = c.retry("delete "+g.name, func() error {
		_, err := callCoordinator[kmsg.Response](c, groupCoordinator, g.name, &kmsg.DeleteGroupsRequest{Groups: []string{g.name}})
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return err
	})
	req := alterConfigs(kmsg.ConfigResourceTypeGroupConfig, g.name, settings).(*kmsg.IncrementalAlterConfigsRequest)
	for i := range req.Resources[0].Configs {
		req.Resources[0].Configs[i].Op = kmsg.IncrementalAlterConfigOpDelete
	}
	c.admin(req)
}

// rewind has a group whose members have ended begin again at the log start. how is the command of
// `ottla group` that does it: seek, delete-offsets or delete. If the coordinator accepts that, the
// group has to get all records again.
func (g *shareGroup) rewind(c *client, how string) {
	seek := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: g.topic.name}
	for _, p := range g.topic.allPartitions() {
		seek.Partitions = append(seek.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p.index})
	}
	req := map[string]kmsg.Request{
		"seek":           &kmsg.AlterShareGroupOffsetsRequest{GroupID: g.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{seek}},
		"delete-offsets": &kmsg.DeleteShareGroupOffsetsRequest{GroupID: g.name, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: g.topic.name}}},
		"delete":         &kmsg.DeleteGroupsRequest{Groups: []string{g.name}},
	}[how]
	_, err := callCoordinator[kmsg.Response](c, groupCoordinator, g.name, req)
	g.logf("%s %s: error %v", how, g.name, err)
	g.mu.Lock()
	defer g.mu.Unlock()
	if err == nil {
		clear(g.received)
	}
	if !errors.Is(err, errNotSent) && !errors.Is(err, kerr.NonEmptyGroup) { // it may have taken effect in part
		clear(g.turns)
	}
}

// pin writes a record to partition 0 that stays undelivered.
func (g *shareGroup) pin(s step) *entry {
	p := g.newProducer(s)
	defer p.close()
	e := &entry{partition: g.topic.partition(0), key: g.name, idempotent: true, offset: -1, timestamp: time.Now(), due: time.Now().AddDate(1, 0, 0)}
	if p.init(-1, -1) == nil {
		_ = p.send(p.batchOf(e)) // without an offset it pins nothing
	}
	return e
}

// checkTurns checks that no record after the pin was held twice at once, or after it was accepted.
func (g *shareGroup) checkTurns(pin *entry) {
	if g.history.isLossy(pin.partition) || g.history.isDeleted(pin.partition) {
		return
	}
	for e, turns := range g.turns {
		pinned := get(g.history, func() bool {
			return pin.offset >= 0 && !pin.mayBeDeleted(time.Now()) && e.partition == pin.partition && e.offset > pin.offset && e.idempotent
		})
		slices.SortFunc(turns, func(a, b turn) int { return a.from.Compare(b.from) })
		for i, next := range turns[1:] {
			if pinned && (turns[i].accepted || next.from.Before(turns[i].to)) {
				g.fail("share-twice", "%s got record %d while it was held, or after it was accepted: %v", g.name, e.id, turns)
			}
		}
	}
}

// work is one member. In a cluster at rest, it accepts all records.
func (g *shareGroup) work(ctx context.Context, s step, atRest bool) {
	var refusals atomic.Int64
	var seeds []string
	for _, m := range g.machines[:g.brokers] {
		seeds = append(seeds, m.host+":9092")
	}
	member, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.Dialer(g.net.dialer(clientHost)), kgo.DisableClientMetrics(),
		kgo.ShareGroup(g.name), kgo.ConsumeTopics(g.topic.name), kgo.FetchMaxWait(time.Second), kgo.MetadataMinAge(250*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if !results.Ok() {
				refusals.Add(1)
			}
		}))
	must(err)
	defer member.Close()
	for rng := s.rand(); ctx.Err() == nil; {
		records := member.PollFetches(ctx).Records()
		entries, from, ack := g.receive(records, atRest), time.Now(), kgo.AckAccept
		if !atRest && rng.IntN(5) == 0 && !slices.ContainsFunc(records, func(r *kgo.Record) bool { return r.DeliveryCount() > 1 }) {
			ack = kgo.AckRelease
			g.sleep(pick(rng, 0, 0, 0, shareLockPeriod+time.Second))
		}
		g.sleep(50 * time.Millisecond)
		before, held := refusals.Load(), turn{from, time.Now(), ack == kgo.AckAccept}
		member.MarkAcks(ack)
		if member.FlushAcks(ctx) == nil && refusals.Load() == before {
			g.noteTurn(entries, held)
		}
		g.sleep(150 * time.Millisecond)
	}
}

// receive notes delivered records, and returns their entries. A leader that is cut off may deliver
// what its successor has delivered, so repeats are a violation only in a cluster at rest.
func (g *shareGroup) receive(records []*kgo.Record, atRest bool) (entries []*entry) {
	for _, rec := range records {
		text := rec.Value // a legacy producer sends no headers
		if len(rec.Headers) > 0 {
			text = rec.Headers[0].Value
		}
		id, _ := strconv.Atoi(string(text)) // fetch checks that records are unaltered
		e := g.history.entry(id)
		g.mu.Lock()
		g.received[e] = true
		again := slices.ContainsFunc(g.turns[e], func(t turn) bool { return t.accepted })
		g.mu.Unlock()
		switch {
		case g.history.isLossy(e.partition) || g.history.isDeleted(e.partition):
		case get(g.history, e.outcome) == aborted:
			g.fail("share-aborted", "%s gets %v, for which no commit was sent", g.name, e)
		case time.Now().Before(e.due):
			g.fail("share-early", "%s gets record %d %v before it is due", g.name, e.id, time.Until(e.due))
		case again && atRest && e.idempotent:
			g.fail("share-again", "%s gets %v again after it was accepted", g.name, e)
		}
		entries = append(entries, e)
	}
	return entries
}

func (g *shareGroup) noteTurn(entries []*entry, held turn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range entries {
		g.turns[e] = append(g.turns[e], held)
	}
}

// drain has a last member work until the group has received all that it must.
func (g *shareGroup) drain(s step) {
	ctx, cancel := context.WithCancel(g.ctx)
	var member sync.WaitGroup
	defer member.Wait()
	defer cancel()
	member.Go(func() { g.work(ctx, s, true) })
	_ = g.retry("drain "+g.name, func() error {
		if e := g.firstMissing(); e != nil {
			return fmt.Errorf("the group has not received %v", e)
		}
		return nil
	})
}

func (g *shareGroup) firstMissing() *entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return get(g.history, func() *entry {
		now := time.Now()
		for _, e := range g.history.entries {
			p := e.partition
			due := p.topic == g.topic && !p.deleted && !p.unclean && e.offset >= 0 && e.outcome() == committed && e.due.Before(now.Add(time.Minute))
			if due && !g.received[e] && (g.whole || !e.mayBeDeleted(now) && !e.mayBeCompacted(now)) {
				return e
			}
		}
		return nil
	})
}
