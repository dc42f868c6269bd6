package protocol

// The APIs of cluster mirroring. They use the words of KIP-1279, and none of its numbers, which are
// not final.

// A MirrorSpec says what a mirror copies, and from where. The metadata log has it as JSON.
type MirrorSpec struct {
	Name string `json:"name"`
	// Source has the bootstrap servers, separated by commas. SourceClusterID is the id that they
	// must have. If it is empty, the broker that creates the mirror fills it in.
	Source          string `json:"source"`
	SourceClusterID string `json:"sourceClusterId"`
	// SourceConfig has client properties that name no file. No response has them.
	SourceConfig []Setting `json:"sourceConfig,omitempty"`
	// Topics and Exclude are regular expressions (RE2) for whole names. Exclude may be empty.
	Topics  string `json:"topics"`
	Exclude string `json:"exclude,omitempty"`
	// These say what follows the source besides records.
	Settings bool `json:"settings"`
	ACLs     bool `json:"acls"`
	Offsets  bool `json:"offsets"`
	Schemas  bool `json:"schemas"`
	// TopicConfig is set on each mirrored topic, and overrides the source's settings.
	TopicConfig       []Setting `json:"topicConfig,omitempty"`
	ReplicationFactor int16     `json:"replicationFactor,omitempty"` // 0: default.replication.factor if set, else the source's
	Rate              int64     `json:"rate,omitempty"`              // bytes a second of all brokers; 0: no limit
	// Fetchers is the most connections from a log directory to one broker of the source, and
	// SyncMs the interval at which topics, settings, ACLs and offsets follow. 0 is the default.
	Fetchers int32 `json:"fetchers,omitempty"`
	SyncMs   int64 `json:"syncMs,omitempty"`
}

// DefaultMirrorSyncMs is the default of [MirrorSpec.SyncMs].
const DefaultMirrorSyncMs = 5000

// MirrorTimeoutMs is how long a broker waits for the source on behalf of a request.
const MirrorTimeoutMs = 30_000

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*AlterMirrorRequest) Timeout() int32 { return MirrorTimeoutMs }

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*ProbeMirrorRequest) Timeout() int32 { return MirrorTimeoutMs }

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*SyncMirrorRequest) Timeout() int32 { return MirrorTimeoutMs }

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*FetchMirrorSourceRequest) Timeout() int32 { return MirrorTimeoutMs }

// A Setting is a key and its value.
type Setting struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// A MirrorState says what a mirror does.
type MirrorState string

// The states of a mirror. The last two are final.
const (
	Mirroring  MirrorState = "mirroring"
	Paused     MirrorState = "paused"
	Promoted   MirrorState = "promoted"    // it only watches the source for late writes
	FailedOver MirrorState = "failed-over" // it no longer connects to the source
)

// IsStopped reports whether the mirror's topics are writable, or about to be.
func (s MirrorState) IsStopped() bool { return s == Promoted || s == FailedOver }

// A MirrorPhase says how far a mirrored partition is. It takes writes only in the last.
type MirrorPhase string

// The phases, in their order. Only a partition that existed before its mirror has those before
// PhaseMirroring.
const (
	PhaseClaiming   MirrorPhase = "claiming"   // the leader checks that its log is still empty
	PhaseClaimed    MirrorPhase = "claimed"    // it is, and waits for the topic's other partitions
	PhaseTruncating MirrorPhase = "truncating" // all replicas remove what the source does not have
	PhaseMirroring  MirrorPhase = "mirroring"
	PhaseStopping   MirrorPhase = "stopping" // the leader aborts the open transactions
	PhaseStopped    MirrorPhase = "stopped"
)

// IsClaim reports whether a mirror holds writes back, but has not taken the topic over yet.
func (p MirrorPhase) IsClaim() bool { return p == PhaseClaiming || p == PhaseClaimed }

// A MirrorOp is an operation of [AlterMirrorRequest].
type MirrorOp string

// The operations. Only the first two use more of the spec than its name.
const (
	CreateMirror   MirrorOp = "create"
	UpdateMirror   MirrorOp = "update"
	PauseMirror    MirrorOp = "pause"
	ResumeMirror   MirrorOp = "resume"
	PromoteMirror  MirrorOp = "promote" // the caller has checked that nothing is left to copy
	FailOverMirror MirrorOp = "failover"
	DeleteMirror   MirrorOp = "delete"
	// AdoptMirrorACLs makes the ACLs in a mirror's scope its own, as if it had copied them. It
	// takes the names of the mirror's topics from Truncate.
	AdoptMirrorACLs MirrorOp = "adopt-acls"
)

// An AlterMirrorRequest changes a mirror. A broker checks the source, and forwards it. Every
// operation except CreateMirror and DeleteMirror may be repeated.
type AlterMirrorRequest struct {
	own
	Op   MirrorOp
	Spec MirrorSpec
	// KeepSourceConfig has UpdateMirror keep the client properties that the mirror has.
	KeepSourceConfig bool
	// Truncate has CreateMirror take over topics that exist. Their partitions are truncated to the
	// offsets before they follow the source.
	Truncate []MirrorOffsets
	// Skip has ResumeMirror allow partitions to discard their logs and begin at the source's log
	// start, if that is beyond their end and at most at the offset. An offset of -1 allows nothing.
	Skip         []MirrorOffsets
	ValidateOnly bool
	// DefaultSchemas has the broker decide Spec.Schemas for CreateMirror, by the two clusters.
	DefaultSchemas bool `own:"added"`
}

// MirrorOffsets has an offset for each partition of a topic.
type MirrorOffsets struct {
	Topic         string
	SourceTopicID string  // for Truncate; empty if the source has no topic ids
	Offsets       []int64 // by partition
}

// An AlterMirrorResponse has the outcome. RESOURCE_NOT_FOUND says that there is no such mirror, and
// DUPLICATE_RESOURCE that there is one already.
type AlterMirrorResponse struct {
	own
	ErrorCode    int16
	ErrorMessage string
}

// A ReportMirrorRequest tells the active controller what a broker has found for a mirror. Parts
// that are out of date are ignored, and a broker repeats what still applies.
type ReportMirrorRequest struct {
	own
	BrokerID    int32
	BrokerEpoch int64
	Mirror      string
	// MirrorVersion is that of the mirror's metadata for which Topics and ACLs were read.
	MirrorVersion int64
	Topics        []SourceTopic
	HasACLs       bool // ACLs has all that the mirror is to have
	ACLs          []SourceACL
	Steps         []MirrorStep
	// ReplicationFactors has one for each of Topics, in case it is new.
	ReplicationFactors []int16
}

// A SourceTopic is a topic of the source that is new, has more partitions, or has other settings.
type SourceTopic struct {
	Topic      string
	TopicID    string // empty if the source has no topic ids
	Set        []Setting
	Unset      []string
	Partitions []SourcePartition
}

// A SourcePartition is a partition of a [SourceTopic], whose index is its number.
type SourcePartition struct {
	LeaderEpoch int32
	End         int64
}

// A SourceACL has the fields of Kafka's CreateAcls.
type SourceACL struct {
	ResourceType, PatternType     int16
	ResourceName, Principal, Host string
	Operation, PermissionType     int16
}

// A MirrorStep is what the leader of a mirrored partition asks for, by the partition's phase:
//
//   - claiming: the log ends at End, so that the topic is released unless that is 0
//   - claimed: no report has taken the topic over in time, so that it is released
//   - truncating: all replicas have truncated, so that mirroring may begin
//   - mirroring: the leader epoch is to be above SourceEpoch; Diverged and Flaws are to be stored
//   - stopping: the log is replicated up to Reset, so that it may become writable
type MirrorStep struct {
	TopicID     [16]byte
	Partition   int32
	LeaderEpoch int32
	SourceEpoch int32
	// These fields are those of metadata.Mirrored.
	End, SourceEnd, Reset int64
	LastEpoch             int32
	Diverged              bool
	Flaws                 MirrorFlaws `own:"added"`
}

// MirrorFlaws say why a copy may be wrong although it has all offsets of its source. The metadata
// log has them as JSON, from [OttlaVersion4] on.
type MirrorFlaws struct {
	// MissedBelow is the offset below which the source's compaction may have removed tombstones or
	// transaction markers before they were copied; 0 if it has not.
	MissedBelow int64 `json:"missedBelow,omitempty"`
	// HarmlessBelow is the offset below which the source has removed only tombstones and markers of
	// records that the copy never had.
	HarmlessBelow int64 `json:"harmlessBelow,omitempty"`
	// StaleSource is [Upstream.Stale], as it was last seen.
	StaleSource string `json:"staleSource,omitempty"`
}

// A ReportMirrorResponse says why parts of a report were refused, each in a sentence.
type ReportMirrorResponse struct {
	own
	ErrorCode int16
	Refusals  []string
}

// A DescribeMirrorsRequest asks a broker for the mirrors, and for the partitions that it leads.
type DescribeMirrorsRequest struct {
	own
	Mirror string // empty for all
	// AllPartitions adds the partitions that the broker does not lead, as far as its metadata knows
	// them.
	AllPartitions bool
	// TopicsOnly needs no right on the cluster. The response then has only the names and states of
	// mirrors, and the name of each topic that the client may describe, as a partition.
	TopicsOnly bool
}

// A DescribeMirrorsResponse has the mirrors by name. It has none if the requested one is unknown.
type DescribeMirrorsResponse struct {
	own
	ErrorCode      int16
	MetadataOffset int64 // of the last record that the broker has applied
	Mirrors        []MirrorStatus
	Notes          []MirrorNote
}

// A MirrorNote is what an administrator should know before a switch, although the copying works.
type MirrorNote struct {
	Mirror          string
	Text            string // a sentence
	BlocksPromotion bool   // unless a flag of the promotion accepts it
}

// A MirrorStatus is a mirror as one broker sees it.
type MirrorStatus struct {
	Spec       MirrorSpec // without SourceConfig
	State      MirrorState
	SinceMs    int64    // when it got that state, ms since 1970
	Bytes      int64    // of the batches that this broker has copied since it started
	Problems   []string // of this broker, and not of one partition; each a sentence
	Partitions []MirrorPartition
}

// A MirrorPartition is a mirrored partition. A number that is not known is -1.
type MirrorPartition struct {
	Topic         string
	Partition     int32
	Leader        int32
	Phase         MirrorPhase
	SourceTopicID string // empty if the source has no topic ids
	// Start is the log start offset, until the partition has stopped. End is the offset after the
	// last mirrored record that is committed. LastEpoch is the leader epoch of that record, and
	// Aborted the number of abort markers behind it. These two are known once it has stopped.
	Start, End int64
	LastEpoch  int32
	Aborted    int64
	// Durable repeats End until the mirror stops. It is part of the layout, and is not read.
	Durable int64
	// SourceEnd is the source's high watermark, as it was last seen. After a promotion it goes on
	// showing late writes.
	SourceEnd int64
	// LagMs is how long ago the partition last had all records of the source. LimitMs is the lag at
	// which the source may delete records or tombstones that are not copied.
	LagMs, LimitMs int64
	Problem        MirrorProblem
	Message        string // about the problem: its cause and the remedy
	// MissedTombstones and StaleSource say that the partition has the problem [MissedTombstones] or
	// [SourceStale], also if Problem is a more urgent one.
	MissedTombstones bool `own:"added"`
	StaleSource      bool `own:"added"`
}

// A MirrorProblem is what is wrong with a mirrored partition; empty if nothing is.
type MirrorProblem string

// The problems. A partition with one of the first four copies nothing until the cause has gone.
const (
	SourceTruncated MirrorProblem = "source_truncated"
	SourceRecreated MirrorProblem = "source_recreated"
	SourceDeleted   MirrorProblem = "source_deleted" // records that were not copied, or the topic
	MirrorBlocked   MirrorProblem = "blocked"        // by an error that has lasted for a while
	LagNearsLimit   MirrorProblem = "lag_nears_limit"
	LateWrites      MirrorProblem = "late_writes"     // at the source, after a promotion
	OlderAtSource   MirrorProblem = "older_at_source" // records before the copy's start
	// MissedTombstones says that compaction may have removed tombstones or markers at the source
	// before they were copied.
	MissedTombstones MirrorProblem = "missed_tombstones"
	// SourceStale says that the source is itself a mirror, which is paused or has a problem.
	SourceStale MirrorProblem = "source_stale"
)

// Halts reports whether a problem says that the source does not continue the partition's log.
func (p MirrorProblem) Halts() bool {
	return p == SourceTruncated || p == SourceRecreated || p == SourceDeleted
}

// A ProbeMirrorRequest has a broker ask a mirror's source whether its clients have stopped.
type ProbeMirrorRequest struct {
	own
	Mirror string
}

// A ProbeMirrorResponse is the state of the source's topics that a mirror has, or is to have.
type ProbeMirrorResponse struct {
	own
	ErrorCode    int16
	ErrorMessage string
	Partitions   []ProbedPartition
	// Groups have committed offsets for these topics or are assigned to them. It is empty if
	// offsets do not follow, and the source refuses to list groups.
	Groups []ProbedGroup
	// Doubt says why Groups may be incomplete, and the remedy, in a clause. It is empty if they are
	// not.
	Doubt string
}

// A ProbedPartition has the offsets of a partition at the source.
type ProbedPartition struct {
	Topic                  string
	Partition              int32
	Start, LastStable, End int64
	// Stale says that the partition is itself a copy, which may lack records of its own source.
	Stale bool `own:"added"`
}

// A ProbedGroup is a group at the source.
type ProbedGroup struct {
	Group       string
	HasMembers  bool
	Unstable    bool   // an open transaction is about to change one of its offsets
	OffsetsHash uint64 // changes when one of its offsets does
}

// A SyncMirrorRequest has a broker bring the topics, settings and ACLs of a mirror up to date now,
// and the offsets of the groups that it coordinates.
type SyncMirrorRequest struct {
	own
	Mirror string
	// Final says that a promotion follows, so that each group without members is to have the
	// source's offsets, also one that has read further here.
	Final bool
}

// A SyncMirrorResponse says what is not up to date, each in a sentence.
type SyncMirrorResponse struct {
	own
	ErrorCode    int16
	ErrorMessage string
	Problems     []string
	// Coordinated are the partitions of __consumer_offsets whose groups the broker has followed,
	// of GroupPartitions. That is 0 if there was nothing to follow.
	Coordinated     []int32
	GroupPartitions int32
}

// A FetchMirrorSourceRequest reads a mirrored partition at the source, with the mirror's
// credentials and the isolation level read_uncommitted.
type FetchMirrorSourceRequest struct {
	own
	Mirror    string
	Topic     string
	Partition int32
	Offset    int64
	MaxBytes  int32
}

// A FetchMirrorSourceResponse has the source's log start and high watermark. It has no batches if
// the offset is not between them. If compaction has left none from the offset on, End is that.
type FetchMirrorSourceResponse struct {
	own
	ErrorCode    int16
	ErrorMessage string
	Start, End   int64
	Batches      []byte // the last may be incomplete
}

// MirrorSourceDown begins the sentence among the Problems of a [MirrorStatus] that says that the
// broker cannot query the source. The mirror's other failures then follow from that.
const MirrorSourceDown = "The source does not respond"
