package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
)

// targetTopics are the topics that records go to. Each is looked up before its first record, so
// that a mistyped name creates no topic.
type targetTopics struct {
	*app
	adm         *kadm.Client
	create      bool // --create: create missing topics without asking
	keep        bool // --keep-partitions: the input chooses the partitions
	known       map[string]*targetTopic
	batchLimits sync.Map // max.message.bytes by topic; the client reads it in its own goroutine
	validated   sync.Map // has the topics with schema validation; read likewise
}

// A targetTopic is a topic that was looked up or created.
type targetTopic struct {
	partitions int32
	// grows is set if the topic was created for an input that chooses its partitions. A stream does
	// not say how many there are, so they are added as records name them.
	grows bool
	// client took the topic's last record. A client that has taken none does not follow the topic.
	client *kgo.Client
}

// ensure returns nil if the topic exists, or if the user had it created. If partition is not
// negative, the topic has to have it.
func (t *targetTopics) ensure(ctx context.Context, topic string, partition int32) error {
	target := t.known[topic]
	if target == nil {
		var err error
		if target, err = t.findOrCreate(ctx, topic, partition); err != nil {
			return err
		}
		t.known[topic] = target
		t.readSettings(ctx, topic)
	}
	if partition < target.partitions {
		return nil
	}
	if target.grows {
		return t.grow(ctx, topic, partition)
	}
	hint := fmt.Sprintf("%s has %s, numbered from 0", topic, humanize.Plural(target.partitions, "partition"))
	if t.keep {
		hint += "; see: ottla topic add-partitions --help, or remove --keep-partitions"
	}
	return admin.Failed(fmt.Sprintf("produce to %s-%d", topic, partition), kerr.UnknownTopicOrPartition, "", hint)
}

func (t *targetTopics) findOrCreate(ctx context.Context, topic string, partition int32) (*targetTopic, error) {
	if isGlob(topic) {
		return nil, usagef("produce: %s is not a valid topic name", topic)
	}
	found, missing := t.matchTopics(ctx, t.adm, []string{topic}, false, true)
	switch {
	case missing == nil:
		return &targetTopic{partitions: int32(len(found[0].Partitions))}, nil
	case !errors.Is(missing, kerr.UnknownTopicOrPartition):
		return nil, missing
	case !t.create && !t.Terminal:
		return nil, fmt.Errorf("%w; --create creates it", missing)
	case !t.create:
		if agreed, err := t.confirm(missing.Error() + "; create it"); err != nil || !agreed {
			return nil, cmp.Or(err, missing)
		}
	}
	grows, partitions := t.keep && partition >= 0, int32(-1) // -1 is the broker's default
	if grows {
		// An error here comes again from the creation itself.
		if plan, _ := t.adm.ValidateCreateTopics(ctx, -1, -1, nil, topic); plan[topic].NumPartitions <= partition {
			partitions = partition + 1
		}
	}
	made, err := t.adm.CreateTopic(ctx, partitions, -1, nil, topic)
	if err != nil {
		return nil, admin.Failed("create topic "+topic, err, made.ErrMessage, "")
	}
	if !grows {
		t.note("created %s: %s", topic, humanize.Plural(made.NumPartitions, "partition"))
	}
	return &targetTopic{partitions: made.NumPartitions, grows: grows}, nil
}

// grow adds partitions up to the given one, and waits until the producer knows them. Otherwise the
// producer would fail a record for that partition at once.
func (t *targetTopics) grow(ctx context.Context, topic string, partition int32) error {
	what := fmt.Sprintf("add partition %d to topic %s", partition, topic)
	added, err := t.adm.UpdatePartitions(ctx, int(partition)+1, topic)
	if err = cmp.Or(err, added[topic].Err); err != nil {
		return admin.Failed(what, err, added[topic].ErrMessage, "")
	}
	target := t.known[topic]
	target.partitions = partition + 1
	ctx, cancel := context.WithTimeout(ctx, t.retryTimeout())
	defer cancel()
	for {
		if leader, _, _ := target.client.PartitionLeader(topic, partition); leader >= 0 {
			return nil
		}
		target.client.ForceMetadataRefresh()
		if err := sleep.For(ctx, 20*time.Millisecond); err != nil {
			return admin.Failed(what, err, "", "it has no leader yet; see: "+quote.Command("ottla topic describe", "", topic))
		}
	}
}

// noteGrown reports the final size of the topics that grew with the input.
func (t *targetTopics) noteGrown() {
	for _, name := range slices.Sorted(maps.Keys(t.known)) {
		if target := t.known[name]; target.grows {
			t.note("created %s: %s, enough for the partitions in the input", name, humanize.Plural(target.partitions, "partition"))
		}
	}
}

// readSettings notes the batch limit and the validation of a topic. A producer need not have the
// right to describe them, so an error leaves them unknown.
func (t *targetTopics) readSettings(ctx context.Context, topic string) {
	described, _ := t.adm.DescribeTopicConfigs(ctx, topic)
	settings := map[string]string{}
	for _, resource := range described {
		for _, s := range resource.Configs {
			settings[s.Key] = s.MaybeValue()
			if strings.Contains(s.Key, ".schema.") && strings.HasSuffix(s.Key, ".validation") && strings.EqualFold(s.MaybeValue(), "true") {
				t.validated.Store(topic, true)
			}
		}
	}
	if n, err := strconv.Atoi(settings["max.message.bytes"]); err == nil {
		t.batchLimits.Store(topic, int32(min(max(n, 512), 1<<30))) // kgo's bounds
	}
}

// validates reports whether a topic is known to have schema validation. t may be nil.
func (t *targetTopics) validates(topic string) bool {
	if t == nil {
		return false
	}
	_, ok := t.validated.Load(topic)
	return ok
}

// batchLimit returns how large a batch for the topic may be.
func (t *targetTopics) batchLimit(topic string) int32 {
	if n, known := t.batchLimits.Load(topic); known {
		return n.(int32)
	}
	return 1_000_012 // kgo's default
}
