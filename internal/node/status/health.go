package broker

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// lookInterval is how often a node checks itself if nobody asks. So it knows since
// when a problem exists.
const lookInterval = 10 * time.Second

// wellness has what a node needs to report its health without waiting for a disk.
type wellness struct {
	diary health.Diary
	dirs  map[*storage.Dir]*dirState // the map never changes
	ill   atomic.Pointer[illPartitions]
	late  atomic.Pointer[[]health.LateGroup] // nil before the first look at the groups
	// caughtUp: since the start, there was a moment at which all replicas of this broker were in
	// sync that have a leader.
	caughtUp atomic.Bool

	mu       sync.Mutex
	unstable map[*replica.Partition]unstable
}

// An unstable is a last stable offset below the high watermark, and since when it has been seen.
type unstable struct {
	offset int64
	since  time.Time
}

// A dirState is the result of the last check of a log directory.
type dirState struct {
	total, free atomic.Int64                        // bytes of its file system; total is 0 before the first check
	fullIn      atomic.Int64                        // ns; see health.Dir.FullIn
	setAside    atomic.Pointer[[]string]            // see storage.Dir.SetAside
	truncations atomic.Pointer[[]health.Truncation] // nil before the first check
	trend       health.Trend                        // of who looks
}

// illPartitions has the partitions with a problem in an image. They are kept, because one image is
// asked about many times.
type illPartitions struct {
	img    *metadata.Image
	config *config.Config
	list   []health.Partition
}

// Problems returns everything that is wrong in the cluster and with this node, the worst
// first. It never waits.
func (n *Node) Problems() []health.Problem {
	problems := health.Problems(n.facts())
	n.wellness.diary.Date(problems, time.Now())
	return problems
}

// Live returns why the node should be restarted, or nil. No restart mends a broken disk or a lost
// quorum, so these are no reasons.
func (n *Node) Live() error { return n.Err() }

// describeHealth reports the problems to ottla's own client.
func (n *Node) describeHealth(ctx context.Context, req *protocol.DescribeHealthRequest) *protocol.DescribeHealthResponse {
	if !n.authorizeCluster(ctx, auth.Describe) {
		return failed[*protocol.DescribeHealthResponse](req, kerr.ClusterAuthorizationFailed)
	}
	return &protocol.DescribeHealthResponse{Problems: each(n.Problems(), func(p health.Problem) protocol.DescribeHealthResponseProblem {
		return protocol.DescribeHealthResponseProblem{Severity: string(p.Severity), What: p.What, Means: p.Means,
			SinceMs: p.Since.UnixMilli(), Path: p.Path, OfNode: p.OfNode}
	})}
}

// facts returns what this node knows about itself and, from the metadata, about the cluster.
func (n *Node) facts() health.Facts {
	img := n.image()
	f := health.Facts{
		Node: n.nodeID, Failure: n.Err(), Controller: n.static.IsController(), Unheard: n.lifecycle.unheard() > 0,
		Fenced: fencedBrokers(img), Certificates: n.certificateHealth(time.Now()), Partitions: slices.Values(n.illPartitions(img)),
		Protections: protections(img),
	}
	if n.static.IsBroker() {
		f.State = n.State()
	}
	if n.voter != nil {
		f.Voters, f.Missing = len(n.voter.Voters()), n.voter.Missing()
		f.NoVote = f.Voters > 0 && !slices.ContainsFunc(n.voter.Voters(), func(r quorum.Replica) bool { return r.NodeID == n.nodeID })
	}
	if f.State == StateRunning.String() { // before, there may be no replicas
		f.Behind = n.behind(img)
		f.Stalled = n.stalled(time.Now())
		f.ElectedIncomplete = each(n.replicas.ElectedIncomplete(), func(p *replica.Partition) health.Partition {
			return health.Partition{Topic: p.Topic(), ID: p.ID()}
		})
		if late := n.wellness.late.Load(); late != nil {
			f.Late = *late
		}
		if f.Unheard {
			f.Led = n.worseThan(img)
		}
		if n.tier != nil {
			if since, err := n.tier.Trouble(); err != nil && time.Since(since) > remotePatience {
				f.Remote, f.Waiting = err, n.tier.Pending()
			}
		}
	}
	for _, d := range n.dirs {
		s := n.wellness.dirs[d]
		f.Dirs = append(f.Dirs, health.Dir{Path: d.Path(), Failure: d.Err(), Total: s.total.Load(), Free: s.free.Load(), Full: d.Full(),
			FullIn: time.Duration(s.fullIn.Load()), SetAside: *s.setAside.Load()})
		if t := s.truncations.Load(); t != nil {
			f.Dirs[len(f.Dirs)-1].Truncations = *t
		}
	}
	return f
}

// behind reports whether replicas of this broker have yet to get in sync for the first time since
// it started. A rolling update that went on before would take out of service what is still in sync.
// Once they were, it is no matter of this broker's start if they fall behind.
func (n *Node) behind(img *metadata.Image) bool {
	if n.wellness.caughtUp.Load() {
		return false
	}
	self := img.Broker(n.nodeID)
	behind := self == nil || self.Fenced || slices.ContainsFunc(n.illPartitions(img), func(p health.Partition) bool {
		return p.Led && slices.Contains(p.Lacking, n.nodeID)
	})
	n.wellness.caughtUp.Store(!behind)
	return behind
}

// stalled returns the partitions led here whose last stable offset has stood still below the high
// watermark for longer than any transaction may take. It goes by what it saw before, not by the
// timestamps of records: those are the clients'.
func (n *Node) stalled(now time.Time) (out []health.Partition) {
	w := &n.wellness
	w.mu.Lock()
	defer w.mu.Unlock()
	longest, seen := n.config().Duration("transaction.max.timeout.ms")+stallSlack, map[*replica.Partition]unstable{}
	for p := range n.replicas.Partitions {
		offset := p.LastStableOffset()
		if !p.IsLeader() || offset >= p.HighWatermark() {
			continue
		}
		u, ok := w.unstable[p]
		if !ok || u.offset != offset {
			u = unstable{offset, now}
		}
		seen[p] = u
		if now.Sub(u.since) > longest || p.HasUnresolvedTxns() {
			out = append(out, health.Partition{Topic: p.Topic(), ID: p.ID()})
		}
	}
	w.unstable = seen
	slices.SortFunc(out, func(x, y health.Partition) int { return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.ID, y.ID)) })
	return out
}

// remotePatience is how long remote storage may fail before it is a problem. What fails once in a
// while is tried again soon.
const remotePatience = 2 * time.Minute

// stallSlack is the time to abort a transaction that has timed out, and to write its markers.
const stallSlack = 30 * time.Second

// worseThan yields the partitions led here that have fewer replicas in sync than an image says.
func (n *Node) worseThan(img *metadata.Image) iter.Seq[health.Partition] {
	return func(yield func(health.Partition) bool) {
		for s := range n.replicas.Standings {
			topic := img.Topic(s.TopicID())
			if topic == nil || topic.Partition(s.ID()) == nil || s.InSync() >= len(topic.Partition(s.ID()).ISR) {
				continue
			}
			if !yield(health.Partition{Topic: s.Topic(), ID: s.ID(), Led: true, Replicas: s.Replicas(), ISR: s.InSync(), MinISR: s.MinISR}) {
				return
			}
		}
	}
}

// protections returns what keeps the cluster from using the latest ottla.version.
func protections(img *metadata.Image) health.Protections {
	if img.MetadataVersion() == 0 {
		return health.Protections{}
	}
	return health.Protections{
		NotFinalized: img.OttlaVersion() < protocol.OttlaVersionLatest || img.FeatureLevel(protocol.FeatureELR) == 0,
		Unsupported:  img.NodesBelow(protocol.OttlaVersionLatest),
	}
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
func (n *Node) illPartitions(img *metadata.Image) []health.Partition {
	c := n.config()
	if known := n.wellness.ill.Load(); known != nil && known.img == img && known.config == c {
		return known.list
	}
	var list []health.Partition
	for t := range img.Topics() {
		minISR := 0
		for id, p := range t.Partitions() {
			if p.Leader != metadata.NoLeader && len(p.ISR) == len(p.Replicas) {
				continue
			}
			if minISR == 0 {
				minISR = c.Topic(img.Config(metadata.TopicResource(t.Name))).Int("min.insync.replicas")
			}
			list = append(list, health.Partition{Topic: t.Name, ID: id, Led: p.Leader != metadata.NoLeader,
				Replicas: len(p.Replicas), ISR: len(p.ISR), MinISR: minISR, Lacking: health.Lacking(p.Replicas, p.ISR)})
		}
	}
	n.wellness.ill.Store(&illPartitions{img, c, list})
	return list
}

// watchHealth starts the goroutines that check this node.
func (n *Node) watchHealth() {
	n.wellness.dirs = map[*storage.Dir]*dirState{}
	for _, d := range n.dirs {
		s := new(dirState)
		s.look(d)
		n.wellness.dirs[d] = s
	}
	for d, s := range n.wellness.dirs { // one goroutine each, because a disk may hang
		n.goes("look after a log directory", func(ctx context.Context) error {
			for next := time.Second; sleep.For(ctx, next) == nil; next = lookInterval { // soon after the start there is more to find
				s.look(d)
				s.truncations.Store(new(truncations(d, n.image(), n.nodeID)))
				n.Problems()
			}
			return ctx.Err()
		})
	}
	if !n.static.IsBroker() {
		n.goes("ask for the active controller", n.askForController)
	}
}

// look checks the disk of d. If that fails, the last known free space stays.
func (s *dirState) look(d *storage.Dir) {
	aside := d.SetAside()
	s.setAside.Store(&aside)
	if total, free, err := d.Space(); err == nil {
		s.total.Store(int64(total))
		s.free.Store(int64(free))
		s.fullIn.Store(int64(s.trend.Add(time.Now(), int64(free))))
	}
}

// askForController finds out whether there is an active controller. Only a node without a broker
// needs it, because it sends no heartbeats.
func (n *Node) askForController(ctx context.Context) error {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic, t.Partitions = quorum.Topic, []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = []kmsg.DescribeQuorumRequestTopic{t}
	req.SetVersion(req.MaxVersion())
	for {
		resp, err := n.lifecycle.call(ctx, req)
		if err == nil && protocol.HasCode(resp, kerr.NotLeaderForPartition.Code) {
			err = errors.New("that controller is not the active one")
		}
		n.lifecycle.note(err)
		if sleep.For(ctx, n.lifecycle.heartbeatInterval) != nil {
			return ctx.Err()
		}
	}
}
