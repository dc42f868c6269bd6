package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
	"ottla/internal/schema/registry"
)

// maxSchemasWait bounds how long a FetchSchemas request blocks its connection.
const maxSchemasWait = 30 * time.Second

// fetchSchemas reads _schemas for the registry of another broker.
func (b *Broker) fetchSchemas(ctx context.Context, req *protocol.FetchSchemasRequest) *protocol.FetchSchemasResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.ClusterAction) {
		return &protocol.FetchSchemasResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}
	}
	from := registry.Position{TopicID: req.TopicID, Offset: req.Offset, LastEpoch: req.LastEpoch, Purged: req.Purged}
	f, err := b.SchemasLog.FetchHere(ctx, from, min(time.Duration(req.WaitMs)*time.Millisecond, maxSchemasWait))
	return &protocol.FetchSchemasResponse{
		ErrorCode: errcode.Of(err), TopicID: f.TopicID, Purged: f.Purged, Reset: f.Reset, HighWatermark: f.HighWatermark, End: f.End, Batches: f.Batches,
		Compacted: f.Compacted,
	}
}

// alterSchemas carries out a write that the registry of another broker has forwarded.
func (b *Broker) alterSchemas(ctx context.Context, req *protocol.AlterSchemasRequest) *protocol.AlterSchemasResponse {
	switch {
	case !b.authorizer.AllowsCluster(ctx, auth.ClusterAction):
		return &protocol.AlterSchemasResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}
	case b.Schemas == nil:
		return &protocol.AlterSchemasResponse{ErrorCode: kerr.UnsupportedEndpointType.Code}
	}
	response, err := b.Schemas.ExecuteForwarded(ctx, req.Command)
	if err != nil {
		return &protocol.AlterSchemasResponse{ErrorCode: kerr.InvalidRequest.Code}
	}
	return &protocol.AlterSchemasResponse{Response: response}
}

// callSchemaRegistry passes a request to the registry's REST API, which authorizes it.
func (b *Broker) callSchemaRegistry(ctx context.Context, req *protocol.CallSchemaRegistryRequest) *protocol.CallSchemaRegistryResponse {
	if b.SchemasAPI == nil {
		return &protocol.CallSchemaRegistryResponse{ErrorCode: kerr.UnsupportedEndpointType.Code}
	}
	status, body := b.SchemasAPI.Call(ctx, req.Method, req.URI, req.Body)
	return &protocol.CallSchemaRegistryResponse{Status: int16(status), Body: body}
}
