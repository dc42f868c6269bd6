//go:build slow

package system

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/messageset"
)

func drawWriteLegacy(d *draw) string {
	return fmt.Sprintf("topic=%s for=%v every=%s", d.topicName(), d.span(), pick(d, "50ms", "300ms"))
}

// writeLegacy produces to a topic as clients before Kafka 0.11 do: message sets of any codec, in
// Produce 0 to 2. It asks for acks=all and never retries, so each acknowledged record has to stay
// at its offset.
//
// These versions know a topic only by its name, so it leaves alone one that the plan recreates.
func writeLegacy(r *run, s step) {
	if slices.ContainsFunc(r.steps, func(o step) bool { return o.verb == "recreate" && o.text("topic") == s.text("topic") }) {
		return
	}
	p, topic := r.newProducer(s), r.topic(s.text("topic"))
	defer p.close()
	r.during(s, s.duration("every"), func() bool {
		b := p.newMessageSet(topic.anyPartition(p.rng))
		p.versions[kmsg.Produce] = int16(p.rng.IntN(3))
		var err error
		if b.offset, err = p.sendOnce(b, nil, -1); err == nil {
			p.noteAcknowledged(b)
		} else if isRefusal(err) && !ignoresSequences(err) {
			r.fail("refused", "%v refuses a message set: %v", b.partition, err)
		}
		return true
	})
}

// newMessageSet is newBatch for messages of magic 1. They have no headers, so the value is all that
// identifies them.
func (p *producer) newMessageSet(to *partition) *batch {
	b := &batch{partition: to, entries: p.newEntries(to, nil)}
	var messages []messageset.Message
	for i, e := range b.entries {
		e.timestamp = e.timestamp.Add(-time.Duration(i) * time.Millisecond)
		e.producer, e.epoch, e.tombstone, e.due = -1, -1, false, time.Time{}
		p.history.add(e)
		rec := e.record()
		messages = append(messages, messageset.Message{Timestamp: rec.Timestamp, Key: rec.Key, Value: rec.Value})
	}
	b.bytes = messageset.Encode(1, pick(p.rng, messageset.None, messageset.Gzip, messageset.Snappy, messageset.LZ4), messages...)
	return b
}
