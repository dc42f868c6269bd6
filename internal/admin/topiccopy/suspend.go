package topiccopy

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A source may have records that its own settings would refuse now: they were tightened later, or
// the record was compressed. A run that meets one suspends that setting of the destination until
// it ends. It does not do so in advance, since that takes AlterConfigs. The checkpoints have the
// value from before it is suspended, so that the next run restores it after an interruption.

const maxBytesKey = "max.message.bytes"

// A restriction is a setting by which a topic refuses records.
type restriction struct {
	lifted string // the value that accepts all records, and deletes none
	// refuses returns the test for the records that a value may refuse.
	refuses func(value string) func(*kgo.Record) bool
}

var restrictions = map[string]restriction{
	"cleanup.policy": {"", func(policy string) func(*kgo.Record) bool {
		compacted := strings.Contains(policy, "compact")
		return func(r *kgo.Record) bool { return compacted && r.Key == nil }
	}},
	maxBytesKey: {strconv.Itoa(maxBatchBytes), func(value string) func(*kgo.Record) bool {
		limit, err := strconv.Atoi(value)
		return func(r *kgo.Record) bool { return err == nil && limit < maxBatchBytes && batchBytes(r) > limit }
	}},
	"message.timestamp.after.max.ms": {strconv.FormatInt(math.MaxInt64, 10), func(value string) func(*kgo.Record) bool {
		limit, err := strconv.ParseInt(value, 10, 64)
		now := time.Now().UnixMilli() // the broker's clock may be behind
		return func(r *kgo.Record) bool { return err == nil && r.Timestamp.UnixMilli()-now > limit/2 }
	}},
}

// obstructing returns the lifted values of the settings that may refuse a pending record.
func (p *Plan) obstructing() map[string]string {
	lifted := map[string]string{}
	for key := range p.settings.suspendable {
		refuses := restrictions[key].refuses(p.settings.effective[key])
		if slices.ContainsFunc(p.partitions, func(part *partition) bool { return slices.ContainsFunc(part.pending, refuses) }) {
			lifted[key] = restrictions[key].lifted
		}
	}
	return lifted
}

// admitPending suspends the settings that may refuse a pending record. If the cluster forbids that,
// they stay, and a record that they do refuse ends the run.
func (w *writer) admitPending(ctx context.Context) error {
	s, lifted := &w.settings, w.obstructing()
	if len(lifted) == 0 {
		return nil
	}
	for key := range lifted {
		s.suspended[key] = s.effective[key]
		delete(s.suspendable, key)
	}
	if err := w.commitPositions(ctx); err != nil {
		return err
	}
	err := w.alterDestination(ctx, lifted)
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig) {
		for key := range lifted {
			delete(s.suspended, key)
		}
		return nil
	} else if err != nil {
		return err
	}
	maps.Copy(s.effective, lifted)
	if _, ok := lifted[maxBytesKey]; ok { // a client's limit is fixed
		return w.connect(ctx)
	}
	return nil
}

// resumeSuspended takes over the settings that a checkpoint has as suspended, unless they have been
// restored or changed since.
func (s *settings) resumeSuspended(c checkpoint) {
	for key, value := range c.Suspended {
		if r, ok := restrictions[key]; ok && s.effective[key] == r.lifted {
			s.suspended[key] = value
		}
	}
}
