package server

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/host/localapi"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/quota"
)

// A mutationQuota limits how fast clients create and delete partitions (KIP-599).
type mutationQuota struct {
	view   *view.View
	quotas *quota.Meters
}

// strictSince has the versions from which a client understands that it has used up its quota for
// changes. Older ones are only delayed. Source: KIP-599.
var strictSince = map[kmsg.Key]int16{kmsg.CreateTopics: 6, kmsg.DeleteTopics: 5, kmsg.CreatePartitions: 3}

// mutate has the controller carry out a request that makes or deletes partitions, if the sender's
// quota allows that, and says in the answer for how long it is to wait.
func (q *mutationQuota) mutate(ctx context.Context, req kmsg.Request, do func() (kmsg.Response, error)) (kmsg.Response, error) {
	since, counts := strictSince[kmsg.Key(req.Key())]
	if !counts || q.quotas.Rules() == nil {
		return do()
	}
	// The charge comes first, so that requests at the same time do not all pass.
	img, client := q.view.Image(), localapi.ChargedClient(ctx)
	asked := q.mutations(img, req, nil)
	delay, allowed := q.quotas.Mutate(client, asked, req.GetVersion() >= since, time.Now())
	var resp kmsg.Response
	if allowed {
		var err error
		if resp, err = do(); err != nil {
			return nil, err
		}
		delay, _ = q.quotas.Mutate(client, q.mutations(img, req, refusedTopics(resp))-asked, false, time.Now())
	} else {
		resp = protocol.ErrorAnswer(req, kerr.ThrottlingQuotaExceeded.Code)
	}
	if r, ok := resp.(kmsg.SetThrottleResponse); ok && delay > 0 {
		r.SetThrottle(int32(min(delay, time.Hour).Milliseconds()) + 1)
	}
	return resp, nil
}

// refusedTopics returns the names of the topics that an answer did not make or enlarge.
func refusedTopics(resp kmsg.Response) map[string]bool {
	refused := map[string]bool{}
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		for i := range resp.Topics {
			refused[resp.Topics[i].Topic] = resp.Topics[i].ErrorCode != 0
		}
	case *kmsg.CreatePartitionsResponse:
		for i := range resp.Topics {
			refused[resp.Topics[i].Topic] = resp.Topics[i].ErrorCode != 0
		}
	}
	return refused
}

// mutations returns how many partitions a request would make or delete, besides those of topics
// that were refused.
func (q *mutationQuota) mutations(img *metadata.Image, req kmsg.Request, refused map[string]bool) (partitions int) {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		for i := range req.Topics {
			if t := &req.Topics[i]; !refused[t.Topic] {
				partitions += cmp.Or(max(int(t.NumPartitions), len(t.ReplicaAssignment)), q.view.Static.Int("num.partitions"))
			}
		}
	case *kmsg.CreatePartitionsRequest:
		for i := range req.Topics {
			if t := img.TopicByName(req.Topics[i].Topic); t != nil && !refused[t.Name] {
				partitions += max(0, int(req.Topics[i].Count)-t.PartitionCount())
			}
		}
	case *kmsg.DeleteTopicsRequest:
		for i := range req.Topics {
			t := img.Topic(req.Topics[i].TopicID)
			if name := req.Topics[i].Topic; name != nil {
				t = img.TopicByName(*name)
			}
			if t != nil {
				partitions += t.PartitionCount()
			}
		}
		for _, name := range req.TopicNames {
			if t := img.TopicByName(name); t != nil {
				partitions += t.PartitionCount()
			}
		}
	}
	return partitions
}
