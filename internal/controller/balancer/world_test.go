package balancer

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A world is a cluster whose controller does at once what it is asked, but takes a while to copy
// replicas. Its brokers report what their partitions are for them.
type world struct {
	t       *testing.T
	image   *metadata.Image
	active  bool
	enabled bool
	least   int
	peak    bool           // every fourth partition is written to ten times as fast
	idle    bool           // the partitions have nothing to do
	cpu     float64        // cores that each broker uses besides
	silent  map[int32]bool // these do not report
	refuses bool           // the controller answers nothing
	full    bool           // nothing that is copied arrives
	held    bool           // what is copied arrives, but the controller neither ends nor cancels the move
	b       *Balancer
	// told has the last answer that each broker got.
	told map[int32]protocol.ReportLoadResponse
	// unreached reports whether a partition never arrives at a broker; nil if all do.
	unreached func(partition, broker int32) bool

	// turns tells the race detector that what the test changes comes before the balancer's next
	// look.
	turns atomic.Int64
}

var topic, directory = uuid.UUID{15: 7}, uuid.UUID{15: 8}

// add makes partitions that are all on the same brokers.
func (w *world) add(from, to int32, replicas ...int32) {
	for id := from; id < to; id++ {
		p := records.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Replicas = topic, id, replicas
		p.ISR, p.Leader, p.Directories = p.Replicas, p.Replicas[0], make([]uuid.UUID, len(replicas))
		w.apply(p)
	}
}

// newWorld has some brokers, and 20 partitions for each of the first few.
func newWorld(t *testing.T, brokers, used int32) *world {
	w := &world{t: t, image: metadata.Empty, active: true, enabled: true, silent: map[int32]bool{}, told: map[int32]protocol.ReportLoadResponse{}}
	w.apply(&records.FeatureLevelRecord{Name: protocol.FeatureMetadataVersion, FeatureLevel: int16(protocol.CordonedDirsSince)}, &records.TopicRecord{Name: "t", TopicID: topic})
	for id := range brokers {
		w.join(id)
	}
	for id := range 20 * used {
		w.add(id, id+1, id%used, (id+1)%used)
	}
	w.b = New(Options{
		Image: func() *metadata.Image { return w.image }, Ask: w.ask,
		Active: func() bool {
			w.turns.Load()
			return w.active
		},
		Enabled: func() bool { return w.enabled }, DeadAfter: func() time.Duration { return 10 * time.Minute }, Least: func() int { return w.least }, IdleFor: func() time.Duration { return 30 * time.Minute }, Logger: slog.New(slog.DiscardHandler),
	})
	return w
}

func (w *world) apply(changes ...records.Message) {
	w.t.Helper()
	d := metadata.NewDelta(w.image)
	for _, m := range changes {
		if err := d.Replay(m); err != nil {
			w.t.Fatal(err)
		}
	}
	w.image = d.Apply(w.image.Offset+int64(len(changes)), 1)
}

func (w *world) join(id int32) {
	w.apply(&records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: int64(id), LogDirs: []uuid.UUID{directory}})
}

// fence has a broker end. Others lead its partitions if they are in sync.
func (w *world) fence(id int32) {
	w.apply(&records.BrokerRegistrationChangeRecord{BrokerID: id, BrokerEpoch: int64(id), Fenced: 1})
	for n, p := range w.image.Topic(topic).Partitions() {
		if !slices.Contains(p.ISR, id) {
			continue
		}
		r := records.NewPartitionChangeRecord()
		r.TopicID, r.PartitionID, r.ISR, r.Leader = topic, n, without(p.ISR, []int32{id}), p.Leader
		if len(r.ISR) == 0 {
			r.ISR, r.Leader = p.ISR, metadata.NoLeader
		} else if p.Leader == id {
			r.Leader = r.ISR[0]
		}
		w.apply(r)
	}
}

// back has a broker return, with all records.
func (w *world) back(id int32) {
	w.apply(&records.BrokerRegistrationChangeRecord{BrokerID: id, BrokerEpoch: int64(id), Fenced: -1})
	for n, p := range w.image.Topic(topic).Partitions() {
		if slices.Contains(p.Replicas, id) {
			r := records.NewPartitionChangeRecord()
			r.TopicID, r.PartitionID, r.ISR, r.Leader = topic, n, p.Replicas, p.Replicas[0]
			w.apply(r)
		}
	}
}

// ask does what the controller would.
func (w *world) ask(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if w.refuses {
		return nil, kerr.NotController
	}
	switch req := req.(type) {
	case *kmsg.AlterPartitionAssignmentsRequest:
		if req.AllowReplicationFactorChange {
			return nil, errors.New("an administrator may just have changed how many replicas there are")
		}
		resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		for _, t := range req.Topics {
			p := &t.Partitions[0]
			was := w.image.Partition(topic, p.Partition)
			if p.Replicas == nil && (was.Leader == metadata.NoLeader || w.held) { // with an ELR, nobody is in sync then
				refused := []kmsg.AlterPartitionAssignmentsResponseTopicPartition{{ErrorCode: kerr.InvalidReplicaAssignment.Code}}
				resp.Topics = append(resp.Topics, kmsg.AlterPartitionAssignmentsResponseTopic{Partitions: refused})
				continue
			}
			r := records.NewPartitionChangeRecord()
			r.TopicID, r.PartitionID, r.Replicas = topic, p.Partition, p.Replicas
			if len(was.Adding) > 0 {
				if p.Replicas != nil || protocol.UnlessMoving(req) {
					return nil, errors.New("it is moving already")
				}
				r.Replicas = slices.DeleteFunc(slices.Clone(was.Replicas), func(id int32) bool { return slices.Contains(was.Adding, id) })
				r.AddingReplicas, r.RemovingReplicas, r.Directories = []int32{}, []int32{}, make([]uuid.UUID, len(r.Replicas))
			}
			if i := slices.IndexFunc(p.Replicas, func(id int32) bool { return !slices.Contains(was.Replicas, id) }); i >= 0 {
				w.move(p.Partition, p.Replicas)
				resp.Topics = append(resp.Topics, kmsg.AlterPartitionAssignmentsResponseTopic{Partitions: make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, 1)})
				continue
			}
			w.apply(r)
			resp.Topics = append(resp.Topics, kmsg.AlterPartitionAssignmentsResponseTopic{Partitions: make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, 1)})
		}
		return resp, nil
	case *kmsg.ElectLeadersRequest:
		for _, t := range req.Topics {
			r := records.NewPartitionChangeRecord()
			r.TopicID, r.PartitionID, r.Leader = topic, t.Partitions[0], w.image.Partition(topic, t.Partitions[0]).Replicas[0]
			w.apply(r)
		}
		return req.ResponseKind(), nil
	case *kmsg.IncrementalAlterConfigsRequest:
		r := req.Resources[0]
		for _, c := range r.Configs {
			w.apply(&records.ConfigRecord{ResourceType: int8(r.ResourceType), ResourceName: r.ResourceName, Name: c.Name, Value: c.Value})
		}
		id, err := strconv.Atoi(r.ResourceName)
		change := &records.BrokerRegistrationChangeRecord{BrokerID: int32(id), BrokerEpoch: int64(id), CordonedLogDirs: []uuid.UUID{}}
		if r.Configs[0].Op == kmsg.IncrementalAlterConfigOpSet {
			change.CordonedLogDirs = []uuid.UUID{directory}
		}
		w.apply(change)
		return &kmsg.IncrementalAlterConfigsResponse{Resources: make([]kmsg.IncrementalAlterConfigsResponseResource, 1)}, err
	case *kmsg.UnregisterBrokerRequest:
		w.apply(&records.UnregisterBrokerRecord{BrokerID: req.BrokerID, BrokerEpoch: int64(req.BrokerID)})
		return req.ResponseKind(), nil
	}
	return nil, kerr.UnsupportedVersion
}

// move begins to copy a partition to other brokers. It gets there if it has a leader, and they run.
func (w *world) move(id int32, to []int32) {
	was := w.image.Partition(topic, id)
	current := without(was.Replicas, was.Adding)
	added, removed := without(to, current), without(current, to)
	r := records.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.AddingReplicas, r.RemovingReplicas = topic, id, added, removed
	r.Replicas = slices.Concat(to, removed)
	r.Directories = make([]uuid.UUID, len(r.Replicas))
	w.apply(r)
}

// copy brings the replicas in sync that run, if there is a leader, and ends what moves them.
func (w *world) copy(id int32, p *metadata.Partition) {
	runs := func(id int32) bool { b := w.image.Broker(id); return b != nil && !b.Fenced }
	r := records.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.Leader = topic, id, p.Leader
	if !runs(p.Leader) {
		i := slices.IndexFunc(p.ISR, runs)
		if i < 0 {
			return
		}
		r.Leader = p.ISR[i]
	}
	all := without(p.Replicas, p.Adding)
	lags := func(broker int32) bool { return !runs(broker) || w.unreached != nil && w.unreached(id, broker) }
	if w.held {
		all = p.Replicas
	} else if len(p.Adding) > 0 && !w.full && !slices.ContainsFunc(p.Adding, lags) {
		all = without(p.Replicas, p.Removing)
		r.Replicas, r.AddingReplicas, r.RemovingReplicas, r.Directories = all, []int32{}, []int32{}, make([]uuid.UUID, len(all))
	}
	for _, b := range all {
		if runs(b) {
			r.ISR = append(r.ISR, b)
		}
	}
	if !slices.Contains(r.ISR, r.Leader) {
		r.Leader = r.ISR[0]
	}
	if r.Replicas != nil || r.Leader != p.Leader || !slices.Equal(r.ISR, p.ISR) {
		w.apply(r)
	}
}

// pass has time pass, in which all that is copied arrives.
func (w *world) pass(d time.Duration) {
	for range d / Interval {
		for b := range w.image.Brokers() {
			if w.active && !b.Fenced && !w.silent[b.ID] {
				w.told[b.ID] = *w.b.Report(w.report(b.ID))
			}
		}
		w.turns.Add(1)
		time.Sleep(Interval)
		synctest.Wait()
		for id, p := range w.image.Topic(topic).Partitions() {
			w.copy(id, p)
		}
	}
}

// report returns what a broker says: each partition is written to with 1 MB/s, and read as fast.
func (w *world) report(id int32) *protocol.ReportLoadRequest {
	req := &protocol.ReportLoadRequest{BrokerID: id, CPU: 0.1 + w.cpu, Cores: 4, DiskSize: 1 << 40, Topics: []protocol.ReportLoadRequestTopic{{TopicID: topic}}}
	req.Copied, req.CopyRate = w.told[id].Copied, w.told[id].CopyRate
	for n, p := range w.image.Topic(topic).Partitions() {
		if w.idle {
			continue
		}
		if slices.Contains(p.Replicas, id) {
			req.CPU += 0.01
		}
		if p.Leader == id {
			req.CPU += 0.02
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, protocol.ReportLoadRequestPartition{Partition: n, In: 1e6, Out: 1e6, Size: 1e7})
			if w.peak && n%4 == 0 {
				req.Topics[0].Partitions[len(req.Topics[0].Partitions)-1].In *= 10
			}
		}
	}
	return req
}

// led returns how many partitions each broker leads, and how many replicas it has.
func (w *world) led() (leaders, replicas map[int32]int) {
	leaders, replicas = map[int32]int{}, map[int32]int{}
	for _, p := range w.image.Topic(topic).Partitions() {
		leaders[p.Leader]++
		for _, id := range p.Replicas {
			replicas[id]++
		}
	}
	return leaders, replicas
}

// expect checks what the balancer says that it does.
func (w *world) expect(state, why string) {
	w.t.Helper()
	if is := w.b.Describe(&protocol.DescribeBalanceRequest{}); is.State != state || !strings.Contains(is.Why, why) {
		w.t.Errorf("%v: the balancer is %s: %s; want %s: %s", time.Now(), is.State, is.Why, state, why)
	}
}

// run calls f with a world that is balanced meanwhile.
func run(t *testing.T, brokers, used int32, f func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, brokers, used)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.b.Run(ctx)
		f(w)
	})
}
