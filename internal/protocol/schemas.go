package protocol

import "ottla/internal/base/uuid"

// The APIs of the schema registry.

// A FetchSchemasRequest reads _schemas at its leader, for the registry of another broker. Unlike
// Fetch it tells the log end offset. The fields are those of registry.Position.
type FetchSchemasRequest struct {
	own
	TopicID   uuid.UUID
	Offset    int64
	LastEpoch int32
	Purged    int64
	WaitMs    int32 // if positive, the response has no batches, and comes when there are some
}

// A FetchSchemasResponse has the fields of registry.Fetched.
type FetchSchemasResponse struct {
	own
	ErrorCode          int16
	TopicID            uuid.UUID
	Purged             int64
	Reset              bool
	HighWatermark, End int64
	Batches            []byte
	Compacted          int64
}

// An AlterSchemasRequest forwards an authorized write to the leader of _schemas.
type AlterSchemasRequest struct {
	own
	Command []byte // JSON, defined by package registry
}

// An AlterSchemasResponse has the outcome of a forwarded write.
type AlterSchemasResponse struct {
	own
	ErrorCode int16  // UNSUPPORTED_ENDPOINT_TYPE if the broker's registry is off
	Response  []byte // JSON, defined by package registry
}

// A CallSchemaRegistryRequest carries a request of the registry's REST API, which is authorized for
// the connection's principal. So ottla's own clients need no second address and authentication.
type CallSchemaRegistryRequest struct {
	own
	Method string
	URI    string // the escaped path, with the query
	Body   []byte
}

// A CallSchemaRegistryResponse carries the response of the REST API.
type CallSchemaRegistryResponse struct {
	own
	ErrorCode int16 // UNSUPPORTED_ENDPOINT_TYPE if the broker's registry is off
	Status    int16 // of HTTP
	Body      []byte
}
