//go:build slow

package system

import (
	"errors"
	"fmt"
	"time"

	charts "ottla/internal/observe/history"
	"ottla/internal/protocol"
)

// useLag is how long a topic's use takes to reach the disks of three brokers.
const useLag = 75 * time.Second

// useTopic writes a batch to a "topic". If there was no fault meanwhile, the leader's charts must
// have it at once. If there is none "for" useLag afterwards either, then the topic must not pass
// for unused "after" some more time, whatever faults follow. That check cannot wait for the audit,
// which writes to each topic.
func useTopic(r *run, s step) {
	p, name := r.newProducer(s), s.text("topic")
	defer p.close()
	to, began := r.topic(name).anyPartition(p.rng), time.Now()
	if _, err := p.sendOnce(p.newBatch(to, nil), nil, 1); err != nil {
		return
	}
	req := &protocol.DescribeHistoryRequest{Kind: int16(charts.Topic), EndMs: time.Now().UnixMilli(), Names: []string{name}, Totals: true}
	resp, err := call[*protocol.DescribeHistoryResponse](p.client, p.leaders[to], req)
	if err == nil && r.calmFor() > time.Since(began) && !r.history.isDeleted(to) && len(resp.Series) == 0 {
		r.fail("charts", "node %d has no traffic of topic %s", p.leaders[to], name)
	}
	if !r.sleep(s.duration("for")) || s.duration("for") < useLag || r.calmFor() < time.Since(began) {
		return
	}
	if !r.sleep(s.duration("after")) {
		return
	}
	_ = p.retry("read the use of "+name, func() error {
		use, blind, err := useOf(p.client, name)
		if ms := began.UnixMilli(); err == nil && use.Written < ms && max(use.Since, blind) <= ms && !r.history.isDeleted(to) {
			r.fail("charts", "topic %s was written at %d, and has the use %+v", name, ms, use)
		}
		return err
	})
}

// useOf returns what all brokers know of the use of a topic.
func useOf(c *client, topic string) (use charts.Use, blind int64, errs error) {
	for broker := range int32(c.brokers) {
		resp, err := call[*protocol.DescribeTopicUseResponse](c, broker+1, &protocol.DescribeTopicUseRequest{Topics: []string{topic}})
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("broker %d: %w", broker+1, err))
			continue
		}
		for _, t := range resp.Topics {
			use, blind = use.Merge(charts.Use{Since: t.SinceMs, Written: t.WrittenMs, Read: t.ReadMs}), max(blind, resp.BlindMs)
		}
	}
	return use, blind, errs
}
