package queue

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ottla/internal/config"
	"ottla/internal/queue/state"
	"ottla/internal/record"
)

// useSettings gives the group of a fixture these keys, and has it begin at the log start.
func (f *fixture) useSettings(keys ...string) {
	own := map[string]string{"share.auto.offset.reset": "earliest"}
	for _, pair := range keys {
		key, value, _ := strings.Cut(pair, "=")
		own[key] = value
	}
	f.configure(func(s *Settings) { *s = SettingsOf(config.Default(), own, 2, true) })
}

// TestFailedJobsAreKeptWhole: the built-in topic gets each job of which no named one gets all.
func TestFailedJobsAreKeptWhole(t *testing.T) {
	const (
		named   = "errors.deadletterqueue.topic.name=dlq.g"
		copies  = "errors.deadletterqueue.copy.record.enable=true"
		headers = "ottla.deadletterqueue.copy.headers.enable=true"
		kept    = ",__dlq.errors.kept=true"
	)
	for _, test := range []struct {
		keys           []string
		named, builtIn string
	}{
		{nil, "[]", "[0:3 1:3,trace=a 2:3145728]"},
		{[]string{"ottla.deadletterqueue.builtin.enable=false"}, "[]", "[]"},
		{[]string{named}, "[0:0" + kept + " 1:0" + kept + " 2:0" + kept + "]", "[0:3 1:3,trace=a 2:3145728]"},
		{[]string{named, copies}, "[0:3 1:3" + kept + " 2:0" + kept + "]", "[1:3,trace=a 2:3145728]"},
		{[]string{named, copies, headers}, "[0:3 1:3,trace=a 2:0" + kept + "]", "[2:3145728]"},
	} {
		inBubble(t, func(f *fixture) {
			f.useSettings(test.keys...)
			f.produce(record.Gzip, job(), job("trace=a"), record.Record{Value: make([]byte, 3<<20)})
			c := f.join(1)
			f.equal("reject", c.say(state.Reject, c.fetch(3)), nil)
			pass(time.Second)
			f.equal(strings.Join(test.keys, " "), []any{f.letters, f.builtIn, f.start}, []any{test.named, test.builtIn, 3})
		})
	}
}

// TestJobIsKeptOnceWhileTheNamedTopicFails: each attempt would otherwise add a copy.
func TestJobIsKeptOnceWhileTheNamedTopicFails(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.useSettings("errors.deadletterqueue.topic.name=dlq.g")
		f.letterErr = errors.New("too few replicas")
		f.produce(record.None, job())
		c := f.join(1)
		f.equal("reject", c.say(state.Reject, c.fetch(1)), nil)
		pass(3500 * time.Millisecond)
		f.change(func() { f.letterErr = nil })
		pass(3500 * time.Millisecond)
		f.equal("letters", []any{len(f.letters), f.builtIn, f.start}, "[1 [0:3] 1]")
	})
}

// TestJobBeyondTheMemoryWaits: it is not given up for a letter without a copy.
func TestJobBeyondTheMemoryWaits(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.useSettings()
		f.produce(record.Gzip, job(), record.Record{Value: make([]byte, 5<<20)})
		c := f.join(1)
		f.equal("reject", c.say(state.Reject, c.fetch(2)), nil)
		pass(1500 * time.Millisecond)
		f.equal("letters, start", []any{f.builtIn, f.start}, "[[0:3] 1]")
		if err := f.Statuses()[0].LettersErr; err == nil || !strings.Contains(err.Error(), "ottla.memory.limit") {
			f.Errorf("the cause is %v", err)
		}
	})
}
