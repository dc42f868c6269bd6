package admin

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/config"
	"ottla/internal/protocol/records"
)

// A hazard is a way in which a change of a setting loses data.
type hazard struct {
	key   string // of a topic, or else of brokers
	needs string // the cleanup policy without which the key has no effect, or ""
	// loses compares the values in effect. An unknown one counts as the worst case.
	loses func(before, after string) bool
	reach reach
	text  string // for a reach with a limit, %s stands for that
}

// A reach says which records a hazard affects.
type reach string

const (
	futureRecords reach = "future"
	allRecords    reach = "all"
	tooOld        reach = "retention.ms" // these two are the keys of their limits
	tooMany       reach = "retention.bytes"
)

const (
	policyKey   = "cleanup.policy"
	tooOldText  = "records older than %s are deleted"
	tooManyText = "the oldest records of a partition beyond %s are deleted"
)

var hazards = []hazard{
	{"retention.ms", "delete", lowered, tooOld, tooOldText},
	{"retention.bytes", "delete", lowered, tooMany, tooManyText},
	{policyKey, "", gains("delete"), tooOld, tooOldText},
	{policyKey, "", gains("delete"), tooMany, tooManyText},
	{policyKey, "", gains("compact"), allRecords, "compaction deletes all but the latest record of each key, and records without a key are refused"},
	{"min.compaction.lag.ms", "compact", lowered, allRecords, "compaction deletes overwritten records earlier"},
	{"delete.retention.ms", "compact", lowered, allRecords, "tombstones are deleted earlier, so slow consumers may miss them"},
	{"remote.storage.enable", "", func(before, after string) bool { return gains("true")(after, before) }, allRecords, "the records in tiered storage are deleted"},
	{"unclean.leader.election.enable", "", gains("true"), futureRecords, "an out-of-sync replica may become leader, which drops acknowledged records"},
	{config.MinISRKey, "", loweredToOne, futureRecords, "a single replica may acknowledge records, which are lost with its disk"},
	{"ottla.acks.durable", "", gains("false"), futureRecords, "a power loss may drop acknowledged records"},
	{"ottla.disk.emergency.retention", "", gains("true"), futureRecords, "a full disk deletes records before their retention ends"},
	{"ottla.retention.from.arrival", "", gains("false"), futureRecords, "records with old timestamps are deleted at once, such as those of a backfill, a copy or a restore"},
}

// limit reads a limit, of which a negative one is none.
func limit(text string, ifUnknown int64) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return ifUnknown
	case n < 0:
		return math.MaxInt64
	}
	return n
}

func lowered(before, after string) bool { return limit(after, 0) < limit(before, math.MaxInt64) }

func loweredToOne(before, after string) bool { return lowered(before, after) && limit(after, 0) <= 1 }

// gains returns the comparison for a value that is, or a list that has, a harmful word.
func gains(word string) func(before, after string) bool {
	return func(before, after string) bool { return !has(before, word) && mayHave(after, word) }
}

func has(list, word string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(item string) bool { return strings.EqualFold(strings.TrimSpace(item), word) })
}

func mayHave(list, word string) bool { return list == unknown || has(list, word) }

// keyOn returns the name that the hazard's key has on a kind of resource, or "" if it has none.
func (h hazard) keyOn(kind kmsg.ConfigResourceType) string {
	switch k := config.Find(kmsg.ConfigResourceTypeTopic, h.key); {
	case kind == kmsg.ConfigResourceTypeTopic && k != nil, kind == kmsg.ConfigResourceTypeBroker && k == nil:
		return h.key
	case kind == kmsg.ConfigResourceTypeBroker && len(k.Synonyms) > 0:
		return k.Synonyms[0].Name // the others cannot be set dynamically
	}
	return ""
}

// says returns the text of the hazard, given the value of its limit.
func (h hazard) says(value string) string {
	switch {
	case h.reach != tooOld && h.reach != tooMany:
		return h.text
	case value == unknown:
		return fmt.Sprintf(h.text, "the limit of "+h.reach)
	}
	return fmt.Sprintf(h.text, InWords(kmsg.ConfigResourceTypeTopic, string(h.reach), value))
}

// Hazards says how a change of one setting may lose data, in topics of which nothing else is known.
// An empty value is one that is not known.
func Hazards(key, before, after string) (texts []string) {
	for _, h := range hazards {
		if h.key == key && h.loses(before, after) {
			texts = append(texts, h.says(map[reach]string{reach(key): after}[h.reach]))
		}
	}
	return texts
}

// hazards returns those that an edit brings to the resource.
func (v view) hazards(e Edit) (found []hazard) {
	for _, h := range hazards {
		key := h.keyOn(v.Kind)
		if _, named := e.value(h.keyOn(e.Kind)); !named || key == "" || !h.loses(v.value(key, Edit{}), v.value(key, e)) {
			continue
		}
		if v.isBrokers() || h.needs == "" || mayHave(v.value(policyKey, e), h.needs) { // a topic may have a policy of its own
			found = append(found, h)
		}
	}
	return found
}

// limit returns the value of a hazard's limit after an edit; unknown if it has none.
func (v view) limit(h hazard, e Edit) string {
	if h.reach != tooOld && h.reach != tooMany {
		return unknown
	}
	return v.value(hazard{key: string(h.reach)}.keyOn(v.Kind), e)
}

// horizon is how far ahead a plan counts the records that retention by time deletes. Nobody would
// notice a mistake sooner.
const horizon = time.Hour

// An exposure is a hazard with its limit, and the partitions that it begins to apply to.
type exposure struct {
	text       string
	reach      reach
	limit      int64
	partitions kadm.TopicsSet
	incomplete bool // there may be further ones
}

// exposures are by their texts.
type exposures map[string]*exposure

// of returns the exposure to a hazard, given the value of its limit; nil if there is no limit.
func (all exposures) of(h hazard, value string) *exposure {
	text := h.says(value)
	if all[text] == nil && limit(value, 0) < math.MaxInt64 {
		all[text] = &exposure{text: text, reach: h.reach, limit: limit(value, 0), partitions: kadm.TopicsSet{}}
	}
	return all[text]
}

// topics returns the sorted names of the topics of each exposure.
func (all exposures) topics() map[string][]string {
	topics := map[string][]string{}
	for text, x := range all {
		topics[text] = slices.Sorted(maps.Keys(x.partitions))
	}
	return topics
}

// add adds the partitions of a topic that an edit exposes on the broker of a view.
func (all exposures) add(v view, t kadm.TopicDetail, e Edit) {
	for _, h := range v.hazards(e) {
		x := all.of(h, v.limit(h, e))
		if x == nil {
			continue
		}
		x.incomplete = x.incomplete || len(t.Partitions) == 0 // AlterConfigs on a topic does not imply Describe
		for id, p := range t.Partitions {
			if v.brokerID == "" || slices.ContainsFunc(p.Replicas, func(id int32) bool { return strconv.Itoa(int(id)) == v.brokerID }) {
				x.partitions.Add(t.Topic, id)
			}
		}
	}
}

// report adds a loss to a plan for each exposure that affects records, and a note for the others.
func (p *Planner) report(ctx context.Context, plan *Preview, all exposures) {
	for _, text := range slices.Sorted(maps.Keys(all)) {
		x, when := all[text], ""
		if x.reach == futureRecords {
			plan.Losses = append(plan.Losses, text)
			continue
		}
		if x.reach == tooOld {
			when = " within the next hour"
		}
		switch n, topics := p.count(ctx, x); {
		case x.incomplete:
			plan.Losses = append(plan.Losses, text+": the number of records is unknown")
		case len(topics) == 1 && p.SeesTopic(topics[0]):
			plan.Losses = append(plan.Losses, fmt.Sprintf("%s: up to %s of topic %s%s", text, humanize.Plural(n, "record"), topics[0], when))
		case len(topics) > 0:
			plan.Losses = append(plan.Losses, fmt.Sprintf("%s: up to %s of %s%s", text, humanize.Plural(n, "record"), humanize.Plural(len(topics), "topic"), when))
		default:
			plan.Notef("%s: no existing record is affected%s", text, when)
		}
	}
}

// count returns how many records an exposure affects at most, and in which topics. It counts
// offsets, of which compaction and transactions leave some without a record. If it cannot count
// all, it marks the exposure as incomplete.
func (p *Planner) count(ctx context.Context, x *exposure) (n int64, topics []string) {
	if len(x.partitions) == 0 {
		return 0, nil
	}
	rule := StartRule{Kind: "end"}
	if kept := x.limit - horizon.Milliseconds(); x.reach == tooOld && kept > 0 {
		rule = StartRule{"time", max(time.Now().UnixMilli()-kept, 0)}
	}
	at, _ := FindLandmarks(ctx, p.c.admin, x.partitions.Topics(), rule) // the offsets are missing then
	if rule.Kind == "time" {
		at.End = at.After
	}
	var fits kadm.TopicsSet
	if x.reach == tooMany {
		fits = p.within(ctx, x.partitions, x.limit)
	}
	for _, t := range x.partitions.Sorted() {
		before := n
		for _, id := range t.Partitions {
			start, hasStart := at.Start.Lookup(t.Topic, id)
			end, hasEnd := at.End.Lookup(t.Topic, id)
			if !hasStart || !hasEnd || start.Err != nil || end.Err != nil {
				x.incomplete = true
			} else if !fits.Lookup(t.Topic, id) {
				n += max(end.Offset-start.Offset, 0)
			}
		}
		if n > before {
			topics = append(topics, t.Topic)
		}
	}
	return n, topics
}

// within returns those of the partitions that are known to have at most so many bytes.
func (p *Planner) within(ctx context.Context, partitions kadm.TopicsSet, bytes int64) (fits kadm.TopicsSet) {
	if p.c.IsDeniedDescribe(ctx) {
		return nil
	}
	const tiered = "remote.storage.enable" // then the disks have only a part
	settings, _ := p.c.Describe(ctx, kmsg.ConfigResourceTypeTopic, partitions.Topics(), tiered)
	var exceeds kadm.TopicsSet
	p.c.eachReplica(ctx, partitions, func(r kadm.DescribedLogDirPartition) {
		if fits.Add(r.Topic, r.Partition); r.Size > bytes || settings[r.Topic] == nil || has(deref(settings[r.Topic][tiered].Value), "true") {
			exceeds.Add(r.Topic, r.Partition)
		}
	})
	exceeds.Each(func(topic string, id int32) { fits.Delete(topic, id) })
	return fits
}

// hasHiddenTopics reports whether there may be topics that the user cannot describe.
func (p *Planner) hasHiddenTopics(ctx context.Context) (hidden bool) {
	topics, err := p.topics()
	if err != nil || p.c.IsDeniedDescribe(ctx) {
		return true
	}
	p.c.eachReplica(ctx, nil, func(r kadm.DescribedLogDirPartition) {
		hidden = hidden || !topics.Has(r.Topic) && !records.HasReservedName(r.Topic) && !records.IsClusterTopic(r.Topic)
	})
	return hidden
}

// eachReplica calls f for the replicas of some partitions, or of all, on the brokers that respond.
func (c *Cluster) eachReplica(ctx context.Context, partitions kadm.TopicsSet, f func(kadm.DescribedLogDirPartition)) {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	brokers, _ := c.admin.DescribeAllLogDirs(ctx, partitions) // the others are missing
	brokers.Each(func(d kadm.DescribedLogDir) { d.Topics.Each(f) })
}
