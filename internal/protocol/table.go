package protocol

import (
	"slices"
	"strings"
	"time"

	"ottla/internal/base/humanize"
)

// The APIs of Apache Iceberg tables, which need ottla on all nodes. The metadata log has a
// [Table] as JSON; see docs/reference/format/tables.md.

// A TableMode says how records become rows.
type TableMode string

// The modes. All but the first make a current-state table.
const (
	TableAppend    TableMode = "append"     // a row for each record
	TableLastValue TableMode = "last-value" // a row for each key
	TableDebezium  TableMode = "debezium"   // records are Debezium's envelopes
	TableCanal     TableMode = "canal"      // records are Canal's flat JSON
)

// FollowsDatabase reports whether the table's source is a database, and not its topic.
func (m TableMode) FollowsDatabase() bool { return m == TableDebezium || m == TableCanal }

// TableValues says how a table decodes values. By default a value is decoded if it has a schema id
// or Kafka Connect's schema, and otherwise stays bytes.
type TableValues string

// The choices beside the default.
const (
	JSONValues  TableValues = "json"  // other values are JSON objects, whose fields become columns
	BytesValues TableValues = "bytes" // no value is decoded
)

// A TableSpec is what a user chooses about a table. Only IntervalMs, Upkeep, RetentionMs,
// HistoryMs and ConnectorChecked can change.
type TableSpec struct {
	Name  string    `json:"name"` // in the catalog; unique in the cluster
	Topic string    `json:"topic"`
	Mode  TableMode `json:"mode"`
	// Subject types values that are plain JSON, by its latest schema. It may be empty.
	Subject string `json:"subject,omitempty"`
	// SourceTable selects one database.table of a topic of Canal. If it is empty, the topic must
	// have only one.
	SourceTable string `json:"sourceTable,omitempty"`
	IntervalMs  int64  `json:"intervalMs,omitempty"` // see Interval; 0 is the default
	// Upkeep has the writer merge small files, expire snapshots and delete its orphans.
	Upkeep bool `json:"upkeep"`

	Values TableValues `json:"values,omitempty" own:"added"`
	// RetentionMs is how long an append table keeps a row, by its timestamp; 0 is for ever.
	RetentionMs int64 `json:"retentionMs,omitempty" own:"added"`
	HistoryMs   int64 `json:"historyMs,omitempty" own:"added"` // see History; 0 is the default
	// ConnectorChecked is a user's word that Debezium has the [DebeziumSettings].
	ConnectorChecked bool `json:"connectorChecked,omitempty" own:"added"`
}

// History returns how long upkeep keeps a snapshot after it was replaced.
func (s TableSpec) History() time.Duration {
	if s.HistoryMs == 0 {
		return time.Hour
	}
	return time.Duration(s.HistoryMs) * time.Millisecond
}

// Interval returns the time within which a record is to become a row.
func (s TableSpec) Interval() time.Duration {
	switch {
	case s.IntervalMs != 0:
		return time.Duration(s.IntervalMs) * time.Millisecond
	case s.Mode == TableAppend:
		return time.Minute
	}
	return 5 * time.Minute
}

// TableName returns the default name of a topic's table. Query engines split names at dots, need
// quotes for hyphens, and disagree about case.
func TableName(topic string) string {
	return strings.NewReplacer(".", "_", "-", "_").Replace(strings.ToLower(topic))
}

// A TablePlacement says where a table is. It comes from the settings of the broker that creates
// the table, and never changes. It has no credentials.
type TablePlacement struct {
	// Catalog is the URL of an external REST catalog; empty for the built-in one.
	Catalog   string `json:"catalog,omitempty"`
	Warehouse string `json:"warehouse,omitempty"`
	Namespace string `json:"namespace"`
	// Store is the URL of the object store, with its parameters. Location is the table's directory
	// in it, as Iceberg writes locations. No other table has ever had it.
	Store    string `json:"store"`
	Location string `json:"location"`
	// Node is the only broker that has the store, a local directory; -1 if all have it.
	Node int32 `json:"node"`
}

// A Table is the definition of a table. Its progress is not here, but in the table itself.
type Table struct {
	// ID is a random UUID, as Kafka prints them. It tells the table from an earlier one of the same
	// name, and from one that another cluster writes.
	ID        string         `json:"id"`
	TopicID   string         `json:"topicId"`
	Spec      TableSpec      `json:"spec"`
	Placement TablePlacement `json:"placement"`
	CreatedMs int64          `json:"createdMs"` // since 1970
	// Level is that of ottla.version when the table was created, or 0 if that was below 3. A table
	// keeps the columns that its level gives a record.
	Level OttlaVersion `json:"level,omitempty" own:"added"`
	// Version rises with each change, except those of Pointer and Compacted.
	Version int64      `json:"version"`
	Pause   TablePause `json:"pause,omitzero"`
	// Accepted are the latest pauses that a user has answered with their remedy, oldest first and
	// without their messages.
	Accepted []TablePause `json:"accepted,omitempty"`
	Rebuild  TableRebuild `json:"rebuild,omitzero" own:"added"`
	// Compacted is the first range of which an append table lacks rows. It needs level 4 of
	// ottla.version.
	Compacted TableCompacted `json:"compacted,omitzero" own:"added"`
	// Pointer is the location of the current metadata file in the built-in catalog. It is empty
	// before the first commit, and with an external catalog.
	Pointer string `json:"pointer,omitempty"`
}

// A TableCompacted is a range of offsets, from From up to To, of which compaction had removed
// records before a table read them.
type TableCompacted struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"from"`
	To        int64 `json:"to"`
}

// IsZero reports whether there is no such range.
func (c TableCompacted) IsZero() bool { return c.To == 0 }

// IsPaused reports whether nothing may be committed to the table.
func (t *Table) IsPaused() bool { return t.Pause.Cause != "" }

// Accepts reports whether a user has answered the pause that had this cause and evidence with its
// remedy.
func (t *Table) Accepts(cause TableCause, evidence string) bool {
	return slices.ContainsFunc(t.Accepted, func(p TablePause) bool { return p.Cause == cause && p.Evidence == evidence })
}

// Limits of a [TablePause], in bytes.
const (
	MaxTableMessage  = 1024
	MaxTableEvidence = 256
)

// A TablePause says why a table is paused. It is zero for one that is not.
type TablePause struct {
	Cause TableCause `json:"cause"`
	// Message says what happened, in a clause without the remedy.
	Message string `json:"message,omitempty"`
	// Evidence identifies the incident, so that its remedy excuses no other. Only writers interpret
	// it. They must derive the same text when they meet the incident again: for example the table's
	// snapshot id for a gap, or the partition and offset of a record.
	Evidence string `json:"evidence,omitempty"`
	SinceMs  int64  `json:"sinceMs"` // since 1970; set by the controller
}

// A TableCause is a kind of pause.
type TableCause string

// The causes.
const (
	TableByUser            TableCause = "user"
	TableGap               TableCause = "gap"                // unread records were deleted
	TableMissedTombstones  TableCause = "missed_tombstones"  // compaction may have removed unread ones
	TableDiverged          TableCause = "diverged"           // the log has lost records that the table has
	TableRolledBack        TableCause = "rolled_back"        // to an earlier snapshot
	TableBadRecord         TableCause = "bad_record"         // a change cannot be applied
	TablePartitionsChanged TableCause = "partitions_changed" // only stored by older releases
	TableNoSpace           TableCause = "no_space"           // the rest of the disk is left to the logs
	TableTopicDeleted      TableCause = "topic_deleted"      // and perhaps created again
	TableForeign           TableCause = "foreign"            // the catalog's table is another, or was dropped
	TableUnsupported       TableCause = "unsupported"        // another engine's change, such as equality deletes
)

// A TableRemedy is what a user accepts in order to resume a table. It is the name of a flag of
// `ottla table resume`. Without one, the writer checks again, and pauses if the cause remains.
type TableRemedy string

// The remedies.
const (
	AcceptGap        TableRemedy = "accept-gap"        // continue with the records that remain
	AcceptDivergence TableRemedy = "accept-divergence" // keep the rows, and continue where the logs differ
	AcceptRollback   TableRemedy = "accept-rollback"   // continue at the offsets of the current snapshot
	SkipRecord       TableRemedy = "skip-record"       // continue behind that one record
)

// Remedy returns the remedy that answers a cause; empty if there is none.
func (c TableCause) Remedy() TableRemedy {
	switch c {
	case TableGap, TableMissedTombstones:
		return AcceptGap
	case TableDiverged:
		return AcceptDivergence
	case TableRolledBack:
		return AcceptRollback
	case TableBadRecord:
		return SkipRecord
	}
	return ""
}

// A TableOp is a change of a table's definition.
type TableOp string

// The operations.
const (
	CreateTable TableOp = "create"
	UpdateTable TableOp = "update"
	PauseTable  TableOp = "pause"
	ResumeTable TableOp = "resume"
	DeleteTable TableOp = "delete" // the files stay
	SwapPointer TableOp = "swap"   // only for the table's writer

	// See [TableRebuild].
	RebuildTable  TableOp = "rebuild" // also begins a rebuild again
	FinishRebuild TableOp = "finish-rebuild"
	CancelRebuild TableOp = "cancel-rebuild"
	EndRebuild    TableOp = "end-rebuild" // only for the table's writer

	// MarkCompacted sets Compacted. It needs level 4, and is only for the table's writer.
	MarkCompacted TableOp = "compacted"
)

// An AlterTableRequest is a client's change of a table. The broker authorizes it, and sends the
// controller a [WriteTableRequest].
type AlterTableRequest struct {
	own
	Op   TableOp
	Spec TableSpec // only its name, except for CreateTable and UpdateTable
	// Remedy may be set for ResumeTable. TableVersion then says which pause it answers.
	Remedy       TableRemedy
	TableVersion int64
	ValidateOnly bool
	Preview      bool `own:"added"` // with CreateTable, sample the topic
}

// An AlterTableResponse has the table after the change, or before its deletion.
type AlterTableResponse struct {
	own
	ErrorCode    int16
	ErrorMessage string
	Table        Table
	Preview      TablePreview `own:"added"`
}

// A TablePreview is what a new table would make of a sample of its topic.
type TablePreview struct {
	Records  int           `json:"records"` // in the sample
	Columns  []TableColumn `json:"columns,omitempty"`
	Rows     [][]string    `json:"rows,omitempty"`     // a few, with a shortened text for each column
	Warnings []string      `json:"warnings,omitempty"` // in sentences
	// Doubts are why the records would make the table inexact, in sentences.
	Doubts []string `json:"doubts,omitempty"`
	// HasSnapshot says that the topic has one of Debezium's from its first row on.
	HasSnapshot bool `json:"hasSnapshot,omitempty"`
}

// A TableColumn is a top-level column of a table.
type TableColumn struct {
	Name string `json:"name"`
	Type string `json:"type" doc:"in Iceberg's terms; a long one is shortened"`
}

// A WriteTableRequest is a broker's change of a table. Clients cannot send it, so they cannot
// choose a placement.
type WriteTableRequest struct {
	own
	BrokerID    int32
	BrokerEpoch int64
	Op          TableOp
	// Table has the id and name, and the fields that Op sets. Its version must be the current one
	// for a swap, a writer's pause and a remedy.
	Table        Table
	OldPointer   string // for SwapPointer
	Remedy       TableRemedy
	ValidateOnly bool
	// Owner is the principal for whom the broker sends CreateTable, as in "User:alice".
	Owner string `own:"added"`
}

// A WriteTableResponse is like an [AlterTableResponse]. INVALID_UPDATE_VERSION means that the
// version or the old pointer was not the current one.
type WriteTableResponse struct {
	own
	ErrorCode    int16
	ErrorMessage string
	Table        Table
	Offset       int64 // of the change in the metadata log; -1 if nothing was written
}

// A DescribeTablesRequest asks a broker for the tables that the client may describe.
type DescribeTablesRequest struct {
	own
	Name string // empty for all
}

// A DescribeTablesResponse has tables, ordered by name.
type DescribeTablesResponse struct {
	own
	ErrorCode      int16
	MetadataOffset int64 // of the last record that the broker has applied
	Tables         []DescribedTable
}

// A DescribedTable is a table as one broker sees it.
type DescribedTable struct {
	Table    Table
	HasTopic bool        // the topic with the table's topic id exists
	Writer   int32       // a broker; -1 if none can write it
	Status   TableStatus // known only if this broker is the writer
}

// A TableStatus is what a table's writer knows of it. A number that is not known is -1.
type TableStatus struct {
	Rows, Files, Bytes int64 // of the current snapshot's data files
	CommitMs           int64 // time of the last commit, since 1970
	// LagRecords counts the offsets between the table and the last stable offsets. LagMs is how
	// long ago the table last had all records, or else how long this writer has had it; 0 if it has
	// all.
	LagRecords, LagMs int64
	// Problem is why the last cycle failed, such as an absent store, in a clause; empty if it did
	// not. Users see it, so it has no credentials.
	Problem string

	// The fields below are 0 if they are not known.

	// StoredBytes is the size of all files in the table's location: also those of old snapshots,
	// metadata and orphans.
	StoredBytes int64 `own:"added"`
	// Undecoded counts the rows that have a record's bytes and an error instead of its fields.
	// Extra counts those with values that fit no column.
	Undecoded, Extra int64 `own:"added"`
	// RecentRows were added by this writer in the last 30 to 60 minutes, and RecentUndecoded of
	// them did not decode.
	RecentRows, RecentUndecoded int64 `own:"added"`
	// RewriteMs is set if rewriting data files keeps the table from its interval. It is how long
	// the last rewrite has taken, or the current one so far. RewriteBytes is what the last
	// replaced.
	RewriteMs, RewriteBytes int64 `own:"added"`
	// Columns are sent only for a table that the request names, to a client that may read it.
	Columns []TableColumn `own:"added"`
	// Warnings are sentences about settings that the table's connector lacks. Inexact says that
	// the table may therefore differ from its source.
	Warnings []string `own:"added"`
	Inexact  bool     `own:"added"`
	// Upkeep is why the retention or another part of the upkeep does not succeed, like Problem.
	Upkeep string `own:"added"`
}

// WhyBehind returns sentences with the cause and the remedies if rewriting keeps the table from its
// interval; otherwise "".
func (s TableStatus) WhyBehind() string {
	if s.RewriteMs == 0 || s.Problem != "" {
		return ""
	}
	cause := "Rewriting its files is why it lags: that takes " + humanize.Duration(time.Duration(s.RewriteMs)*time.Millisecond) + " for a commit"
	if s.RewriteBytes > 0 {
		cause += ", which replaces " + humanize.Bytes(s.RewriteBytes)
	}
	return cause + ". Raise ottla.memory.tables.bytes or the table's interval, so that a rewrite applies more changes."
}

// UnknownTableStatus returns the status of a table that nothing is known of.
func UnknownTableStatus() TableStatus {
	return TableStatus{Rows: -1, Files: -1, Bytes: -1, CommitMs: -1, LagRecords: -1, LagMs: -1}
}
