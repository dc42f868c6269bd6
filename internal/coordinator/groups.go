package coordinator

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/group"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/share"
	"ottla/internal/metadata"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// Options say which broker's coordinator this is.
type Options struct {
	NodeID int32
	Config *config.Config
	// Log returns a partition of the internal topic that this broker leads by the metadata. It does
	// no I/O.
	Log func(topicID uuid.UUID, partition int32) (runner.Log, error)
	// Authorize is asked about groups and topics; nil allows all.
	Authorize auth.Authorizer
	Logger    *slog.Logger
	// LogUnconfirmed may be nil.
	LogUnconfirmed UnconfirmedLog
	// LogRefusal logs a refusal at a memory limit. It must not block, and may be nil.
	LogRefusal func(runner.Refusal)
	// Trackers limit the memory of groups and transactional ids; the zero value sets no limits.
	Trackers capacity.Trackers
	// CreateTopics makes the internal topics of streams groups. Only [Groups] needs it.
	CreateTopics TopicCreator
	// MeasureLogs asks the leaders of partitions for their ranges, until ctx ends. Only [Groups]
	// needs it.
	MeasureLogs func(ctx context.Context, partitions MeasureLogs) LogRanges
	// Rebalanced is told of each rebalance. It must not block, and may be nil. Only [Groups] needs
	// it.
	Rebalanced func(*rebalance.Rebalance)
	// Hold makes retention wait at the offsets where share-partitions are about to start, which may
	// be [share.Unknown]. It returns within seconds, and may be nil. Only [Groups] needs it.
	Hold func(ctx context.Context, starts map[share.Key]int64)
}

type (
	// MeasureLogs is the argument of [Options.MeasureLogs].
	MeasureLogs = group.MeasureLogs
	// LogRanges is its result.
	LogRanges = group.LogRanges
	// LogRange is the part of one partition in that result.
	LogRange = group.LogRange
)

// A TopicCreator creates topics with the rights of the session in ctx, and says how each has fared.
// It returns within seconds.
type TopicCreator func(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic

// Groups is the group coordinator of a broker, for the partitions of __consumer_offsets that it
// leads. Many goroutines may use it.
type Groups struct {
	runner       partitionRunner[group.Op]
	transactions *Transactions // their coordinators are asked through it
	shares       *Shares       // likewise
	authorize    auth.Authorizer
	matches      *courier[*group.MatchTopics]  // by partition instead of broker
	creations    *courier[*group.CreateTopics] // likewise
	measurements *courier[group.MeasureLogs]   // likewise
	createTopics TopicCreator
	measureLogs  func(context.Context, MeasureLogs) LogRanges
	rebalanced   func(*rebalance.Rebalance)
	logger       *slog.Logger
	unconfirmed  UnconfirmedLog
	config       atomic.Pointer[config.Config]

	shareChanges *courier[*group.ChangeShareState] // by partition
	hold         func(context.Context, map[share.Key]int64)
}

// NewGroups returns a coordinator that leads nothing. Apply tells it what to lead, Close ends it.
// Commits that are part of a transaction need t, and share groups need s. Both are closed later.
func NewGroups(o Options, t *Transactions, s *Shares) *Groups {
	g := &Groups{authorize: o.Authorize, unconfirmed: o.LogUnconfirmed, transactions: t, shares: s, createTopics: o.CreateTopics, measureLogs: o.MeasureLogs, rebalanced: o.Rebalanced, logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}
	if g.authorize == nil {
		g.authorize = auth.AllowAll
	}
	g.config.Store(o.Config)
	g.matches, g.creations, g.measurements = newCourier(g.match), newCourier(g.create), newCourier(g.measure)
	g.shareChanges, g.hold = newCourier(g.holdAndChange), o.Hold
	g.runner = runner.New(runner.Options[group.Op]{
		NodeID: o.NodeID, Topic: records.GroupTopic, Find: o.Log, Decode: records.DecodeGroup, Perform: g.perform, Writes: group.Op.Writes, Settings: settingsOf(o.Config), Logger: o.Logger,
		Trackers: o.Trackers, Kinds: group.Kinds[:], IsHarmless: isHarmless, LogRefusal: o.LogRefusal,
		New: func(img *metadata.Image, c *config.Config, a *capacity.Account) runner.Machine[group.Op] {
			return group.New(img, c, a)
		},
	})
	return g
}

// Configure takes over a changed configuration. One goroutine at a time may call Configure and
// Apply.
func (g *Groups) Configure(c *config.Config) {
	g.config.Store(c)
	g.runner.Configure(settingsOf(c))
}

func settingsOf(c *config.Config) runner.Settings {
	return runner.Settings{
		Config:             c,
		Compression:        record.Compression{Codec: record.Codec(c.Int("offsets.topic.compression.codec"))},
		MaxBatchBytes:      c.Int("message.max.bytes"),
		LoadBufferBytes:    c.Int("offsets.load.buffer.size"),
		ReplicationTimeout: c.Duration("offsets.commit.timeout.ms"),
	}
}

// Apply takes over a change of the metadata, after the replicas have. It does not wait for a disk.
func (g *Groups) Apply(delta *metadata.Delta, img *metadata.Image) { g.runner.Apply(delta, img) }

// Close gives up all partitions. Requests are refused from then on.
func (g *Groups) Close() {
	g.runner.Close()
	g.matches.close()
	g.creations.close()
	g.measurements.close()
	g.shareChanges.close()
}

// perform starts a task of a partition's machine. It does not block.
func (g *Groups) perform(partition, _ int32, task any) {
	switch task := task.(type) {
	case *group.ChangeShareState:
		g.shareChanges.send(partition, task)
	case group.JoinTxn:
		g.join(partition, task)
	case group.ReportLostMarker:
		g.logger.Error("the offsets of a transaction are dropped, since its marker was lost", "topic", records.GroupTopic, "partition", partition, "producerId", task.ProducerID)
	case *group.CreateTopics:
		g.creations.send(partition, task)
	case *group.MatchTopics:
		g.matches.send(partition, task)
	case group.MeasureLogs:
		g.measurements.send(partition, task)
	case *rebalance.Rebalance:
		if g.rebalanced != nil {
			g.rebalanced(task)
		}
	case group.ReportEvicted:
		g.logger.Warn("expired the offsets of idle groups with unread records, since the memory for groups is scarce; raise ottla.memory.groups.bytes to keep such offsets",
			"groups", task.Groups)
	}
}

// measureTimeout bounds the wait for leaders. The groups that read from one that has not responded
// keep their offsets until the next check.
const measureTimeout = 30 * time.Second

// measure finds the ranges of logs for the expiry of offsets. The latest task replaces the others.
func (g *Groups) measure(ctx context.Context, partition int32, tasks []group.MeasureLogs) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	g.runner.Enqueue(partition, group.Op{Request: g.measureLogs(ctx, tasks[len(tasks)-1])}, func(any, error) {})
}

// match matches regular expressions of groups.
func (g *Groups) match(ctx context.Context, partition int32, tasks []*group.MatchTopics) {
	for _, t := range tasks {
		g.runner.Enqueue(partition, group.Op{Request: t.Run(ctx.Done())}, func(any, error) {})
	}
}

// A GroupStatus is what metrics show of a group.
type GroupStatus = group.Status

// Survey returns the status of all groups that this broker coordinates, without asking for
// permission. It leaves out partitions that are being loaded, and those that have not answered
// when ctx ends.
func (g *Groups) Survey(ctx context.Context) []GroupStatus {
	return slices.Concat(survey[[]GroupStatus](ctx, g.runner, group.Op{Request: group.Survey{}})...)
}
