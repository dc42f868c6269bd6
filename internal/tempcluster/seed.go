package tempcluster

import (
	"cmp"
	"context"
	"fmt"

	"ottla/internal/metadata"
	"ottla/internal/schema"
	"ottla/internal/schema/registry/state"
)

// A Topic is one to create. A count of 0 means the cluster's default.
type Topic struct {
	Name       string
	Partitions int32
	Replicas   int16
	Settings   map[string]string
}

// CreateTopic creates a topic, and waits until every running node serves it.
func (c *Cluster) CreateTopic(ctx context.Context, t Topic) error {
	settings := map[string]*string{}
	for key, value := range t.Settings {
		settings[key] = &value
	}
	created, err := c.admin.CreateTopic(ctx, cmp.Or(t.Partitions, -1), cmp.Or(t.Replicas, -1), settings, t.Name)
	if err != nil {
		return fmt.Errorf("create topic %q: %w %s", t.Name, err, created.ErrMessage)
	}
	return c.awaitImages(ctx, func(img *metadata.Image) bool { return img.TopicByName(t.Name) != nil })
}

// awaitImages waits until the metadata of every running node is as wanted.
func (c *Cluster) awaitImages(ctx context.Context, wanted func(*metadata.Image) bool) error {
	for _, n := range c.Running() {
		if err := n.View().Await(ctx, wanted); err != nil {
			return fmt.Errorf("wait for the metadata of node %d: %w", n.View().NodeID, err)
		}
	}
	return nil
}

// A Schema is one to register.
type Schema struct {
	Subject, Type, Text string // an empty Type means AVRO
}

// RegisterSchema adds a version to a subject.
func (c *Cluster) RegisterSchema(ctx context.Context, s Schema) error {
	n, err := c.anyNode()
	if err == nil {
		content := state.Content{Type: schema.Type(s.Type), Text: s.Text}
		_, err = n.Broker().Schemas.Execute(ctx, &state.Command{Op: state.Register, Scope: s.Subject, Named: s.Subject, Submission: state.Submission{Content: content}})
	}
	if err != nil {
		return fmt.Errorf("register a schema of subject %q: %w", s.Subject, err)
	}
	return nil
}
