package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/broker/autocreate"
	"ottla/internal/metadata"
)

// A Metadata request may create the topics that it names.

// wantsCreation reports whether the request may create a topic that does not exist.
func (b *Broker) wantsCreation(req *kmsg.MetadataRequest) bool {
	if !b.createsTopics(req) {
		return false
	}
	img := b.view.Image()
	for i := range req.Topics {
		if name := req.Topics[i].Topic; name != nil && img.TopicByName(*name) == nil {
			return true
		}
	}
	return false
}

// createsTopics reports whether the request asks for topics to be created, and this broker does so.
func (b *Broker) createsTopics(req *kmsg.MetadataRequest) bool {
	return (req.Version < 4 || req.AllowAutoTopicCreation) && b.view.Config().Bool("auto.create.topics.enable")
}

// createMissing creates the request's missing topics with the default settings, and waits until
// this broker knows them. Some clients cannot cope with an error in their first answer. It
// returns the error codes of the topics that a policy, a limit or a collision of names forbids.
func (b *Broker) createMissing(ctx context.Context, req *kmsg.MetadataRequest) (forbidden map[string]int16) {
	var topics []kmsg.CreateTopicsRequestTopic
	img := b.view.Image()
	for i := range req.Topics {
		name := req.Topics[i].Topic
		if name == nil || img.TopicByName(*name) != nil || metadata.CheckTopicName(*name) != nil ||
			!b.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Describe, *name) || !b.mayCreate(auth.Quietly(ctx), *name) {
			continue
		}
		topics = append(topics, b.Topics.NewTopic(*name))
	}
	if len(topics) == 0 {
		return nil
	}
	forbidden = map[string]int16{}
	for _, t := range b.Topics.Create(ctx, topics) {
		if autocreate.IsForbidden(t.ErrorCode) {
			forbidden[t.Topic] = t.ErrorCode
		}
	}
	return forbidden
}

func (b *Broker) mayCreate(ctx context.Context, topic string) bool {
	return b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.Create) || b.authorizer.AllowsTopic(ctx, auth.Create, topic)
}
