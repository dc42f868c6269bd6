package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/admin/rawlog"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
)

// A consumePlan is what `consume` has to read when it begins.
type consumePlan struct {
	client *kgo.Client
	reader *query.Reader
	topics kadm.TopicDetails
	ranges query.Ranges
}

// fetchWait is the default of fetch.max.wait.ms, as in Java.
const fetchWait = 500 * time.Millisecond

// planConsume connects, and finds the topics and their ranges. The caller closes the plan's client.
func (a *app) planConsume(ctx context.Context, c consumeFlags) (p consumePlan, err error) {
	if p.client, err = a.dial(ctx, kgo.MetadataMinAge(retryPause)); err != nil {
		return p, err
	}
	option := p.client.OptValue
	fetcher := rawlog.Fetcher{Client: p.client, ReadCommitted: c.committed, MaxWait: fetchWait, Rack: option(kgo.Rack).(string),
		MinBytes: option(kgo.FetchMinBytes).(int32), MaxBytes: option(kgo.FetchMaxBytes).(int32), PartitionBytes: option(kgo.FetchMaxPartitionBytes).(int32)}
	if a.client.Get("fetch.max.wait.ms") != "" {
		fetcher.MaxWait = option(kgo.FetchMaxWait).(time.Duration)
	}
	if p.reader, err = query.NewReader(c.Query, query.Source{Fetcher: fetcher, Decoder: c.openDecoder(p.client)}); err == nil {
		err = a.awaitRanges(ctx, c, &p)
	}
	if err != nil {
		p.client.Close()
	}
	return p, err
}

// awaitRanges is findRanges, tried again while partitions have no leader that answers.
func (a *app) awaitRanges(ctx context.Context, c consumeFlags, p *consumePlan) error {
	var failed time.Time // for the first time
	for {
		err := a.findRanges(ctx, c, p)
		if err == nil || !admin.IsTransient(err) {
			return err
		}
		if failed.IsZero() {
			failed = time.Now()
			a.note("%s; retrying for %s", err, a.retryTimeout())
		}
		if time.Since(failed) > a.retryTimeout() || sleep.For(ctx, retryPause) != nil {
			return err
		}
	}
}

// topicsToConsume returns the topics that the command line names. There is at least one.
func (a *app) topicsToConsume(ctx context.Context, adm *kadm.Client, c consumeFlags) (kadm.TopicDetails, error) {
	matched, err := a.matchTopics(ctx, adm, c.topics, c.regex, false)
	if err != nil {
		return nil, err
	}
	if len(matched) == 0 {
		hint := "no topic matches; see: ottla topic list"
		if !c.regex && slices.ContainsFunc(c.topics, func(pattern string) bool { return strings.Contains(pattern, ".*") }) {
			hint = "no topic matches the glob; -r treats it as a regular expression"
		}
		return nil, admin.Failed("topic "+strings.Join(c.topics, ", "), kerr.UnknownTopicOrPartition, "", hint)
	}
	topics := kadm.TopicDetails{}
	for _, t := range matched {
		topics[t.Topic] = t
	}
	return topics, nil
}

func (a *app) findRanges(ctx context.Context, c consumeFlags, p *consumePlan) (err error) {
	if p.topics, err = a.topicsToConsume(ctx, kadm.NewClient(p.client), c); err != nil {
		return err
	}
	if p.ranges = p.reader.Ranges(ctx, p.topics); len(p.ranges) == 0 {
		return usagef("consume: %s has no such partition", strings.Join(p.topics.Names(), ", "))
	}
	for _, tp := range slices.SortedFunc(maps.Keys(p.ranges), topicpartition.ByName.Compare) {
		if err := p.ranges[tp].Err; err != nil {
			return admin.Failed("find offsets of "+tp.String(), err, "", "")
		}
	}
	return nil
}
