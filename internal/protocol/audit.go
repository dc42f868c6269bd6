package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// The APIs and tagged fields of the audit trail. Every controller of ottla has the APIs, at any
// level of ottla.version.

// A ReportAuditRequest gives a controller entries of the audit trail. It may be repeated.
type ReportAuditRequest struct {
	own
	Lines []byte // see docs/reference/format/audit.md
}

// A ReportAuditResponse says that the controller has the entries in memory.
type ReportAuditResponse struct {
	own
	ErrorCode int16
}

// A DescribeAuditRequest asks for the newest entries that the client may see.
type DescribeAuditRequest struct {
	own
	Filter    []byte // an audit.Filter as JSON; empty for all changes
	Limit     int32  // of the entries
	TimeoutMs int32  // how long a broker waits for an active controller
}

// A DescribeAuditResponse has entries, the newest first.
type DescribeAuditResponse struct {
	own
	ErrorCode int16
	Entries   []byte // an array of audit.Entry as JSON
	More      bool   // there are older ones
}

// The numbers of the tagged fields. Each has one byte, 1.
const (
	administrativeTag = 10_150
	optionalTag       = 10_151
)

// MarkAdministrative says in the tags of an OffsetCommit or InitProducerId request that an
// administrator resets offsets or aborts a transaction. Applications send the same requests, and
// theirs are not audited.
func MarkAdministrative(tags *kmsg.Tags) { tags.Set(administrativeTag, []byte{1}) }

// IsAdministrative reports whether MarkAdministrative was called.
func IsAdministrative(tags *kmsg.Tags) bool { return FindTag(tags, administrativeTag) != nil }

// MarkOptional says that the sender of a request continues if it is denied. The broker then logs no
// denial.
func MarkOptional(req *kmsg.DescribeConfigsRequest) { req.UnknownTags.Set(optionalTag, []byte{1}) }

// IsOptional reports whether MarkOptional was called.
func IsOptional(req *kmsg.DescribeConfigsRequest) bool {
	return FindTag(&req.UnknownTags, optionalTag) != nil
}

// Timeout implements [kmsg.TimeoutRequest].
func (m *DescribeAuditRequest) Timeout() int32 { return m.TimeoutMs }

// SetTimeout implements [kmsg.TimeoutRequest].
func (m *DescribeAuditRequest) SetTimeout(ms int32) { m.TimeoutMs = ms }
