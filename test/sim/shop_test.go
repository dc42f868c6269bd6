//go:build slow

package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

const lockDuration = 15 * time.Second

// A shop knows the jobs of a queue, and what the workers did with them.
type shop struct {
	w     *world
	polls atomic.Int64 // that brought jobs

	mu    sync.Mutex
	open  map[string]bool   // by job: no worker has done it
	turns map[string][]turn // by job
}

// A turn is a time for which a worker held a job, and whose end the broker has confirmed. Others
// prove nothing: a leader that is cut off may hand out what its successor does.
type turn struct {
	from, to time.Time
	ack      kgo.AckStatus
}

func (s *shop) beginAtEarliest() {
	cl := s.w.client()
	defer cl.Close()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	if resp, err := req.RequestWith(context.Background(), cl); err != nil || resp.Resources[0].ErrorCode != 0 {
		s.w.t.Fatal(resp, err)
	}
}

// order writes jobs, three a batch. Some ask to be delivered later.
func (s *shop) order(ctx context.Context) {
	cl := s.w.client(kgo.DefaultProduceTopic("jobs"), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF())
	defer cl.Close()
	delay := func(d time.Duration) []kgo.RecordHeader {
		return []kgo.RecordHeader{{Key: protocol.DeliverAtHeader, Value: time.Now().Add(d).AppendFormat(nil, time.RFC3339)}}
	}
	for n := 0; ctx.Err() == nil || n < 60; <-time.After(200 * time.Millisecond) {
		batch := make([]*kgo.Record, 3)
		s.mu.Lock()
		for i := range batch {
			n++
			batch[i], s.open[fmt.Sprint(n)] = kgo.StringRecord(fmt.Sprint(n)), true
			if n%7 == 0 {
				batch[i].Headers = delay(8 * time.Second)
			}
		}
		s.mu.Unlock()
		for _, r := range cl.ProduceSync(context.Background(), batch...) {
			if r.Err != nil { // the job may be there or not
				s.mu.Lock()
				delete(s.open, string(r.Record.Value))
				s.mu.Unlock()
			}
		}
	}
}

func (s *shop) work(ctx context.Context) {
	var refusals atomic.Int64
	cl := s.w.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(4), kgo.ShareMaxRecordsStrict(),
		kgo.FetchMaxWait(time.Second), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if !results.Ok() {
				refusals.Add(1)
			}
		}))
	defer cl.Close()
	for ctx.Err() == nil {
		jobs := cl.PollFetches(ctx).Records()
		if len(jobs) == 0 {
			continue
		}
		this, takes := turn{from: time.Now(), ack: kgo.AckAccept}, 50*time.Millisecond
		if n := s.polls.Add(1); n == 10 {
			this.ack, takes = kgo.AckRelease, lockDuration+time.Second
		} else if n%5 == 0 && !slices.ContainsFunc(jobs, func(r *kgo.Record) bool { return r.DeliveryCount() > 2 }) {
			this.ack = kgo.AckRelease
		}
		<-time.After(takes)
		this.to = time.Now()
		before := refusals.Load()
		cl.MarkAcks(this.ack)
		s.note(jobs, this, cl.FlushAcks(ctx) == nil && refusals.Load() == before)
	}
}

func (s *shop) note(jobs []*kgo.Record, this turn, confirmed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range jobs {
		job := string(r.Value)
		for _, h := range r.Headers {
			if due, _ := time.Parse(time.RFC3339, string(h.Value)); this.from.Before(due) {
				s.w.t.Errorf("seed %d: job %s came %v early", s.w.seed, job, due.Sub(this.from))
			}
		}
		if this.ack == kgo.AckAccept {
			delete(s.open, job)
		}
		if confirmed {
			s.turns[job] = append(s.turns[job], this)
		}
	}
}

// awaitDone waits for two minutes at most until no job is open.
func (s *shop) awaitDone() {
	for range 120 {
		<-time.After(time.Second)
		s.mu.Lock()
		open := len(s.open)
		s.mu.Unlock()
		if open == 0 {
			return
		}
	}
}

func (s *shop) audit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) > 0 || len(s.turns) < 10 {
		s.w.t.Errorf("seed %d: %d jobs were confirmed, and these never done: %v", s.w.seed, len(s.turns), s.open)
	}
}
