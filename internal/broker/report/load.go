package report

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/sysinfo"
	"ottla/internal/base/uuid"
	"ottla/internal/controller/balancer"
	"ottla/internal/metadata"
	"ottla/internal/observe/latency"
	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/transport"
)

// Load tells the active controller how busy this broker is, if that one is ottla's.
type Load struct {
	o      Options
	server *transport.Server
	added  chan struct{}                                // holds one if a partition has begun to move here
	wanted atomic.Int32                                 // how many brokers, as the active controller said last
	speeds atomic.Pointer[map[*replica.Partition]Speed] // of the partitions led here; nil in the first seconds

	// Only Run uses the rest.
	replicas *replica.Set
	at       time.Time // of the last look
	cpu      time.Duration
	seen     map[*replica.Partition]traffic // what the partitions led here had handled by then
	took     [3]latency.Histogram           // Produce requests until the last looks, the oldest first
	told     protocol.ReportLoadResponse    // the last answer
}

// traffic is what clients wrote to a partition and read from it, in bytes.
type traffic struct{ in, out int64 }

// Speed is what clients write to a partition and read from it, in bytes a second.
type Speed struct{ In, Out float64 }

// NewLoad returns the load of a broker. server knows how long its requests take.
func NewLoad(o Options, server *transport.Server) *Load {
	return &Load{o: o, server: server, added: make(chan struct{}, 1)}
}

// Speeds returns those of the partitions led here, as of the last report. The caller must not
// change the map.
func (r *Load) Speeds() map[*replica.Partition]Speed {
	if known := r.speeds.Load(); known != nil {
		return *known
	}
	return nil
}

// DesiredBrokers returns how many brokers the active controller last wanted; 0 if that is unknown.
func (r *Load) DesiredBrokers() int { return int(r.wanted.Load()) }

// Run reports until ctx ends.
func (r *Load) Run(ctx context.Context, replicas *replica.Set) error {
	r.replicas = replicas
	var req *protocol.ReportLoadRequest
	for due := time.After(balancer.Interval); ; {
		select {
		case <-due:
			req = r.look(time.Now())
			r.report(ctx, req)
			due = time.After(balancer.Interval)
		case <-r.added: // only the answer to a report says how fast to copy
			r.report(ctx, req)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// report sends a report, if there is one, and heeds the answer. It takes the partitions out of req,
// so that their loads count once if it is sent again.
func (r *Load) report(ctx context.Context, req *protocol.ReportLoadRequest) {
	if req == nil || !r.o.Lifecycle.WantsLoad() {
		return
	}
	sent := *req
	sent.Copied, sent.CopyRate, req.Topics = r.told.Copied, r.told.CopyRate, nil
	answer, err := r.o.Controllers.Attempt(ctx, forLoads, &sent)
	if err == nil {
		err = kerr.ErrorForCode(answer.(*protocol.ReportLoadResponse).ErrorCode)
	}
	if err != nil {
		r.o.Logger.Debug("the controller did not accept the load report", "error", err)
		r.wanted.Store(0) // by an old number an autoscaler would stop brokers that have come since
		return
	}
	r.told = *answer.(*protocol.ReportLoadResponse)
	r.throttle(&r.told)
	r.wanted.Store(r.told.Wanted)
}

// NoteAdded has the load reported at once if a partition begins to move to this broker.
func (r *Load) NoteAdded(delta *metadata.Delta) {
	adds := func(p *metadata.Partition) bool { return p != nil && slices.Contains(p.Adding, r.o.View.NodeID) }
	for topic := range delta.Topics() {
		for p := range topic.Partitions() {
			if adds(p.New) && !adds(p.Old) {
				sleep.Wake(r.added)
				return
			}
		}
	}
}

// look returns the load since the last look; nil the first time.
func (r *Load) look(now time.Time) *protocol.ReportLoadRequest {
	cpu, cores := sysinfo.CPU()
	if request := r.o.View.Static.Int("ottla.cpu.request.millicores"); request > 0 {
		cores = min(cores, float64(request)/1000)
	}
	seconds, used, before := now.Sub(r.at).Seconds(), (cpu - r.cpu).Seconds(), r.seen
	first := r.at.IsZero()
	r.at, r.cpu, r.seen = now, cpu, map[*replica.Partition]traffic{}
	req := &protocol.ReportLoadRequest{BrokerID: r.o.View.NodeID, BrokerEpoch: r.o.Lifecycle.Epoch(), CPU: used / seconds, Cores: cores}
	for _, d := range r.o.Dirs.Data() {
		if total, free, err := d.Space(); err == nil {
			req.DiskSize, req.DiskUsed = req.DiskSize+int64(total), req.DiskUsed+int64(total-free)
		}
	}
	took := r.server.Took(kmsg.Produce)
	req.ProduceP99 = took.Since(r.took[0]).Quantile(0.99)
	r.took = [3]latency.Histogram{r.took[1], r.took[2], took}
	at := map[uuid.UUID]int{} // indexes in req.Topics
	speeds := map[*replica.Partition]Speed{}
	for p := range r.replicas.Partitions {
		log, _, leads := p.Leadership()
		if !leads {
			continue
		}
		t := traffic{}
		t.in, t.out = p.Traffic()
		r.seen[p] = t
		was, known := before[p]
		if !known {
			continue // nobody knows how long it has been led here
		}
		v := Speed{float64(t.in-was.in) / seconds, float64(t.out-was.out) / seconds}
		speeds[p] = v
		i, known := at[p.TopicID()]
		if !known {
			i, at[p.TopicID()] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, protocol.ReportLoadRequestTopic{TopicID: p.TopicID()})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, protocol.ReportLoadRequestPartition{
			Partition: p.ID(), In: v.In, Out: v.Out, Size: log.Size(),
		})
	}
	if first {
		return nil
	}
	r.speeds.Store(&speeds)
	return req
}

// throttle has the replicas that are brought here to balance the cluster copied as fast as the
// controller says, until it says something else or vanishes.
func (r *Load) throttle(resp *protocol.ReportLoadResponse) {
	partitions := map[uuid.UUID][]int32{}
	for _, t := range resp.Copied {
		if resp.CopyRate > 0 {
			partitions[t.TopicID] = t.Partitions
		}
	}
	r.replicas.ThrottleCopies(resp.CopyRate, partitions, 3*balancer.Interval)
}
