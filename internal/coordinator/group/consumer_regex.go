package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/coordinator/pattern"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// To match a client's regular expression against thousands of topics may take minutes, so no
// machine does that. What the expression in a heartbeat matches comes with it, see [Op.Match]. When
// topics come or go a task matches those of the group again, and also every now and then, because
// what a client may see can change. Members get what is new with a later heartbeat, as from
// Apache's coordinators.

// MatchTopics is a task: to match regular expressions against the names of all topics. The answer
// comes as a [Matched].
type MatchTopics struct {
	group       string
	expressions []string
	image       *metadata.Image
	may         func(topic string) bool // see Op.MayDescribe
	maxSteps    int                     // ottla.regex.max.steps
}

// Matched is what a [MatchTopics] has found. It is answered with nil.
type Matched struct {
	*MatchTopics
	topics map[string][]string // by expression, sorted
}

// Run matches the expressions. It leaves out those that it does not get to before stop is closed.
func (t *MatchTopics) Run(stop <-chan struct{}) Matched {
	found := Matched{t, map[string][]string{}}
	for _, expression := range t.expressions {
		topics := []string{}
		re, err := pattern.Compile(expression, t.maxSteps) // an error: another coordinator accepted it
		for topic := range t.image.Topics() {
			select {
			case <-stop:
				return found
			default:
			}
			if err == nil && re.MatchString(topic.Name) && (t.may == nil || t.may(topic.Name)) {
				topics = append(topics, topic.Name)
			}
		}
		found.topics[expression] = topics
	}
	return found
}

// Match finds what the regular expression in a heartbeat matches, unless stop is closed before. It
// is to be called before the operation is submitted.
func (op *Op) Match(stop <-chan struct{}, img *metadata.Image, c *config.Config) {
	if req, ok := op.Request.(*kmsg.ConsumerGroupHeartbeatRequest); ok && req.SubscribedTopicRegex != nil && *req.SubscribedTopicRegex != "" {
		op.matched = (&MatchTopics{"", []string{*req.SubscribedTopicRegex}, img, op.MayDescribe, c.Int("ottla.regex.max.steps")}).Run(stop)
	}
}

// forgetRegex deletes the match of a regular expression that no member has any more.
func (g *consumerGroup) forgetRegex(regex string) {
	if g.regexes[regex] == nil || g.tally.regexes[regex] > 0 {
		return
	}
	g.m.tombstone(&records.ConsumerGroupRegularExpressionKey{GroupID: g.id, RegularExpression: regex})
}

// resolveRegexes takes over what came with the heartbeat, and reports whether that is new. It has
// the group's other expressions matched if that is due.
//
// later is an expression that came together with new names. It waits for the next heartbeat. Only
// librdkafka mixes the two, and expects the topics of the names by themselves first.
func (g *consumerGroup) resolveRegexes(op Op, later string) (changed bool) {
	before := g.later
	g.later = Matched{}
	var due []string
	for _, re := range slices.Sorted(maps.Keys(g.tally.regexes)) {
		known := g.regexes[re]
		switch {
		case known == nil && re == later:
			g.later = op.matched
		case known != nil && known.offset >= g.m.topicsSince && g.isFresh(known):
		case op.matched.topics[re] != nil:
			changed = g.takeMatch(re, op.matched) || changed
		case before.topics[re] != nil:
			changed = g.takeMatch(re, before) || changed
		default:
			due = append(due, re)
		}
	}
	if len(due) > 0 && g.matching == nil {
		g.matching = &MatchTopics{g.id, due, g.m.image, op.MayDescribe, g.m.settings.RegexMaxSteps}
		g.m.out.Tasks = append(g.m.out.Tasks, g.matching)
	}
	return changed
}

// matched takes over what a task has found. Only the machine that gave the task does.
func (m *Machine) matched(found Matched) {
	g := m.consumer(found.group)
	if g == nil || g.matching != found.MatchTopics {
		return
	}
	g.matching = nil
	changed := false
	for _, re := range found.expressions {
		if m.writable && g.tally.regexes[re] > 0 && found.topics[re] != nil {
			changed = g.takeMatch(re, found) || changed
		}
	}
	if changed {
		g.noteTopicsChanged()
		g.nextEpoch()
	}
}

// takeMatch takes over what an expression matches, and reports whether that is new.
func (g *consumerGroup) takeMatch(re string, found Matched) (changed bool) {
	known, topics := g.regexes[re], found.topics[re]
	if known != nil && slices.Equal(topics, known.topics) && g.isFresh(known) {
		known.offset = found.image.Offset
		return false
	}
	changed = known == nil && len(topics) > 0 || known != nil && !slices.Equal(topics, known.topics)
	g.m.write(&records.ConsumerGroupRegularExpressionKey{GroupID: g.id, RegularExpression: re},
		&records.ConsumerGroupRegularExpressionValue{Topics: topics, Version: found.image.Offset, Timestamp: g.m.nowMs()}, 0)
	return changed
}

// isFresh reports whether a match is younger than group.consumer.regex.refresh.interval.ms. One of
// the future is not: the clock went back.
func (g *consumerGroup) isFresh(r *regexMatch) bool {
	age := g.m.nowMs() - r.atMs
	return age >= 0 && age < g.m.settings.RegexRefreshInterval.Milliseconds()
}
