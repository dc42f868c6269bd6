package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/quote"
)

// A TopicCreated is a topic that was, or with DryRun would be, created.
type TopicCreated struct {
	Name       string            `json:"name"`
	ID         string            `json:"id,omitempty"`
	Partitions int32             `json:"partitions"`
	Replicas   int16             `json:"replicas"`
	Configs    map[string]string `json:"configs,omitempty" doc:"the effective configuration"`
	Existed    bool              `json:"existed" doc:"it already existed, and --if-not-exists was given"`
	DryRun     bool              `json:"dry_run,omitempty"`

	Differences []Difference `json:"differences,omitempty" doc:"how an existing topic differs from the request"`
	NotCompared string       `json:"not_compared,omitempty" doc:"why a topic that existed was not compared with all of the request"`
}

// CreateRequest returns a request for topics that differ only in their names. For -1 partitions or
// replicas the brokers take their own settings.
func CreateRequest(names []string, partitions int32, replicas int16, configs map[string]string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, replicas
		for _, key := range slices.Sorted(maps.Keys(configs)) {
			c := kmsg.NewCreateTopicsRequestTopicConfig()
			c.Name, c.Value = key, kmsg.StringPtr(configs[key])
			t.Configs = append(t.Configs, c)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// CreateTopics creates topics, or has the broker check the request if that says so. It returns
// those that were created, nil if no broker answered, and an error for each other. With ifNot, a
// topic that exists is no error, and is compared with the request.
func (c *Cluster) CreateTopics(ctx context.Context, req *kmsg.CreateTopicsRequest, ifNot bool) ([]TopicCreated, error) {
	req.TimeoutMillis = c.timeoutMs()
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, Failed("create topics", err, "", "")
	}
	wanted := map[string]*kmsg.CreateTopicsRequestTopic{}
	for i := range req.Topics {
		wanted[req.Topics[i].Topic] = &req.Topics[i]
	}
	created := []TopicCreated{}
	var names []string // of the new topics
	var errs []error
	for _, t := range resp.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		if errors.Is(err, kerr.TopicAlreadyExists) && ifNot && wanted[t.Topic] != nil {
			created = append(created, c.existingTopic(ctx, wanted[t.Topic]))
			continue
		}
		if err != nil {
			errs = append(errs, CreateFailed(t.Topic, err, t.ErrorMessage))
			continue
		}
		is := TopicCreated{Name: t.Topic, ID: ID(t.TopicID), Partitions: t.NumPartitions, Replicas: t.ReplicationFactor, Configs: map[string]string{}, DryRun: req.ValidateOnly}
		for _, s := range t.Configs {
			if s.Value != nil {
				is.Configs[s.Name] = *s.Value
			}
		}
		created, names = append(created, is), append(names, t.Topic)
	}
	if len(names) > 0 && !req.ValidateOnly {
		c.awaitTopics(ctx, names)
	}
	return created, errors.Join(errs...)
}

// CreateFailed reports that a topic was not created, with the broker's message if it gave one.
func CreateFailed(topic string, err error, message *string) error {
	text, hint := deref(message), ""
	switch {
	case errors.Is(err, kerr.TopicAlreadyExists):
		text, hint = "", "add --if-not-exists, or see: "+quote.Command("ottla topic describe", "", topic)
	case errors.Is(err, kerr.InvalidConfig):
		hint = nearTopicKey(text)
	case errors.Is(err, kerr.InvalidReplicationFactor):
		hint = "ottla broker list shows how many brokers there are"
	case errors.Is(err, kerr.InvalidTopicException) && strings.Contains(text, "collides"):
		hint = "'.' and '_' collide in topic names"
	case errors.Is(err, kerr.InvalidTopicException) && strings.Contains(text, "letter case"):
		hint = "choose another name, or put log.dirs on a case-sensitive volume"
	case errors.Is(err, kerr.InvalidTopicException):
		hint = "a topic name has at most 249 letters, digits, '.', '_' and '-'"
	case isTooManyPartitions(err, text):
		hint = tooManyPartitionsHint
	}
	return Failed("create topic "+topic, err, text, hint)
}

const tooManyPartitionsHint = "one request creates at most 10,000 partitions; add the others in further steps"

// isTooManyPartitions recognizes that refusal by Kafka's message, which does not name the limit.
func isTooManyPartitions(err error, message string) bool {
	return errors.Is(err, kerr.PolicyViolation) && strings.HasPrefix(message, "Excessively large number of partitions")
}

// A PartitionsAdded is a topic that was, or with DryRun would be, given more partitions.
type PartitionsAdded struct {
	Topic  string `json:"topic"`
	Before int    `json:"before"`
	After  int    `json:"after"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// AddPartitions gives a topic as many partitions as p says, or has the broker check that.
func (c *Cluster) AddPartitions(ctx context.Context, p PartitionsAdded) error {
	what := fmt.Sprintf("increase topic %s to %d partitions", p.Topic, p.After)
	update := c.admin.UpdatePartitions
	if p.DryRun {
		update = c.admin.ValidateUpdatePartitions
	}
	resp, err := update(ctx, p.After, p.Topic)
	if err != nil {
		return Failed(what, err, "", "")
	}
	r := resp[p.Topic]
	hint := fmt.Sprintf("it has %d; partitions can only be added", p.Before)
	if isTooManyPartitions(r.Err, r.ErrMessage) {
		hint = tooManyPartitionsHint
	}
	return Failed(what, r.Err, r.ErrMessage, hint)
}

// A Deleted is a topic, group or user that was, or with DryRun would be, deleted.
type Deleted struct {
	Name    string `json:"name"`
	Missing bool   `json:"missing" doc:"it did not exist, and --if-exists was given"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

// DeleteTopics deletes topics with all their records. It returns an error for each that it was
// asked to delete, nil if it did.
func (c *Cluster) DeleteTopics(ctx context.Context, names ...string) (map[string]error, error) {
	resp, err := c.admin.DeleteTopics(ctx, names...)
	errs := map[string]error{}
	for _, r := range resp {
		errs[r.Topic] = Failed("delete topic "+r.Topic, r.Err, r.ErrMessage, "")
	}
	return errs, Failed("delete topics", err, "", "")
}

// DeleteGroups deletes groups with all their offsets, as DeleteTopics does topics. Groups with
// members stay.
func (c *Cluster) DeleteGroups(ctx context.Context, names ...string) (map[string]error, error) {
	resp, err := c.admin.DeleteGroups(ctx, names...)
	errs := map[string]error{}
	for _, r := range resp {
		errs[r.Group] = Failed("delete group "+r.Group, r.Err, r.ErrMessage, GroupHint(r.Err, r.Group))
	}
	return errs, Failed("delete groups", err, "", "")
}

// GroupHint returns the next step if err says that the group has members, else "".
func GroupHint(err error, name string) string {
	switch {
	case errors.Is(err, kerr.NonEmptyGroup), errors.Is(err, kerr.GroupSubscribedToTopic), errors.Is(err, kerr.UnknownMemberID):
		return "stop its members first; see: " + quote.Command("ottla group describe", "", quote.Glob(name))
	}
	return ""
}
