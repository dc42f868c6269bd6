//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/report"
)

// A variant is a broker with one guarantee, which the settings of its topics may select.
type variant struct {
	name     string // in the results
	settings map[string]string
}

// variants returns those of the session's broker. Apache Kafka has two, so that only one JVM must
// get warm. flush.messages is the topic's form of log.flush.interval.messages.
func (s *session) variants() []variant {
	if s.name == report.Apache {
		return []variant{{report.Apache, nil}, {report.Syncing, map[string]string{"flush.messages": "1"}}}
	}
	return []variant{{s.name, nil}}
}

// A guaranteeLoad is one of the loads under which the variants are compared.
type guaranteeLoad struct {
	name       string
	partitions int
	// run files the figures of a topic under a suffix. part is 1, or less during the warm-up.
	run func(s *session, suffix, topic string, part float64)
}

var guaranteeLoads = []guaranteeLoad{
	{name: "java", partitions: 1, run: func(s *session, suffix, topic string, part float64) {
		s.producerPerformance(suffix, topic, "all", part)
		if part == 1 && s.name != report.Syncing && s.name != report.Cached {
			s.sync()
			s.producerPerformance(suffix+"-acks-1", topic, "1", part)
		}
	}},
	{name: "bulk16", partitions: 16, run: func(s *session, suffix, topic string, part float64) {
		if s.name == report.Syncing {
			part /= 4 // it takes about as long as the others then, and no cache hides its rate
		}
		s.measure(suffix, "produce", "-topic", topic, "-partitions", "16", "-conns", "4", "-bytes", strconv.Itoa(int(part*float64(s.size))))
	}},
	{name: "keyed", partitions: 100, run: func(s *session, suffix, topic string, part float64) {
		s.measure(suffix, "keyed", append(s.briefly(0, int(part*4)), "-topic", topic, "-consume")...)
	}},
}

// promptDeletion lets a deleted topic's files go before the next measurement, not during it.
var promptDeletion = []string{"log.segment.delete.delay.ms=200", "log.initial.task.delay.ms=0"}

// guarantees measures all rounds of the comparison with Apache Kafka in which both brokers sync,
// neither does, or each has its default. A JVM needs minutes to get warm, so each party is one
// process for all rounds, and idles while another one is measured.
func (s *session) guarantees() {
	var brokers []*session
	parties := s.brokers()
	if i := slices.IndexFunc(parties, func(p party) bool { return p.name == report.Ottla }); i >= 0 {
		parties = append(parties, parties[i].notDurable())
	}
	for _, p := range parties {
		b := &session{runner: s.runner, ctx: s.ctx, w: s.w, round: 1}
		serves, err := b.open(p)
		if err != nil {
			b.fail("", "start", err)
			s.lines = append(s.lines, b.lines...)
			continue
		}
		defer func() {
			if err := b.close(); err != nil {
				b.fail("", "stop", err)
			}
			s.lines = append(s.lines, b.lines...)
		}()
		if serves {
			b.warmGuarantees()
			brokers = append(brokers, b)
		}
	}
	for round := 1; round <= s.rounds && s.ctx.Err() == nil; round++ {
		for _, l := range guaranteeLoads {
			s.log.Info("measuring", "workload", s.w.name, "round", round, "load", l.name)
			for _, b := range brokers {
				b.round = round
				b.deleteTopics(l)
			}
			for _, b := range brokers {
				b.createTopics(l)
				b.eachVariant(l, 1)
			}
		}
	}
}

// warmGuarantees warms a broker with a quarter of each load on each variant. Only failures are
// filed.
func (s *session) warmGuarantees() {
	for _, l := range guaranteeLoads {
		s.createTopics(l)
	}
	s.warmUp(func() {
		s.unmeasured = true
		defer func() { s.unmeasured = false }()
		for _, l := range guaranteeLoads {
			s.eachVariant(l, 0.25)
		}
	})
}

// eachVariant runs a part of a load on each variant of the session's broker.
func (s *session) eachVariant(l guaranteeLoad, part float64) {
	if s.stillCompiling {
		return
	}
	party := s.name
	defer func() { s.name = party }()
	for _, v := range s.variants() {
		s.name = v.name
		s.sync() // so that no measurement writes back the records of the one before
		l.run(s, "/"+l.name, l.topic(v), part)
	}
}

func (l guaranteeLoad) topic(v variant) string { return v.name + "-" + l.name }

func (s *session) createTopics(l guaranteeLoad) {
	for _, v := range s.variants() {
		s.createTopic(l.topic(v), l.partitions, v.settings)
	}
}

// deleteTopics deletes a load's topics of the round before, and waits until their files are gone.
// The disk then needs space for one round only.
func (s *session) deleteTopics(l guaranteeLoad) {
	var topics []string
	for _, v := range s.variants() {
		topics = append(topics, l.topic(v))
	}
	if err := s.tryDeleteTopics(topics); err != nil {
		s.fail("/"+l.name, "delete", fmt.Errorf("delete the topics %v: %w", topics, err))
	}
}

func (s *session) tryDeleteTopics(topics []string) error {
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.addresses()...))
	if err != nil {
		return err
	}
	defer client.Close()
	resp, err := kadm.NewClient(client).DeleteTopics(ctx, topics...)
	if err := errors.Join(err, resp.Error()); err != nil {
		return err
	}
	for _, topic := range topics {
		for {
			folders, err := filepath.Glob(filepath.Join(s.cluster[0].Data, topic+"-*"))
			if err = errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			if len(folders) == 0 {
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	return nil
}
