package broker

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// createTopicsVersion is the version of the broker's own CreateTopics requests.
const createTopicsVersion = 7

// createTopics forwards the request to the controller. It answers when this broker knows the topics
// too, or after creationWait. So a client that creates a topic and then asks the same broker for it
// finds it. Apache does not wait, and its clients have to try again.
func (n *Node) createTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	resp := n.forward(ctx, req).(*kmsg.CreateTopicsResponse)
	if req.ValidateOnly {
		return resp
	}
	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			continue
		}
		if n.awaitTopic(ctx, t.Topic, t.TopicID) != nil {
			break
		}
	}
	return resp
}

// awaitTopic waits until this broker's metadata has the topic. With an id that is not zero, a
// deleted topic of the same name does not count.
func (n *Node) awaitTopic(ctx context.Context, topic string, id uuid.UUID) error {
	for {
		img, changed := n.images.current()
		if t := img.TopicByName(topic); t != nil && (id.IsZero() || t.ID == id) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
