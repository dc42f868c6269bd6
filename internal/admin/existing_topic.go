package admin

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/config"
)

// A Difference is a property in which an existing topic is not as it was to be created.
type Difference struct {
	What   string `json:"what" doc:"partitions, replicas, replica assignment, or the key of a setting"`
	Wanted string `json:"wanted"`
	Actual string `json:"actual"`
}

// existingTopic describes a topic that was not created because it exists. It compares only what the
// request names: a default may have been another when the topic was created.
func (c *Cluster) existingTopic(ctx context.Context, wanted *kmsg.CreateTopicsRequestTopic) TopicCreated {
	t := TopicCreated{Name: wanted.Topic, Existed: true}
	topics, err := c.admin.ListTopicsWithInternal(ctx, t.Name)
	actual, found := topics[t.Name]
	switch {
	case err != nil:
	case !found:
		err = kerr.UnknownTopicOrPartition
	default:
		err = actual.Err
	}
	if err != nil {
		t.NotCompared = Failed("describe topic "+t.Name, err, "", "").Error()
		return t
	}
	t.ID, t.Partitions, t.Replicas = ID(actual.ID), int32(len(actual.Partitions)), int16(actual.Partitions.NumReplicas())
	t.Differences = layoutDifferences(wanted, actual)
	if len(wanted.Configs) == 0 {
		return t
	}
	settings, err := c.Settings(ctx, Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: t.Name}, nil)
	if err != nil {
		t.NotCompared = err.Error()
		return t
	}
	t.Differences = append(t.Differences, settingDifferences(wanted.Configs, settings)...)
	return t
}

// layoutDifferences compares the partitions and their replicas.
func layoutDifferences(wanted *kmsg.CreateTopicsRequestTopic, actual kadm.TopicDetail) (out []Difference) {
	if want, have := int(wanted.NumPartitions), len(actual.Partitions); want >= 0 && want != have {
		out = append(out, Difference{"partitions", strconv.Itoa(want), strconv.Itoa(have)})
	}
	var wantedReplicas, actualReplicas []string
	odd := -1 // the replicas of the first partition that has another number than wanted
	for _, p := range actual.Partitions.Sorted() {
		actualReplicas = append(actualReplicas, replicaList(p.Replicas))
		if odd < 0 && len(p.Replicas) != int(wanted.ReplicationFactor) {
			odd = len(p.Replicas)
		}
	}
	if wanted.ReplicationFactor >= 0 && odd >= 0 {
		out = append(out, Difference{"replicas", strconv.Itoa(int(wanted.ReplicationFactor)), strconv.Itoa(odd)})
	}
	for _, p := range wanted.ReplicaAssignment {
		wantedReplicas = append(wantedReplicas, replicaList(p.Replicas))
	}
	if len(wantedReplicas) > 0 && !slices.Equal(wantedReplicas, actualReplicas) {
		out = append(out, Difference{"replica assignment", strings.Join(wantedReplicas, ","), strings.Join(actualReplicas, ",")})
	}
	return out
}

// replicaList formats brokers as --replica-assignment takes them: 1:2:3.
func replicaList(brokers []int32) string { return humanize.JoinIDs(brokers, ":") }

// settingDifferences compares settings with the values in effect, wherever those are set.
func settingDifferences(wanted []kmsg.CreateTopicsRequestTopicConfig, actual []Setting) (out []Difference) {
	for _, w := range wanted {
		d := Difference{What: w.Name, Wanted: deref(w.Value)}
		if i := slices.IndexFunc(actual, func(s Setting) bool { return s.Key == w.Name }); i >= 0 {
			d.Actual = deref(actual[i].Value)
		}
		key := config.Find(kmsg.ConfigResourceTypeTopic, w.Name)
		if d.Wanted != d.Actual && (key == nil || !key.SameValue(d.Wanted, d.Actual)) {
			out = append(out, d)
		}
	}
	return out
}
