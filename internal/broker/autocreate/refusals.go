package autocreate

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/protocol/records"
)

// A Refusal is a topic that clients have asked for, and that the controller does not create.
type Refusal struct {
	Topic  string
	Reason string
	// Factor is the replication factor for which there are too few brokers, or -1 if that is the
	// controller's default. It is 0 if the reason is another.
	Factor int
	// FactorKey is the setting that has asked for Factor. It is empty if Factor is 0, or if a
	// client has chosen it.
	FactorKey   string
	First, Last time.Time // of the attempts
}

const (
	// keepRefusal is how long a refusal is kept after the last attempt. Clients give up, and their
	// owners then look for the cause.
	keepRefusal = 10 * time.Minute
	// maxRefusals bounds the refusals of topics whose names clients choose, and so the lines that
	// they cause in the log. maxReason bounds a reason, in bytes.
	maxRefusals, maxReason = 100, 1000
)

// refusals are the last refusal of each topic. The zero value is ready for many goroutines.
type refusals struct {
	mu      sync.Mutex
	byTopic map[string]Refusal
}

// note takes an attempt whose First is not set yet, and reports whether its reason is new.
func (r *refusals) note(attempt Refusal) (isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known, ok := r.byTopic[attempt.Topic]
	if !ok && len(r.byTopic) >= maxRefusals && !records.IsInternal(attempt.Topic) {
		return false
	}
	if r.byTopic == nil {
		r.byTopic = map[string]Refusal{}
	}
	attempt.First = cmp.Or(known.First, attempt.Last)
	r.byTopic[attempt.Topic] = attempt
	return attempt.Reason != known.Reason
}

// IsForbidden reports whether an error code of a creation is one that a client of Metadata gets, so
// that it does not wait for the topic.
func IsForbidden(code int16) bool {
	return code == kerr.PolicyViolation.Code || code == kerr.InvalidTopicException.Code
}

// noteRefusal notes and logs a result for one of the requested topics, if no retry will change it.
func (a *Creator) noteRefusal(requested []kmsg.CreateTopicsRequestTopic, t *kmsg.CreateTopicsResponseTopic) {
	r := Refusal{Topic: t.Topic, Last: time.Now()}
	switch why := kerr.TypedErrorForCode(t.ErrorCode); {
	case why == kerr.InvalidReplicationFactor:
		i := slices.IndexFunc(requested, func(req kmsg.CreateTopicsRequestTopic) bool { return req.Topic == t.Topic })
		if i < 0 || a.isForming(a.view.Image()) {
			return
		}
		if r.Factor = int(requested[i].ReplicationFactor); r.Factor == -1 || r.Factor == int(a.NewTopic(t.Topic).ReplicationFactor) {
			r.FactorKey = factorKey(t.Topic)
		}
	case why == kerr.InvalidConfig, why == kerr.InvalidPartitions:
	case IsForbidden(t.ErrorCode) && records.IsInternal(t.Topic): // the clients of a coordinator are not told
	default:
		return
	}
	if r.Reason = humanize.Truncate(reasonOf(t), maxReason); a.refusals.note(r) {
		a.logger.Warn("clients wait for a topic that cannot be created", "topic", r.Topic, "error", r.Reason)
	}
}

// Refusals returns the topics that clients have lately asked for, and that still cannot be created,
// by name. It forgets the others.
func (a *Creator) Refusals() []Refusal {
	img := a.view.Image()
	a.refusals.mu.Lock()
	defer a.refusals.mu.Unlock()
	maps.DeleteFunc(a.refusals.byTopic, func(topic string, r Refusal) bool {
		return time.Since(r.Last) > keepRefusal || img.TopicByName(topic) != nil || r.Factor > 0 && r.Factor <= img.UsableBrokers()
	})
	return slices.SortedFunc(maps.Values(a.refusals.byTopic), func(x, y Refusal) int { return cmp.Compare(x.Topic, y.Topic) })
}
