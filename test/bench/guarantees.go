//go:build linux

package main

import (
	"strconv"

	"ottla/test/bench/report"
)

// guarantees are the loads of the comparison with Apache Kafka in which both brokers sync, neither
// does, or each has its default.
var guarantees = []step{
	{name: "java", run: eachGuarantee(1, func(s *session, topic string) {
		s.producerPerformance("", topic, "all")
		if !s.unmeasured && s.name != report.Syncing && s.name != report.Cached {
			s.sync()
			s.producerPerformance("-acks-1", topic, "1")
		}
	})},
	{name: "bulk16", probe: true, run: eachGuarantee(16, func(s *session, topic string) {
		bytes := s.size
		if s.name == report.Syncing {
			bytes /= 4 // it takes about as long as the others then, and no cache hides its rate
		}
		s.measure("", "produce", "-topic", topic, "-partitions", "16", "-conns", "4", "-bytes", strconv.FormatInt(bytes, 10))
	})},
	{name: "keyed", run: eachGuarantee(100, func(s *session, topic string) {
		s.measure("", "keyed", append(s.briefly(0, max(1, s.seconds/3)), "-topic", topic, "-consume")...)
	})},
}

// eachGuarantee returns a step that runs a load on a new topic. Apache Kafka gets a second one that
// it syncs, so that only one JVM must get warm. flush.messages is the topic's form of
// log.flush.interval.messages.
func eachGuarantee(partitions int, load func(s *session, topic string)) func(*session) {
	return func(s *session) {
		s.createTopic("t", partitions, nil)
		if load(s, "t"); s.name != report.Apache {
			return
		}
		s.name = report.Syncing
		defer func() { s.name = report.Apache }()
		s.createTopic("synced", partitions, map[string]string{"flush.messages": "1"})
		s.sync()
		load(s, "synced")
	}
}
