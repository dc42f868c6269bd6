// Package health finds what is wrong and says it in sentences. [Problems] makes the only list of
// problems there is: `ottla cluster health`, /readyz, the metric ottla_problems and the console
// show the same one. It is a pure function of what one node knows, its [Facts]; package status
// collects them.
package health

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A Severity says how soon somebody should look.
type Severity string

const (
	// Critical: clients are refused something, or one more failure is enough for that.
	Critical Severity = "critical"
	// Warning: no client notices it yet.
	Warning Severity = "warning" // sorts behind critical, as a word too
)

// A Kind names a problem for machines. It is a label of the metric ottla_problems, so it never
// changes.
type Kind string

// The kinds of problems.
const (
	NodeFailed       Kind = "node_failed"
	NoController     Kind = "no_controller"
	NoAnswer         Kind = "no_answer" // of a broker; only who asks it can tell
	LogDirFailed     Kind = "log_dir_failed"
	Offline          Kind = "offline_partitions"
	UnderMinISR      Kind = "under_min_isr_partitions"
	NotInService     Kind = "not_in_service"
	BrokerFenced     Kind = "broker_fenced"
	BrokerSick       Kind = "broker_sick"
	ControllerGone   Kind = "controller_missing"
	UnderReplicated  Kind = "under_replicated_partitions"
	LittleSpace      Kind = "little_space"
	DiskSaturated    Kind = "disk_saturated"
	MemoryLimit      Kind = "memory_limit"
	RemoteStorage    Kind = "remote_storage"
	Truncated        Kind = "committed_records_truncated"
	CorruptRecords   Kind = "corrupt_records"
	SetAside         Kind = "set_aside"
	HangingTxn       Kind = "hanging_transactions"
	GroupStuck       Kind = "group_stuck"
	GroupBehind      Kind = "group_behind"
	GroupWaits       Kind = "group_waits" // for an open transaction
	GroupRebalancing Kind = "group_rebalancing"
	QueueHeldUp      Kind = "queue_held_up"
	CertExpiry       Kind = "cert_expiry"
	ProtectionsOff   Kind = "protections_off"
	IncompleteLeader Kind = "incomplete_leader"
	SchemaRegistry   Kind = "schema_registry"
	UnusableSchemas  Kind = "unusable_schemas"
	MirrorHalted     Kind = "mirror_halted"  // partitions copy nothing until an administrator decides
	MirrorBlocked    Kind = "mirror_blocked" // by an error that may pass
	MirrorLag        Kind = "mirror_lag"
	MirrorIncomplete Kind = "mirror_incomplete" // it copies, but lacks more than its lag shows
	MirrorLateWrites Kind = "mirror_late_writes"
	MirrorReversed   Kind = "mirror_reversed" // a notice of records that were truncated on purpose
	TablePaused      Kind = "table_paused"    // by its writer
	TableLag         Kind = "table_lag"
	TableUndecoded   Kind = "table_undecoded"
	TableUpkeep      Kind = "table_upkeep"
	WorkStalled      Kind = "work_stalled" // a duty that has no kind of its own

	TopicNotCreated Kind = "topic_not_created" // clients wait for it

	OutsideFaultModel Kind = "outside_fault_model" // advice about the settings of topics
	MirrorNotReady    Kind = "mirror_not_ready"    // it copies, but a promotion would be refused

	RetentionHeld  Kind = "retention_held"  // it, or compaction, has long waited for a table or queue
	HoldOverridden Kind = "hold_overridden" // a short disk has ended that wait
	QueueMissed    Kind = "queue_missed"    // unfinished jobs were removed

	NodeAuthentication Kind = "node_authentication"
	AuditTrail         Kind = "audit_trail"
	Charts             Kind = "charts"

	DeadLetterTopic   Kind = "dead_letter_topic"  // its name or its settings admit no letters
	FailedJobs        Kind = "failed_jobs"        // they wait in a built-in dead-letter topic
	BeyondPermissions Kind = "beyond_permissions" // a stored setting that its owner would be refused
)

// Kinds are the kinds that a node tells of, the worst first. Problems of one severity are listed in
// this order.
var Kinds = []Kind{NodeFailed, NoController, NodeAuthentication, LogDirFailed, Offline, UnderMinISR, TopicNotCreated, Truncated, CorruptRecords, NotInService, BrokerFenced, BrokerSick,
	ControllerGone, WorkStalled, UnderReplicated, SchemaRegistry, LittleSpace, MemoryLimit, DiskSaturated, RemoteStorage, CertExpiry, AuditTrail, Charts, SetAside, UnusableSchemas, HangingTxn,
	MirrorHalted, MirrorLateWrites, MirrorBlocked, MirrorIncomplete, MirrorLag, MirrorNotReady, TablePaused, TableLag, TableUndecoded, TableUpkeep, HoldOverridden, QueueMissed, RetentionHeld, DeadLetterTopic, FailedJobs, QueueHeldUp, GroupWaits, GroupRebalancing, GroupStuck, GroupBehind, IncompleteLeader, ProtectionsOff, BeyondPermissions, MirrorReversed, OutsideFaultModel}

// A Problem is something that is wrong. Its JSON is the console's problems[].
type Problem struct {
	Severity Severity  `json:"severity" doc:"critical: clients are refused something, or one more failure is enough for that; warning: clients are not affected yet"`
	What     string    `json:"what" doc:"what is wrong, in a sentence"`
	Means    string    `json:"means" doc:"what follows from it, and what to do"`
	Since    time.Time `json:"since" doc:"when the reporting node noticed it"`
	Path     string    `json:"path" doc:"the page of the console that shows more"`

	Kind Kind `json:"-"`
	// Duty is the duty that is stalled, if that is the problem. Since is then when it last
	// advanced.
	Duty duty.Name `json:"-"`
	// Culprit names the node, mirror or setting that the problem is about, if other problems may be
	// about it too. See [JoinCauses].
	Culprit string `json:"-"`
	// Broker is the one that has reported the problem. Only a client sets it.
	Broker int32 `json:"-"`
	// OfNode: the problem is one of the node that tells of it. Every node tells of the others.
	OfNode bool `json:"-"`
	// Unready: the node should get no new clients, and a rolling update should wait for it. See
	// [Ready].
	Unready bool `json:"-"`
	// Group is the group that the problem is about, if it is about one, or [OtherGroups]. Groups is
	// how many it is about.
	Group  string `json:"-"`
	Groups int    `json:"-"`
	// Topic and TransactionalID are those of the transaction for which the group waits.
	Topic           string `json:"-"`
	TransactionalID string `json:"-"`
	subject         string // tells apart problems of one kind
}

// Facts are what a node knows. The zero value is a controller with nothing to complain about.
type Facts struct {
	Node    int32 // node.id
	Failure error // why the node cannot go on; nil if it can
	// State is what its broker does, by Kafka's names of BrokerState in lower case; empty if it has
	// no broker.
	State string
	// Controller: the node is a controller.
	Controller bool
	// Unheard: the active controller has not answered this node for longer than an election takes.
	Unheard bool
	// Voters is how many controllers vote. Missing are those of them that do not answer the active
	// controller, which alone knows them.
	Voters  int
	Missing []int32
	Vote    Vote
	Dirs    []Dir
	Memory  []StateMemory
	Heap    Heap
	Audit   AuditErrors
	Charts  ChartErrors
	// Certificates are those of the node's listeners with TLS.
	Certificates []Certificate
	// Logins are the node's own. Alone says that the cluster has no other node that needs them.
	Logins []Login
	Alone  bool
	// Fenced are the brokers that the controller keeps out of service, this node's own included.
	Fenced []Broker
	// Partitions are those of the whole cluster, as the metadata say. Nil: none are known yet.
	Partitions iter.Seq[Partition]
	// Protections says which of those of acknowledged records are not on.
	Protections Protections
	// IgnoredGroups are the groups that ACLs name, while not all nodes are known to read groups.
	IgnoredGroups []string
	// Uncovered are the topics that the fault model does not cover, although the cluster has enough
	// brokers for that.
	Uncovered []TopicDurability
	Settings  FaultySettings
	// Refused are the topics that clients of this node's broker have asked for in vain.
	Refused []RefusedTopic
	Initial Initial
	// Behind: replicas of this node's broker have not been in sync since it started.
	Behind bool
	// Unreached is why no other broker is known to reach this node's broker; nil if one has.
	Unreached error
	// Led are partitions led by this node's broker that have fewer replicas in sync than the
	// metadata say. That lasts only while there is no active controller, so only the leader knows.
	Led iter.Seq[Partition]
	// Stalled is the work of this node that stands still.
	Stalled []duty.State
	// ElectedIncomplete are partitions whose replica on this node's broker was elected although it
	// had lost records.
	ElectedIncomplete []Partition
	// Corrupt are the ranges of the replicas on this node's broker, sorted by path.
	Corrupt []CorruptRange
	// Waiting are the bytes of this broker's segments that should be in remote storage. They are
	// counted only while work is stalled.
	Waiting int64
	// WithoutFencing are the registered brokers that know neither the fencing nor the grace time of
	// tiered storage; nil if no topic uses that.
	WithoutFencing []int32
	// SchemaRegistry is why this broker's schema registry cannot read or write; nil if it can.
	SchemaRegistry error
	// Schemas is known only to the leader of _schemas.
	Schemas StoredSchemas
	// Late are the groups that are late, of those that this node's broker coordinates; see
	// [Readers.Look].
	Late []LateGroup
	// Churns are those of the same groups that keep rebalancing.
	Churns   []rebalance.Churn
	Sickness Sickness
	// HeldUp are in partitions that this node's broker leads, in any order.
	HeldUp []HeldUpRecord
	// FailedJobs are those in the built-in dead-letter topics that this node's broker leads.
	FailedJobs []KeptJobs
	// Mirrors have the partitions that this node's broker leads.
	Mirrors     []protocol.MirrorStatus
	MirrorNotes []protocol.MirrorNote
	// Tables are those that this node's broker writes.
	Tables []Table
	Holds  Holds
}

// A Dir is a log directory of the node.
type Dir struct {
	Path        string
	Failure     error // nil while it is in service
	Total, Free int64 // bytes of its file system; Total is 0 while they are unknown
	Full        bool  // it refuses the records of clients for want of room
	// FullIn is how long it will take until nothing is free, as a [Forecaster] returns it.
	FullIn time.Duration
	// SetAside are the names of its directories that hold partitions which the cluster does not
	// place here.
	SetAside []string
	// Truncations are those below a high watermark, sorted by path.
	Truncations []Truncation
	Use         DiskUse // during the last minute
}

// A Broker is one that is registered.
type Broker struct {
	ID       int32
	Replicas int    // that it holds
	Rack     string // empty if it has none
}

// A Partition is one with its replicas counted.
type Partition struct {
	Topic         string
	ID            int32
	Led           bool // it has a leader
	Replicas, ISR int
	MinISR        int // min.insync.replicas; it only matters where ISR is below Replicas
	// Lacking are the brokers whose replicas make it under-replicated, by metadata.OutOfSync.
	Lacking []int32
}

const (
	lowSpace     = 0.05 // share of a file system that is free: below it is a warning
	scarceSpace  = 0.02 // below it is critical: one burst of writes fills the rest
	soonFull     = 0.25 // below it is a warning if the rest is full within a day
	namesInAList = 5    // a sentence names so many partitions or directories, and counts the others
)

// NobodyLeads is the text of the problem NoController. It must not change: DescribeHealth carries
// no kind, so the command line of any release recognises the problem by this text.
const NobodyLeads = "No active controller answers"

// Problems lists what is wrong by what a node knows, the worst first. Where Since is zero, it is
// left to a [Diary].
func Problems(f Facts) []Problem {
	problems := slices.Concat(f.ofNode(), f.ofMemory(), f.ofCorruptRanges(), f.ofCluster(), f.ofDuties(), f.ofRefusedTopics(), f.Initial.problems(f.Node), f.ofMirrors(), f.ofTables(), f.Holds.problems(f.Node), f.Sickness.problems(f.Node))
	slices.SortStableFunc(problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(slices.Index(Kinds, a.Kind), slices.Index(Kinds, b.Kind)))
	})
	return problems
}

// ofNode lists the problems of the node itself.
func (f *Facts) ofNode() (out []Problem) {
	add := func(p Problem) {
		p.OfNode, p.Path = true, brokersPage
		out = append(out, p)
	}
	if f.Failure != nil {
		add(Problem{Kind: NodeFailed, Severity: Critical, Unready: true, Culprit: nodeCulprit(f.Node),
			What: fmt.Sprintf("Node %d has failed", f.Node), Means: sentence(f.Failure.Error())})
	}
	if state := f.brokerState(); state != "" {
		add(Problem{Kind: NotInService, Severity: Critical, Unready: true,
			What: fmt.Sprintf("Broker %d is not in service", f.Node), Means: state})
	} else if f.Unreached != nil {
		add(Problem{Kind: NotInService, Severity: Critical, Unready: true, subject: "unreached",
			What: fmt.Sprintf("No other broker has reached broker %d since its start", f.Node),
			Means: sentence(f.Unreached.Error()) + " It becomes a leader only where no other replica can. If its IP address has changed, " +
				"this ends when DNS caches expire. Otherwise check advertised.listeners and firewalls."})
	}
	for _, d := range f.Dirs {
		for _, p := range d.problems(f.Node) {
			p.subject = d.Path
			add(p)
		}
	}
	for _, p := range f.ofCertificates() {
		add(p)
	}
	for _, p := range f.Schemas.problems() {
		add(p)
	}
	if f.SchemaRegistry != nil {
		add(Problem{Kind: SchemaRegistry, Severity: Critical, What: fmt.Sprintf("The schema registry of broker %d cannot register schemas", f.Node),
			Means: sentence(f.SchemaRegistry.Error()) + " The schemas that it has read are still served."})
	}
	_, underMinISR, under := sortOut(f.Led)
	whose := fmt.Sprintf("led by broker %d ", f.Node)
	for _, p := range append(underMinISR.problems(UnderMinISR, whose), under.problems(UnderReplicated, whose)...) {
		p.OfNode, p.subject = true, whose
		out = append(out, p)
	}
	for _, p := range f.ofController() {
		add(p)
	}
	var incomplete tally
	for _, p := range f.ElectedIncomplete {
		incomplete.add(p)
	}
	for _, p := range incomplete.problems(IncompleteLeader, fmt.Sprintf("on broker %d ", f.Node)) {
		p.OfNode, p.Severity = true, Warning
		out = append(out, p)
	}
	return slices.Concat(out, f.ofAudit(), f.ofCharts(), f.ofLogins(), f.ofGroups(), f.ofQueues(), f.ofFailedJobs())
}

// brokerState says why the node's broker serves nobody; empty if it does, or if the node has no
// broker.
func (f *Facts) brokerState() string {
	own := func(b Broker) bool { return b.ID == f.Node }
	switch {
	case f.State == "":
		return ""
	case f.State != "running":
		return fmt.Sprintf("It is in state %q. Clients are sent to other brokers.", f.State)
	case slices.ContainsFunc(f.Fenced, own):
		return "The controller has fenced it, because it missed its heartbeats. Clients are sent to other brokers."
	}
	return ""
}

func (d *Dir) problems(node int32) (out []Problem) {
	where := fmt.Sprintf("Log directory %s of node %d", d.Path, node)
	if d.Failure != nil {
		return []Problem{{Kind: LogDirFailed, Severity: Critical, Unready: true, Culprit: nodeCulprit(node), What: where + " has failed",
			Means: sentence(d.Failure.Error()) + " Its partitions are out of service here until the disk is repaired and the node restarted."}}
	}
	if p, ok := d.space(where); ok {
		out = append(out, p)
	}
	if p, ok := d.saturation(where); ok {
		out = append(out, p)
	}
	out = append(out, d.truncated(where)...)
	if n := len(d.SetAside); n > 0 {
		out = append(out, Problem{Kind: SetAside, Severity: Warning, What: fmt.Sprintf("%s holds %s marked as stray", where, humanize.Plural(n, "partition")),
			Means: fmt.Sprintf("The cluster does not place %s there. `ottla log adopt` brings a partition back, `ottla log discard` removes them.", list(d.SetAside, n))})
	}
	return out
}

// space returns the problem that the directory has with its room, if it has one.
func (d *Dir) space(where string) (p Problem, ok bool) {
	free := float64(d.Free) / float64(max(d.Total, 1))
	p = Problem{Kind: LittleSpace, Severity: Warning, What: where + " is nearly full", Means: fmt.Sprintf("%s of %s are free.", humanize.Bytes(d.Free), humanize.Bytes(d.Total))}
	soon := 0 < d.FullIn && d.FullIn < 24*time.Hour
	switch {
	case d.Full:
		p.Severity, p.What = Critical, where+" is full"
		p.Means += " Records are refused until space is freed. Delete topics or lower their retention; " +
			"with ottla.disk.emergency.retention=true the oldest segments are deleted automatically."
		return p, true
	case d.Total == 0 || free >= lowSpace && !(soon && free < soonFull):
		return p, false
	case free < scarceSpace:
		p.Severity = Critical
	}
	if soon {
		p.Means += fmt.Sprintf(" At the rates of the last hour, and with the retention of its topics, it is full in %s.", humanize.Duration(d.FullIn))
	}
	p.Means += " Then it refuses records."
	return p, true
}

// ofCluster lists the problems that every node sees.
func (f *Facts) ofCluster() (out []Problem) {
	if f.Unheard {
		out = append(out, f.noController())
	}
	for _, b := range f.Fenced {
		if b.ID == f.Node {
			continue // it says so itself
		}
		who := fmt.Sprintf("Broker %d", b.ID)
		if b.Rack != "" {
			who += " in rack " + b.Rack
		}
		p := Problem{Kind: BrokerFenced, Severity: Critical, Path: brokersPage, subject: fmt.Sprint(b.ID), Culprit: nodeCulprit(b.ID), What: who + " is out of service",
			Means: fmt.Sprintf("The controller gets no heartbeats from it, or it is still starting. It holds %s.", humanize.Plural(b.Replicas, "replica"))}
		if d := f.Sickness.Demoted; d.Path != "" && d.ID == b.ID {
			p.Means = fmt.Sprintf("It cannot follow the metadata: %s. It holds %s.", d.symptom(), humanize.Plural(b.Replicas, "replica"))
		} else if b.Replicas == 0 {
			p.Severity = Warning
			p.Means = fmt.Sprintf("The controller gets no heartbeats from it. It holds no replicas; if it is lost permanently: ottla broker remove %d.", b.ID)
		}
		out = append(out, p)
	}
	return slices.Concat(out, f.ofPartitions(), f.Protections.problems(), IgnoredGroupACLs(f.IgnoredGroups), f.ofTiering(), f.ofCoverage(), f.Settings.problems())
}

// The console's pages.
const (
	brokersPage = "/brokers"
	topicsPage  = "/topics"
	groupsPage  = "/groups"
	tablesPage  = "/tables"
)

// Unanswered is the problem of a broker that did not answer when it was asked, now, how it is.
func Unanswered(broker int32, err error, now time.Time) Problem {
	return Problem{Kind: NoAnswer, Severity: Critical, Since: now, Path: brokersPage, Culprit: nodeCulprit(broker), What: fmt.Sprintf("Broker %d does not respond", broker),
		Means: sentence(err.Error()) + " Partitions that it leads cannot be read or written until it is back or others lead them."}
}

// Healthy reports whether nothing critical is among the problems.
func Healthy(problems []Problem) bool {
	return !slices.ContainsFunc(problems, func(p Problem) bool { return p.Severity == Critical })
}

// Ready returns the first of the problems for which an orchestrator should send the node no new
// clients, and should not go on with a rolling update; nil if there is none. Those are problems
// that the node itself has: what is wrong elsewhere is not mended by taking this node out of
// service.
func Ready(problems []Problem) error {
	for _, p := range problems {
		if p.Unready {
			return errors.New(p.What + ". " + p.Means)
		}
	}
	return nil
}

// isInternal reports whether a text begins with the name of one of the cluster's own topics, of a
// partition of one, or of the directory of such a partition.
func isInternal(name string) bool {
	name, _, _ = strings.Cut(filepath.Base(name), " ")
	return records.HasReservedName(name) || strings.TrimRight(name, "-0123456789") == records.SchemasTopic
}

// list joins names, of which only the first may be there, and counts the rest. Users' topics come
// before the cluster's own.
func list(names []string, count int) string {
	names = slices.Concat(slices.DeleteFunc(slices.Clone(names), isInternal), slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !isInternal(n) }))
	names = names[:min(len(names), namesInAList)]
	if more := count - len(names); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

// sentence ends a text with a full stop and begins it with a capital, unless it begins with a path.
func sentence(text string) string {
	text = strings.ReplaceAll(strings.TrimRight(text, "."), "\n", "; ") // as errors.Join has them
	if text != "" && 'a' <= text[0] && text[0] <= 'z' {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return text + "."
}
