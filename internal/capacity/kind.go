// Package capacity divides a node's memory among the kinds of state that clients can create, and
// decides whether a principal may create more.
//
// Read the table in this file, then [Claim.Check] for the rule, then [Tracker].
//
// What always holds:
//
//   - Only requests are refused. State that is replayed from a log is charged, also beyond a limit.
//   - Sizes are estimates of live heap, in bytes. The package that owns the state makes them.
//   - That package stores the owning principal with the state. Otherwise each restart would give
//     a principal a new share.
package capacity

import "ottla/internal/config"

// A Kind is a use of memory that has a limit of its own.
type Kind int

// The kinds of state, which have a [Tracker], and then the pools, which their users bound by
// waiting or by evicting.
const (
	Groups       Kind = iota // of all types, with their committed offsets
	Members                  // of groups, with subscriptions and assignments
	Transactions             // transactional ids
	ShareState               // of the share coordinator
	Topics                   // the metadata of topics, partitions and settings, which each node has
	Partitions               // the replicas on one broker
	ACLs
	Users // credentials, quotas and delegation tokens
	Schemas

	Parsing // of schemas
	Requests
	Producers
	Queues
	FetchSessions
	Tables // the buffers of their writer
	Reads  // old records in the page cache, between their load and their response

	stateKinds = Parsing // how many kinds are state
)

// kinds is the division of the memory limit. With the requests of other nodes, which get an eighth
// on top of Requests, the shares add up to five sixths. The rest is for the garbage collector,
// stacks and buffers. Room for a failover is inside each share: see [Tracker.SetPortion].
//
// Tables and reads come out of that rest, so that a broker without them gives up nothing.
var kinds = [...]struct {
	label, noun string
	divisor     int64  // the kind gets this part of the memory limit
	key         string // overrides that, in bytes, if it is positive; empty if there is none
}{
	Groups:        {"groups", "groups and their offsets", 16, "ottla.memory.groups.bytes"},
	Members:       {"members", "group members", 32, "ottla.memory.members.bytes"},
	Transactions:  {"transactions", "transactional ids", 16, "ottla.memory.transactions.bytes"},
	ShareState:    {"share_state", "the state of share groups", 64, "ottla.memory.share.state.bytes"},
	Topics:        {"topics", "topics", 32, "ottla.memory.topics.bytes"},
	Partitions:    {"partitions", "partitions", 12, "ottla.memory.partitions.bytes"},
	ACLs:          {"acls", "ACLs", 128, "ottla.memory.acls.bytes"},
	Users:         {"users", "users", 256, "ottla.memory.users.bytes"},
	Schemas:       {"schemas", "schemas", 32, "ottla.memory.schemas.bytes"},
	Parsing:       {"parsing", "parsing schemas", 16, "ottla.memory.parsing.bytes"},
	Requests:      {"requests", "queued requests", 4, "queued.max.request.bytes"},
	Producers:     {"producers", "idempotent producers", 16, ""},
	Queues:        {"queues", "share sessions and delayed records", 16, ""},
	FetchSessions: {"fetch_sessions", "fetch sessions", 32, ""},
	Tables:        {"tables", "writing tables", 8, "ottla.memory.tables.bytes"},
	Reads:         {"reads", "reading old records", 16, ""},
}

// maxTablesShare caps the default for tables, in bytes: their writer has a fixed number of workers.
const maxTablesShare = 256_000_000

// String returns the kind's label in metrics, which never changes.
func (k Kind) String() string { return kinds[k].label }

// Noun returns what a message calls the kind, after "memory for".
func (k Kind) Noun() string { return kinds[k].noun }

// Key returns the configuration key that sets the kind's limit in bytes; empty if there is none.
func (k Kind) Key() string { return kinds[k].key }

// Share returns the kind's default limit on a node with a memory limit. Both are in bytes.
func (k Kind) Share(memory int64) int64 {
	if k == Tables {
		return min(memory/kinds[k].divisor, maxTablesShare)
	}
	return memory / kinds[k].divisor
}

// Limit returns the kind's limit in bytes: the value of its key if that is set, or else its Share.
func (k Kind) Limit(c *config.Config, memory int64) int64 {
	if key := k.Key(); key != "" && c.Bytes(key) > 0 {
		return c.Bytes(key)
	}
	return k.Share(memory)
}
