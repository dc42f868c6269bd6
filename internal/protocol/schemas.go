package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// The APIs of the schema registry. Release 0.9.0 has none of them.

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

// Key implements [kmsg.Request].
func (*FetchSchemasRequest) Key() int16 { return FetchSchemasKey }

// ResponseKind implements [kmsg.Request].
func (*FetchSchemasRequest) ResponseKind() kmsg.Response { return new(FetchSchemasResponse) }

// AppendTo implements [kmsg.Request].
func (m *FetchSchemasRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *FetchSchemasRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*FetchSchemasResponse) Key() int16 { return FetchSchemasKey }

// RequestKind implements [kmsg.Response].
func (*FetchSchemasResponse) RequestKind() kmsg.Request { return new(FetchSchemasRequest) }

// AppendTo implements [kmsg.Response].
func (m *FetchSchemasResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *FetchSchemasResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*AlterSchemasRequest) Key() int16 { return AlterSchemasKey }

// ResponseKind implements [kmsg.Request].
func (*AlterSchemasRequest) ResponseKind() kmsg.Response { return new(AlterSchemasResponse) }

// AppendTo implements [kmsg.Request].
func (m *AlterSchemasRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *AlterSchemasRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*AlterSchemasResponse) Key() int16 { return AlterSchemasKey }

// RequestKind implements [kmsg.Response].
func (*AlterSchemasResponse) RequestKind() kmsg.Request { return new(AlterSchemasRequest) }

// AppendTo implements [kmsg.Response].
func (m *AlterSchemasResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *AlterSchemasResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*CallSchemaRegistryRequest) Key() int16 { return CallSchemaRegistryKey }

// ResponseKind implements [kmsg.Request].
func (*CallSchemaRegistryRequest) ResponseKind() kmsg.Response {
	return new(CallSchemaRegistryResponse)
}

// AppendTo implements [kmsg.Request].
func (m *CallSchemaRegistryRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *CallSchemaRegistryRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*CallSchemaRegistryResponse) Key() int16 { return CallSchemaRegistryKey }

// RequestKind implements [kmsg.Response].
func (*CallSchemaRegistryResponse) RequestKind() kmsg.Request { return new(CallSchemaRegistryRequest) }

// AppendTo implements [kmsg.Response].
func (m *CallSchemaRegistryResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *CallSchemaRegistryResponse) ReadFrom(src []byte) error { return readOwn(src, m) }
