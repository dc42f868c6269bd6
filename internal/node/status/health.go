// Package status gathers what a node knows about itself and its cluster, for the health report and
// for Prometheus. It changes nothing, and only the production checklist waits for a disk. Package
// health decides which of the facts are problems.
package status

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/audit/trail"
	"ottla/internal/base/duty"
	"ottla/internal/broker"
	"ottla/internal/broker/lifecycle"
	"ottla/internal/config"
	"ottla/internal/controller/client"
	"ottla/internal/controller/server"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/observe/checklist"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// lookInterval is how often a node checks itself if nobody asks. So it knows since
// when a problem exists. With [duty.ShortTimeout] it bounds how long a client waits unreported.
const lookInterval = 10 * time.Second

// Options say which node to report on.
type Options struct {
	View         *view.View
	Dirs         *logdirs.Set
	Quorum       quorum.Quorum
	Contact      *client.Contact
	Certificates *security.Certificates
	// Authenticator knows the node's own credentials.
	Authenticator *security.Authenticator
	Audit         *trail.Trail
	Events        *trail.Events
	Authorizer    *security.Authorizer
	// Controller is nil on a node that is no controller.
	Controller *server.Server
	// Lifecycle and Services are nil on a node that is no broker. The services need not have
	// started.
	Lifecycle *lifecycle.Lifecycle
	Services  *broker.Services
	// Failure returns why the node cannot continue, or nil.
	Failure func() error
	// Initial returns how far the broker is with its initial resources.
	Initial func() health.Initial
}

// A source is what the reporter and the collectors read.
type source struct {
	*broker.Services
	view *view.View
	dirs *logdirs.Set
}

// A Reporter reports the health of a node. Many goroutines use it.
type Reporter struct {
	source
	o         Options
	changed   chan struct{} // of one slot; see LookSoon
	diary     health.Diary
	duties    duty.Watch
	memory    memoryHistory
	disks     map[*storage.Dir]*dirState // the map never changes
	ill       perImage[[]health.Partition]
	uncovered perImage[[]health.TopicDurability]
	faulty    perImage[health.FaultySettings]
	late      atomic.Pointer[[]health.LateGroup] // nil before the first look at the groups
	// caughtUp: since the start, there was a moment at which all replicas of this broker were in
	// sync that have a leader.
	caughtUp atomic.Bool
}

// NewReporter returns the reporter of a node, after a first check of its disks.
func NewReporter(o Options) *Reporter {
	r := &Reporter{source: source{o.Services, o.View, o.Dirs}, o: o, changed: make(chan struct{}, 1), disks: map[*storage.Dir]*dirState{}}
	for _, d := range o.Dirs.All() {
		r.disks[d] = &dirState{probes: make(chan chan<- checklist.Disk)}
		r.lookAtDisk(d)
	}
	return r
}

// A perImage caches a result for the last image and configuration, because one image is asked about
// many times. The zero value is ready for many goroutines.
type perImage[T any] struct {
	last atomic.Pointer[imageResult[T]]
}

type imageResult[T any] struct {
	img    *metadata.Image
	config *config.Config
	value  T
}

func (p *perImage[T]) get(img *metadata.Image, c *config.Config, compute func(*metadata.Image, *config.Config) T) T {
	known := p.last.Load()
	if known == nil || known.img != img || known.config != c {
		known = &imageResult[T]{img, c, compute(img, c)}
		p.last.Store(known)
	}
	return known.value
}

// Problems returns everything that is wrong in the cluster and with this node, the worst
// first. It never waits.
func (r *Reporter) Problems() []health.Problem {
	problems := health.Problems(r.facts())
	r.diary.Date(problems, time.Now())
	return problems
}

// facts returns what this node knows about itself and, from the metadata, about the cluster.
func (r *Reporter) facts() health.Facts {
	img := r.view.Image()
	f := health.Facts{
		Node: r.view.NodeID, Failure: r.o.Failure(), Controller: r.view.Static.IsController(), Unheard: r.o.Contact.Unheard() > 0,
		Fenced: fencedBrokers(img), Certificates: r.o.Certificates.Health(time.Now()), Partitions: slices.Values(r.illPartitions(img)),
		Protections: protections(img), IgnoredGroups: r.ignoredGroups(img), Uncovered: r.uncoveredTopics(img),
	}
	f.Memory, f.Heap = r.memory.look(time.Now(), r.view.Trackers), heap()
	f.Audit.Saving, f.Audit.Sending = r.o.Audit.Err()
	f.Audit.SavingEvents, f.Audit.SendingEvents = r.o.Events.Err()
	if r.o.Lifecycle != nil {
		f.State = r.o.Lifecycle.State().String()
	}
	if f.State == lifecycle.StateRunning.String() || r.o.Lifecycle == nil && img.MetadataVersion() > 0 { // before, users may be missing
		f.Logins, f.Alone = r.Logins(), r.view.Static.LoneVoter() && len(slices.Collect(img.Brokers())) <= 1
	}
	if r.o.Controller != nil {
		voter := r.o.Controller.Voter()
		f.Voters, f.Missing, f.Vote = len(voter.Voters()), voter.Missing(), r.vote(voter.Status())
	}
	f.Stalled = r.stalledDuties(f.State == lifecycle.StateRunning.String())
	if f.State == lifecycle.StateRunning.String() { // before, there may be no replicas
		f.Behind, f.Unreached, f.Sickness = r.behind(img), r.Reach.Err(), r.sickness()
		f.Initial = r.o.Initial()
		f.Mirrors = r.mirrors()
		f.MirrorNotes = r.Mirrors.Notes("")
		f.Corrupt, f.ElectedIncomplete = r.integrity()
		f.HeldUp, f.Tables = r.heldUp(), r.tables()
		f.Holds = r.holds(img)
		f.Charts.Loading, f.Charts.Saving = r.Charts.Err()
		f.FailedJobs, f.Refused = r.failedJobs(img), r.refusedTopics()
		f.Settings = r.faulty.get(img, r.view.Config(), r.findFaultySettings)
		if late := r.late.Load(); late != nil {
			f.Late = *late
		}
		f.Churns = r.Rebalances.Churns(time.Now())
		if f.Unheard {
			f.Led = r.worseThan(img)
		}
		if r.Schemas != nil {
			f.SchemaRegistry = r.Schemas.Problem()
			f.Schemas = health.StoredSchemas(r.Schemas.Findings())
		}
		if r.Remote != nil {
			if ids := r.Remote.BrokersWithoutFencing(); len(ids) > 0 && r.hasTieredTopic(img) {
				f.WithoutFencing = ids
			}
			if len(f.Stalled) > 0 {
				f.Waiting = r.Remote.Tier.Pending()
			}
		}
	}
	for _, d := range r.dirs.All() {
		s := r.disks[d]
		f.Dirs = append(f.Dirs, health.Dir{Path: d.Path(), Failure: d.Err(), Total: s.total.Load(), Free: s.free.Load(), Full: d.Full(),
			FullIn: time.Duration(s.fullIn.Load()), SetAside: *s.setAside.Load(), Use: s.history.use(saturationLooks)})
		if t := s.truncations.Load(); t != nil {
			f.Dirs[len(f.Dirs)-1].Truncations = *t
		}
	}
	return f
}

// behind reports whether replicas of this broker have yet to get in sync for the first time since
// it started. A rolling update that went on before would take out of service what is still in sync.
// Once they were, it is no matter of this broker's start if they fall behind.
func (r *Reporter) behind(img *metadata.Image) bool {
	if r.caughtUp.Load() {
		return false
	}
	self := img.Broker(r.view.NodeID)
	behind := self == nil || self.Fenced || slices.ContainsFunc(r.illPartitions(img), func(p health.Partition) bool {
		return p.Led && slices.Contains(p.Lacking, r.view.NodeID)
	})
	r.caughtUp.Store(!behind)
	return behind
}

// vote returns the part that this node's controller has in the metadata quorum.
func (r *Reporter) vote(s quorum.Status) health.Vote {
	configured := false
	for _, v := range r.view.Static.Voters() {
		configured = configured || v.ID == r.view.NodeID
	}
	return health.Vote{Pending: s.Pending, PeersRespond: s.PeersRespond, None: s.NoVote, Configured: configured, OtherDirectory: s.OtherDirectory, Joins: s.Joins}
}

// integrity returns what the integrity of this broker's replicas says: their ranges, and those that
// may have lost acknowledged records.
func (r *Reporter) integrity() (ranges []health.CorruptRange, lossy []health.Partition) {
	for p := range r.Replicas.Partitions {
		known, start := p.Integrity(), p.LogStartOffset()
		for _, found := range known.Reported(start) {
			ranges = append(ranges, health.CorruptRange{Path: p.Path(), From: found.From, To: found.To, Lost: found.Status == integrity.Lost})
		}
		if known.MayHaveLostAcknowledged(start) {
			lossy = append(lossy, health.Partition{Topic: p.Topic(), ID: p.ID()})
		}
	}
	slices.SortStableFunc(ranges, func(x, y health.CorruptRange) int { return cmp.Compare(x.Path, y.Path) })
	slices.SortFunc(lossy, func(x, y health.Partition) int { return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.ID, y.ID)) })
	return ranges, lossy
}

// refusedTopics returns [health.Facts].Refused.
func (r *Reporter) refusedTopics() (out []health.RefusedTopic) {
	now := time.Now()
	for _, t := range r.Topics.Refusals() {
		out = append(out, health.RefusedTopic{Name: t.Topic, Reason: t.Reason, FactorKey: t.FactorKey, First: now.Sub(t.First), Last: now.Sub(t.Last)})
	}
	return out
}

// copyingMirror returns the mirror that keeps a partition read-only, or nil.
func copyingMirror(img *metadata.Image, topic string, partition int32) *metadata.Mirror {
	if p := img.PartitionByName(topic, partition); p != nil && p.Mirrored.IsReadOnly() {
		return img.Mirror(p.Mirrored.Mirror)
	}
	return nil
}

// worseThan yields the partitions led here that have fewer replicas in sync than an image says.
func (r *Reporter) worseThan(img *metadata.Image) iter.Seq[health.Partition] {
	return func(yield func(health.Partition) bool) {
		for s := range r.Replicas.ReplicationStatuses {
			topic := img.Topic(s.TopicID())
			if topic == nil || topic.Partition(s.ID()) == nil || s.InSync() >= len(topic.Partition(s.ID()).ISR) {
				continue
			}
			if !yield(health.Partition{Topic: s.Topic(), ID: s.ID(), Led: true, Replicas: s.Replicas(), ISR: s.InSync(), MinISR: s.MinISR, Lacking: s.OutOfSync()}) {
				return
			}
		}
	}
}

// protections returns what keeps the cluster from using ottla's protections of acknowledged
// records.
func protections(img *metadata.Image) health.Protections {
	if img.MetadataVersion() == 0 {
		return health.Protections{}
	}
	return health.Protections{
		NotFinalized: img.OttlaVersion() == 0 || img.FeatureLevel(protocol.FeatureELR) == 0,
		Unsupported:  img.ApacheNodes(),
	}
}

// hasTieredTopic reports whether any topic of the cluster has tiered storage.
func (r *Reporter) hasTieredTopic(img *metadata.Image) bool {
	const key = "remote.storage.enable" // brokers have no default for it
	for t := range img.Topics() {
		if own := img.Config(metadata.TopicResource(t.Name)); own[key] != "" && r.view.Config().Topic(own).Bool(key) {
			return true
		}
	}
	return false
}

// fencedBrokers returns the fenced brokers with the number of their replicas.
func fencedBrokers(img *metadata.Image) (out []health.Broker) {
	at := map[int32]int{}
	for br := range img.Brokers() {
		if br.Fenced {
			at[br.ID] = len(out)
			out = append(out, health.Broker{ID: br.ID, Rack: br.RackName()})
		}
	}
	if len(out) == 0 {
		return nil
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions() {
			for _, id := range p.Replicas {
				if i, fenced := at[id]; fenced {
					out[i].Replicas++
				}
			}
		}
	}
	return out
}

// illPartitions returns the partitions that lack a leader or replicas.
func (r *Reporter) illPartitions(img *metadata.Image) []health.Partition {
	return r.ill.get(img, r.view.Config(), findIllPartitions)
}

func findIllPartitions(img *metadata.Image, c *config.Config) (list []health.Partition) {
	for t := range img.Topics() {
		var settings *config.Topic
		for id, p := range t.Partitions() {
			if p.Leader != metadata.NoLeader && len(p.ISR) == len(p.Replicas) {
				continue
			}
			if settings == nil {
				settings = c.Topic(img.Config(metadata.TopicResource(t.Name)))
			}
			minISR := settings.IntOr(config.MinISRKey, img.DefaultMinISR(p.Factor()))
			isr := p.ISR
			if p.Leader == metadata.NoLeader { // its last member may have stayed in it
				isr = nil
			}
			list = append(list, health.Partition{Topic: t.Name, ID: id, Led: p.Leader != metadata.NoLeader,
				Replicas: len(p.Replicas), ISR: len(isr), MinISR: minISR, Lacking: metadata.OutOfSync(p.Replicas, isr, p.Adding)})
		}
	}
	return list
}
