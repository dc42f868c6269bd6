// Package deadletters replays the dead letters of a share group (KIP-1191): it produces their jobs
// again, marked so that other share groups skip them.
//
// Read [NewPlan], then [Plan.Run]. In a topic that the group names, the progress of replays is the
// committed offsets of [protocol.ReplayGroup]. In a built-in one it is the log start offset, which
// neither expires nor needs another group's ACLs. Both pass a letter only after its job is
// acknowledged. So a replay that is interrupted may repeat jobs, and loses none. Replays of one
// group take turns: see lock.go.
package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A RefusedError says why letters cannot be replayed until the user changes something.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

func refuse(format string, args ...any) error { return &RefusedError{fmt.Sprintf(format, args...)} }

func valueOf(settings []admin.Setting, key string) string {
	for _, s := range settings {
		if s.Key == key && s.Value != nil {
			return *s.Value
		}
	}
	return ""
}

// Options say what to replay.
type Options struct {
	Client  *kgo.Client   // stays the caller's
	Timeout time.Duration // of one step, with its retries
	Group   string
	From    []string // the dead-letter topics; see [admin.Cluster.DeadLetterTopics]
	To      string   // the topic for all jobs; empty for the one that each came from
	Limit   int64    // the most jobs to replay; 0 for all
	Discard bool     // pass the letters without producing their jobs
	// Offsets are those of an earlier plan, so that later letters are left out; may be nil.
	Offsets admin.PlannedOffsets
	// MaxLetterBytes is the most memory for one letter, or 0 for any. A larger one is refused.
	MaxLetterBytes int
	// AuthorizeWrite is for a caller whose client has more rights than its user. It is called once
	// for each topic that gets jobs, and its error fails the plan. It may be nil.
	AuthorizeWrite func(topic string) error
}

// A Replay is what was replayed, or would be.
type Replay struct {
	Group   string   `json:"group"`
	From    string   `json:"from" doc:"the dead-letter topic; several are separated by commas"`
	To      []string `json:"to" doc:"the topics that get the jobs"`
	Jobs    int64    `json:"jobs" doc:"dead letters that are produced again, or discarded"`
	Empty   int64    `json:"empty" doc:"dead letters that are skipped, because they have no copy of their job"`
	More    bool     `json:"more" doc:"further dead letters are left for another replay"`
	Discard bool     `json:"discard,omitempty" doc:"the jobs are given up, and not produced"`
	DryRun  bool     `json:"dry_run,omitempty"`
}

// String returns the object of a sentence: "2 dead letters of group g from dlq.g to jobs".
func (r Replay) String() string {
	text := fmt.Sprintf("%s of group %s", humanize.Plural(r.Jobs, "dead letter"), r.Group)
	if r.From != "" {
		text += " from " + r.From
	}
	if len(r.To) > 0 {
		text += " to " + strings.Join(r.To, ", ")
	}
	return text
}

// A Plan is a replay of the letters that existed when it was made. So a job that fails again is not
// replayed in a loop. It is for one goroutine.
type Plan struct {
	Options
	Preview Replay
	// Refusal has a [*RefusedError] for each partition in which the plan ends early, before a
	// letter that it cannot replay. It is nil if there is none.
	Refusal error

	cluster    *admin.Cluster
	logs       *rawlog.Cluster
	subscribed kadm.OffsetResponses // the share group's start offsets
	spans      []span
	targets    map[string]*target
	firstEmpty string // where the first empty letter is
}

// A target is a topic that gets jobs.
type target struct {
	name       string
	partitions int32
	batchBytes int32
}

// NewPlan reads the letters that no replay has passed yet. It changes nothing.
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	if slices.Contains(o.From, o.To) {
		return nil, refuse("%s is the dead-letter topic: replay to a topic that the workers read", o.To)
	}
	p := &Plan{Options: o, Preview: Replay{Group: o.Group, From: strings.Join(o.From, ", "), To: []string{}, Discard: o.Discard, DryRun: true},
		cluster: admin.New(o.Client, o.Timeout), logs: rawlog.New(o.Client), targets: map[string]*target{}}
	var err error
	if p.subscribed, err = admin.CommittedOffsets(ctx, kadm.NewClient(o.Client), o.Group, true, o.Timeout); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	if len(o.From) == 0 && len(p.subscribed) == 0 {
		return nil, refuse("%s is not a share group that reads a topic which you may describe", o.Group)
	}
	for _, topic := range o.From {
		spans, err := p.unreplayed(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, s := range spans {
			if err := p.addSpan(ctx, s); err != nil {
				return nil, err
			}
		}
	}
	p.Preview.To = append(p.Preview.To, slices.Sorted(maps.Keys(p.targets))...)
	return p, nil
}

// Change returns the plan as front ends display and apply it.
func (p *Plan) Change() *admin.Plan[Replay] {
	verb, what := "replay", p.Preview.String()
	if p.Discard {
		verb = "discard"
	}
	c := &admin.Plan[Replay]{Result: p.Preview, Apply: p.Run, Preview: admin.Preview{
		Action: verb + " " + what, Effects: []string{verb + "s " + what}, Done: verb + "ed " + what, Refusal: p.Refusal,
	}}
	if p.To == "" && !p.Discard {
		flags := ""
		if p.Limit > 0 && p.Preview.Jobs == p.Limit {
			flags = fmt.Sprint("-n ", p.Limit)
		}
		c.Command = quote.Command("ottla group replay", flags, p.Group)
	}
	for _, s := range p.spans {
		c.RestOn(passedByAnother, s.topic, s.partition, s.first)
		c.Offsets.Add(s.topic, s.partition, s.next)
	}
	if p.Preview.Jobs > 0 && p.Discard {
		c.Losses = []string{"the jobs are given up"}
	} else if p.Preview.Jobs > 0 {
		c.Warnings = []string{"consumer groups read the replayed jobs as new records; other share groups skip them"}
	}
	if p.Preview.Empty > 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("the replay skips %s without a copy of the job, the first at %s: "+
			"the job was deleted from its topic, or the group's settings kept no copy", humanize.Plural(p.Preview.Empty, "dead letter"), p.firstEmpty))
	}
	if p.To != "" && p.subscribed[p.To] == nil {
		c.Notef("group %s does not read %s yet; it gets these jobs only with share.auto.offset.reset=earliest", p.Group, p.To)
	}
	if p.Preview.More {
		c.Notef("further dead letters are left for another replay")
	}
	return c
}

const passedByAnother = "another replay has passed these dead letters"

func (p *Plan) cursor(s span) *rawlog.Cursor {
	read := p.logs.Log(topicpartition.ByName{Topic: s.topic, Partition: s.partition})
	return &rawlog.Cursor{RetryFor: p.Timeout, Read: func(ctx context.Context, offset int64) (rawlog.Chunk, error) {
		chunk, err := read(ctx, offset)
		return chunk, admin.Failed(fmt.Sprintf("read %s-%d", s.topic, s.partition), err, "", "")
	}}
}

// errLimit ends the plan of a partition at Options.Limit.
var errLimit = errors.New("the limit is reached")

// errTooLarge ends it at Options.MaxLetterBytes.
var errTooLarge = errors.New("the letter is too large")

// unreplayed returns the parts of a dead-letter topic that no replay has passed.
func (p *Plan) unreplayed(ctx context.Context, topic string) (spans []span, err error) {
	partitions, err := p.partitionCount(ctx, topic)
	if err != nil {
		return nil, err
	}
	progress, err := p.progress(ctx, topic)
	if err != nil {
		return nil, err
	}
	for partition := range partitions {
		s := span{topic: topic, partition: partition}
		log := p.cursor(s)
		if err := log.Refresh(ctx); err != nil {
			return nil, err
		}
		s.first, s.next = log.Start, log.End
		// An offset after the end says nothing about the letters, since the log was truncated.
		if committed := progress[partition].At; committed <= log.End {
			s.first = max(committed, log.Start)
		}
		if planned, ok := p.Offsets[topic][partition]; ok {
			s.next = min(s.next, max(planned, s.first))
		}
		spans = append(spans, s)
	}
	return spans, nil
}

// progress returns the committed offsets of the replays in a topic. A built-in one has none.
func (p *Plan) progress(ctx context.Context, topic string) (map[int32]kadm.OffsetResponse, error) {
	if records.IsDeadLetterTopic(topic) {
		return nil, nil
	}
	committed, err := admin.CommittedOffsets(ctx, kadm.NewClient(p.Client), protocol.ReplayGroup(p.Group), false, p.Timeout)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	return committed[topic], err
}

// addSpan plans the letters of a span, up to the first one that cannot be replayed.
func (p *Plan) addSpan(ctx context.Context, s span) error {
	if of, ok := records.DeadLetterSource(s.topic); ok && s.topic != records.DeadLetterTopic(p.Group, of) {
		return refuse("%s has the jobs of another group than %s, which the replay would delete", s.topic, p.Group)
	}
	var last int64
	err := p.eachLetter(ctx, s, func(l letter) error {
		last = l.offset
		return p.addLetter(ctx, s, l)
	})
	switch {
	case errors.Is(err, errLimit):
		s.next, p.Preview.More = last, true
	case errors.Is(err, errTooLarge):
		s.next, p.Preview.More = last, true
		p.Refusal = errors.Join(p.Refusal, refuse("the replay stops at %s, which needs more than %s of memory; in a terminal, run: %s",
			s.position(last), humanize.Bytes(p.MaxLetterBytes), quote.Command("ottla group replay", "", p.Group)))
	case errors.As(err, new(*RefusedError)):
		s.next, p.Preview.More = last, true
		skip := quote.Command("ottla group seek", fmt.Sprint("--to-offset=", last+1), protocol.ReplayGroup(p.Group), fmt.Sprintf("%s:%d", s.topic, s.partition))
		if records.IsDeadLetterTopic(s.topic) {
			skip = quote.Command("ottla group replay", "--discard -n 1 --from "+s.topic, p.Group)
		}
		p.Refusal = errors.Join(p.Refusal, fmt.Errorf("the replay stops at %s: %w (name a topic with --to; or, once the letters before it are replayed, skip it: %s)",
			s.position(last), err, skip))
	case err != nil:
		return err
	}
	p.spans = append(p.spans, s)
	return nil
}

func (p *Plan) addLetter(ctx context.Context, s span, l letter) error {
	if p.Limit > 0 && p.Preview.Jobs == p.Limit {
		return errLimit
	}
	if p.Discard {
		p.Preview.Jobs++
		return nil
	}
	if l.tooLarge {
		return errTooLarge
	}
	if l.isEmpty() {
		p.Preview.Empty++
		p.firstEmpty = cmp.Or(p.firstEmpty, s.position(l.offset))
		return nil
	}
	if name := cmp.Or(p.To, l.topic); p.targets[name] == nil {
		t, err := p.newTarget(ctx, name)
		if err != nil {
			return err
		}
		p.targets[name] = t
	}
	p.Preview.Jobs++
	return nil
}

// The sizes of a batch in bytes: kgo's bounds, and Kafka's default of max.message.bytes.
const minBatchBytes, maxBatchBytes, defaultBatchBytes = 512, 96 << 20, 1<<20 + 12

// newTarget checks that a topic may get jobs. Any producer to the dead-letter topic can make up a
// letter, so the topic that a letter names must be one of the group's.
func (p *Plan) newTarget(ctx context.Context, name string) (*target, error) {
	if p.To == "" && p.subscribed[name] == nil {
		return nil, refuse("its job is from topic %.249q, which group %s does not read, or which you may not describe", name, p.Group)
	}
	if p.AuthorizeWrite != nil {
		if err := p.AuthorizeWrite(name); err != nil {
			return nil, err
		}
	}
	partitions, err := p.partitionCount(ctx, name)
	if err != nil {
		return nil, err
	}
	settings, err := p.cluster.Settings(ctx, admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, []string{"cleanup.policy", "max.message.bytes"})
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) { // a producer need not see them
		return nil, err
	}
	if p.To == "" && strings.Contains(valueOf(settings, "cleanup.policy"), "compact") {
		return nil, refuse("topic %s is compacted, so the job would replace a newer record with its key", name)
	}
	t := &target{name, partitions, defaultBatchBytes}
	if limit, err := strconv.Atoi(valueOf(settings, "max.message.bytes")); err == nil {
		t.batchBytes = int32(min(max(limit, minBatchBytes), maxBatchBytes))
	}
	return t, nil
}

// partitionCount returns how many partitions a topic has, at least one.
func (p *Plan) partitionCount(ctx context.Context, topic string) (int32, error) {
	topics, err := kadm.NewClient(p.Client).ListTopicsWithInternal(ctx, topic)
	count := len(topics[topic].Partitions)
	if err = cmp.Or(err, topics[topic].Err); err == nil && count == 0 {
		err = kerr.UnknownTopicOrPartition
	}
	return int32(count), admin.Failed("look up topic "+topic, err, "", "")
}
