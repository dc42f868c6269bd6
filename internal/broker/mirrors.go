package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/mirror"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// sourceTimeout bounds a request that waits for a mirror's source, and so blocks its connection.
const sourceTimeout = protocol.MirrorTimeoutMs * time.Millisecond

// codeAndMessage is [errcode.WithMessage] for the private APIs, whose messages are never null.
func codeAndMessage(err error) (code int16, message string) {
	code, text := errcode.WithMessage(err)
	return code, *text
}

// alterMirror checks the source of a new or changed mirror, and forwards the request.
func (b *Broker) alterMirror(ctx context.Context, req *protocol.AlterMirrorRequest) *protocol.AlterMirrorResponse {
	resp := new(protocol.AlterMirrorResponse)
	if err := b.checkMirror(ctx, req); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp
	}
	return b.forwarder.Forward(ctx, req).(*protocol.AlterMirrorResponse)
}

// checkMirror fills in the id of the source's cluster, and by default whether schemas follow.
func (b *Broker) checkMirror(ctx context.Context, req *protocol.AlterMirrorRequest) (err error) {
	img := b.view.Image()
	switch {
	case !b.authorizer.AllowsCluster(ctx, auth.Alter):
		return kerr.ClusterAuthorizationFailed
	case b.forwarder.FollowsApache():
		return errcode.New(kerr.UnsupportedVersion, "The active controller runs Apache Kafka, which has no mirrors. Move the controllers to ottla first.")
	case req.Op == protocol.CreateMirror && !img.AllOttla(): // the controller may be Apache Kafka's
		return errcode.New(kerr.UnsupportedVersion, "%s", img.WhyNotAllOttla("Mirrors"))
	case req.Op != protocol.CreateMirror && (req.Op != protocol.UpdateMirror || req.KeepSourceConfig):
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	req.Spec.SourceClusterID, err = b.Mirrors.CheckSource(ctx, &req.Spec)
	if err != nil || !req.DefaultSchemas {
		return err
	}
	return b.Mirrors.ChooseSchemas(ctx, &req.Spec, b.SchemasLog.IsEmpty)
}

// describeMirrors responds to administrators, and to the other brokers.
func (b *Broker) describeMirrors(ctx context.Context, req *protocol.DescribeMirrorsRequest) *protocol.DescribeMirrorsResponse {
	if req.TopicsOnly {
		img := b.view.Image()
		// A client may own subjects of the registry without any right to its topic.
		return &protocol.DescribeMirrorsResponse{MetadataOffset: img.Offset, Mirrors: mirror.DescribeTopics(img, func(topic string) bool {
			return topic == records.SchemasTopic || b.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Describe, topic)
		})}
	}
	if !b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.ClusterAction) && !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		return &protocol.DescribeMirrorsResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}
	}
	return &protocol.DescribeMirrorsResponse{MetadataOffset: b.view.Image().Offset, Mirrors: b.Mirrors.Describe(req), Notes: b.Mirrors.Notes(req.Mirror)}
}

// askSource calls ask within sourceTimeout, if the client may alter the cluster.
func askSource[T any](ctx context.Context, b *Broker, ask func(context.Context) (T, error)) (result T, err error) {
	if !b.authorizer.AllowsCluster(ctx, auth.Alter) {
		return result, kerr.ClusterAuthorizationFailed
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	return ask(ctx)
}

func (b *Broker) probeMirror(ctx context.Context, req *protocol.ProbeMirrorRequest) *protocol.ProbeMirrorResponse {
	resp, err := askSource(ctx, b, func(ctx context.Context) (*protocol.ProbeMirrorResponse, error) {
		return b.Mirrors.Probe(ctx, req.Mirror)
	})
	if err != nil {
		resp = new(protocol.ProbeMirrorResponse)
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	}
	return resp
}

func (b *Broker) syncMirror(ctx context.Context, req *protocol.SyncMirrorRequest) *protocol.SyncMirrorResponse {
	resp, err := askSource(ctx, b, func(ctx context.Context) (*protocol.SyncMirrorResponse, error) {
		return b.Mirrors.Sync(ctx, req)
	})
	if err != nil {
		resp = new(protocol.SyncMirrorResponse)
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	}
	return resp
}

func (b *Broker) fetchMirrorSource(ctx context.Context, req *protocol.FetchMirrorSourceRequest) *protocol.FetchMirrorSourceResponse {
	resp, err := askSource(ctx, b, func(ctx context.Context) (*protocol.FetchMirrorSourceResponse, error) {
		if !b.authorizer.AllowsTopic(ctx, auth.Read, req.Topic) {
			return nil, kerr.TopicAuthorizationFailed
		}
		return b.Mirrors.FetchSource(ctx, req)
	})
	if err != nil {
		resp = new(protocol.FetchMirrorSourceResponse)
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	}
	return resp
}

// CallGroups sends a request to this broker's group coordinator, with the rights of the node.
func (b *Broker) CallGroups(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx = auth.AsNode(ctx)
	if req, ok := req.(*kmsg.DescribeShareGroupOffsetsRequest); ok {
		return b.describeShareGroupOffsets(ctx, req), nil
	}
	answer := make(chan kmsg.Response, 1)
	b.Groups.Handle(ctx, req, func(resp kmsg.Response) { answer <- resp })
	select {
	case resp := <-answer:
		return resp, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
