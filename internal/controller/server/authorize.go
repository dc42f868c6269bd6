package server

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/controller/client"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// permissions passes on the requests to the controller, or the parts of them, that their senders
// may make.
type permissions struct {
	view       *view.View
	authorizer *security.Authorizer
}

// answerAllowed answers a request to the controller as far as its sender may make it. It takes out
// the topics and other resources that are refused, passes the rest to answer, and adds the refusals
// to its answer. Source: Kafka's ControllerApis.
func (p *permissions) answerAllowed(ctx context.Context, req kmsg.Request, answer client.Call) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		return p.createAllowed(ctx, req, answer)
	case *kmsg.DeleteTopicsRequest:
		return p.deleteAllowed(ctx, req, answer)
	case *kmsg.CreatePartitionsRequest:
		return p.enlargeAllowed(ctx, req, answer)
	case *kmsg.AlterConfigsRequest:
		return p.replaceAllowed(ctx, req, answer)
	case *kmsg.IncrementalAlterConfigsRequest:
		return p.alterAllowed(ctx, req, answer)
	case *kmsg.DescribeConfigsRequest, *kmsg.DescribeACLsRequest: // their handlers authorise them
		return answer(ctx, req)
	case *kmsg.CreateDelegationTokenRequest, *kmsg.RenewDelegationTokenRequest, *kmsg.ExpireDelegationTokenRequest:
		if refused := p.authorizer.RefuseTokenRequest(ctx, req); refused != nil {
			return refused, nil
		}
	}
	if op := clusterOperation(req); op != auth.UnknownOperation && !p.authorizer.AllowsCluster(ctx, op) {
		refusal := kerr.ClusterAuthorizationFailed
		if p.authorizer.Loading() {
			refusal = kerr.UnknownServerError // as in Apache: the sender is to ask again
		}
		return protocol.ErrorAnswer(req, refusal.Code), nil
	}
	return answer(ctx, req)
}

// clusterOperation returns what the sender must be allowed to do to the cluster.
func clusterOperation(req kmsg.Request) auth.Operation {
	switch req.(type) {
	case *kmsg.FetchRequest: // of the metadata log
		return auth.ClusterAction
	case *kmsg.DescribeClusterRequest: // tells about controllers
		return auth.Alter
	}
	if api, ok := protocol.Lookup(req.Key()); ok {
		return auth.Operation(api.Operation)
	}
	return auth.UnknownOperation
}

// part divides the elements of a request into those that are allowed and those that are refused.
func part[T any](all []T, may func(*T) bool) (allowed, refused []T) {
	for i := range all {
		if may(&all[i]) {
			allowed = append(allowed, all[i])
		} else {
			refused = append(refused, all[i])
		}
	}
	return allowed, refused
}

func (p *permissions) createAllowed(ctx context.Context, req *kmsg.CreateTopicsRequest, answer client.Call) (kmsg.Response, error) {
	all := p.authorizer.AllowsCluster(auth.Quietly(ctx), auth.Create)
	times := map[string]int{}
	for i := range req.Topics {
		times[req.Topics[i].Topic]++
	}
	rest := *req
	var refused []kmsg.CreateTopicsRequestTopic
	rest.Topics, refused = part(req.Topics, func(t *kmsg.CreateTopicsRequestTopic) bool {
		impossible := times[t.Topic] > 1 || t.Topic == quorum.Topic // the controller says so
		// The id opens what remote storage has of another topic, which no ACL on this name covers.
		if _, _, restored := protocol.Restored(t); restored && !impossible && !p.authorizer.AllowsCluster(ctx, auth.Alter) {
			return false
		}
		onlyForNodes := records.IsDeadLetterTopic(t.Topic) // the owner of its source is charged for it
		return all && !onlyForNodes || impossible || p.authorizer.AllowsTopic(ctx, auth.Create, t.Topic)
	})
	resp, err := answer(ctx, &rest)
	if err != nil {
		return nil, err
	}
	out := resp.(*kmsg.CreateTopicsResponse)
	for i := range out.Topics {
		if t := &out.Topics[i]; t.ErrorCode == 0 && !p.authorizer.AllowsTopic(auth.Quietly(ctx), auth.DescribeConfigs, t.Topic) {
			t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor = kerr.TopicAuthorizationFailed.Code, -1, -1
			t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
		}
	}
	for _, r := range refused {
		t := kmsg.NewCreateTopicsResponseTopic()
		t.Topic, t.ErrorCode, t.ErrorMessage = r.Topic, kerr.TopicAuthorizationFailed.Code, kmsg.StringPtr("Authorization failed.")
		out.Topics = append(out.Topics, t)
	}
	return out, nil
}

// deleteAllowed tells nobody of a topic whether it exists, or what it is called, who may not
// describe it.
func (p *permissions) deleteAllowed(ctx context.Context, req *kmsg.DeleteTopicsRequest, answer client.Call) (kmsg.Response, error) {
	if p.authorizer.AllowsCluster(auth.Quietly(ctx), auth.Delete) {
		return answer(ctx, req)
	}
	img := p.view.Image()
	rest := *req
	rest.Topics, rest.TopicNames = nil, nil
	var refused []kmsg.DeleteTopicsResponseTopic
	refuse := func(name *string, id [16]byte, why *kerr.Error) {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID, t.ErrorCode = name, id, why.Code
		refused = append(refused, t)
	}
	// mayDelete refuses a topic that the client gave by name.
	mayDelete := func(name string) bool {
		switch {
		case !p.authorizer.AllowsTopic(ctx, auth.Describe, name):
			refuse(&name, [16]byte{}, kerr.TopicAuthorizationFailed)
		case img.TopicByName(name) == nil:
			refuse(&name, [16]byte{}, kerr.UnknownTopicOrPartition)
		case !p.authorizer.AllowsTopic(ctx, auth.Delete, name):
			refuse(&name, [16]byte{}, kerr.TopicAuthorizationFailed)
		default:
			return true
		}
		return false
	}
	for _, name := range req.TopicNames {
		if mayDelete(name) {
			rest.TopicNames = append(rest.TopicNames, name)
		}
	}
	for _, t := range req.Topics {
		known := img.Topic(t.TopicID)
		switch {
		case t.Topic != nil:
			if !mayDelete(*t.Topic) {
				continue
			}
		case known == nil && t.TopicID != [16]byte{}:
			refuse(nil, t.TopicID, kerr.UnknownTopicID)
			continue
		case known != nil && !p.authorizer.AllowsTopic(ctx, auth.Delete, known.Name):
			name := &known.Name
			if !p.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Describe, known.Name) {
				name = nil
			}
			refuse(name, t.TopicID, kerr.TopicAuthorizationFailed)
			continue
		}
		rest.Topics = append(rest.Topics, t)
	}
	resp, err := answer(ctx, &rest)
	if err != nil {
		return nil, err
	}
	out := resp.(*kmsg.DeleteTopicsResponse)
	out.Topics = append(out.Topics, refused...)
	return out, nil
}

func (p *permissions) enlargeAllowed(ctx context.Context, req *kmsg.CreatePartitionsRequest, answer client.Call) (kmsg.Response, error) {
	rest := *req
	var refused []kmsg.CreatePartitionsRequestTopic
	rest.Topics, refused = part(req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) bool {
		return p.authorizer.AllowsTopic(ctx, auth.Alter, t.Topic)
	})
	resp, err := answer(ctx, &rest)
	if err != nil {
		return nil, err
	}
	out := resp.(*kmsg.CreatePartitionsResponse)
	for _, r := range refused {
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic, t.ErrorCode = r.Topic, kerr.TopicAuthorizationFailed.Code
		out.Topics = append(out.Topics, t)
	}
	return out, nil
}

func (p *permissions) replaceAllowed(ctx context.Context, req *kmsg.AlterConfigsRequest, answer client.Call) (kmsg.Response, error) {
	rest := *req
	var refused []kmsg.AlterConfigsResponseResource
	rest.Resources, _ = part(req.Resources, func(r *kmsg.AlterConfigsRequestResource) bool {
		var deadLetterTopic *string
		for _, c := range r.Configs {
			if c.Name == metadata.DeadLetterTopicKey {
				deadLetterTopic = c.Value
			}
		}
		refusal, ok := p.mayAlter(ctx, r.ResourceType, r.ResourceName, deadLetterTopic)
		if !ok {
			refused = append(refused, refusal)
		}
		return ok
	})
	resp, err := answer(ctx, &rest)
	if err != nil {
		return nil, err
	}
	out := resp.(*kmsg.AlterConfigsResponse)
	out.Resources = append(out.Resources, refused...)
	return out, nil
}

func (p *permissions) alterAllowed(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest, answer client.Call) (kmsg.Response, error) {
	rest := *req
	var refused []kmsg.IncrementalAlterConfigsResponseResource
	rest.Resources, _ = part(req.Resources, func(r *kmsg.IncrementalAlterConfigsRequestResource) bool {
		var deadLetterTopic *string
		for _, c := range r.Configs {
			if c.Name == metadata.DeadLetterTopicKey && c.Op != kmsg.IncrementalAlterConfigOpDelete {
				deadLetterTopic = c.Value
			}
		}
		refusal, ok := p.mayAlter(ctx, r.ResourceType, r.ResourceName, deadLetterTopic)
		if !ok {
			refused = append(refused, kmsg.IncrementalAlterConfigsResponseResource(refusal))
		}
		return ok
	})
	resp, err := answer(ctx, &rest)
	if err != nil {
		return nil, err
	}
	out := resp.(*kmsg.IncrementalAlterConfigsResponse)
	out.Resources = append(out.Resources, refused...)
	return out, nil
}

// mayAlter reports whether the session in ctx may change a configuration, and otherwise returns the
// refusal. deadLetterTopic is nil unless the change sets one. The controller refuses a change that
// has a key twice.
func (p *permissions) mayAlter(ctx context.Context, kind kmsg.ConfigResourceType, name string, deadLetterTopic *string) (refusal kmsg.AlterConfigsResponseResource, ok bool) {
	refusal = kmsg.NewAlterConfigsResponseResource()
	refusal.ResourceType, refusal.ResourceName = kind, name
	if err := p.refuseAlter(ctx, kind, name); err != nil {
		refusal.ErrorCode = err.Code
	} else if kind == kmsg.ConfigResourceTypeGroupConfig && deadLetterTopic != nil {
		if why := p.refuseDeadLetters(ctx, name, strings.TrimSpace(*deadLetterTopic)); why != "" {
			refusal.ErrorCode, refusal.ErrorMessage = kerr.TopicAuthorizationFailed.Code, &why
			p.authorizer.LogRefusal(ctx, "denied a dead-letter topic", why)
		}
	}
	return refusal, refusal.ErrorCode == 0
}

// refuseDeadLetters returns why the session in ctx may not send a group's dead letters to a topic,
// or "". Brokers write and create that topic as themselves, so the permissions are checked here.
// Kafka checks none. A name that is stored already needs none either.
func (p *permissions) refuseDeadLetters(ctx context.Context, group, topic string) string {
	img := p.view.Image()
	switch {
	case topic == "" || topic == img.DeadLetterTopic(group):
	case !p.authorizer.AllowsTopic(ctx, auth.Write, topic):
		return fmt.Sprintf("Dead letters need the permission WRITE on the topic %.250s.", topic)
	case img.TopicByName(topic) != nil || !p.view.Config().Bool(metadata.DeadLetterAutoCreateKey):
	case !p.authorizer.AllowsCluster(auth.Quietly(ctx), auth.Create) && !p.authorizer.AllowsTopic(ctx, auth.Create, topic):
		return fmt.Sprintf("A broker would create the dead-letter topic %.250s, which needs the permission CREATE on it.", topic)
	}
	return ""
}

// refuseAlter returns why the session in ctx may not change a configuration, or nil. Brokers and
// client metrics belong to the cluster.
func (p *permissions) refuseAlter(ctx context.Context, kind kmsg.ConfigResourceType, name string) *kerr.Error {
	switch metadata.ResourceType(kind) {
	case metadata.TopicConfig:
		if !p.authorizer.AllowsTopic(ctx, auth.AlterConfigs, name) {
			return kerr.TopicAuthorizationFailed
		}
	case metadata.GroupConfig:
		if !p.authorizer.Allows(ctx, auth.AlterConfigs, auth.Group, name) {
			return kerr.GroupAuthorizationFailed
		}
	default:
		if !p.authorizer.AllowsCluster(ctx, auth.AlterConfigs) {
			return kerr.ClusterAuthorizationFailed
		}
	}
	return nil
}
