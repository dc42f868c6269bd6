//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/chaos/history"
)

// protocols are the consumer groups, each with the options of its protocol.
var protocols = map[string][]kgo.Opt{
	"classic":  {kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.SessionTimeout(3 * time.Second), kgo.HeartbeatInterval(300 * time.Millisecond)},
	"consumer": {kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())},
}

// A member belongs to a consumer group for a while. It commits what it has read.
type member struct {
	clients *clients
	group   string
	number  int32
	client  *kgo.Client

	mu          sync.Mutex
	assignments int
	assigned    map[int32]*assignment // the last one of each partition
}

// An assignment is a time for which a member has a partition.
type assignment struct {
	reader  string // it reads without a break
	since   time.Duration
	fetched int64 // the committed offset that the coordinator returned
	begun   bool  // something was read
}

// consume is a member for up to a minute. Every other one leaves without a word.
func (w *clients) consume(ctx context.Context, group string, number int32) {
	alive, cancel := w.cluster.life(ctx)
	defer cancel()
	m := &member{clients: w, group: group, number: number, assigned: map[int32]*assignment{}}
	m.client = w.cluster.newClient(append([]kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(w.topic), kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.OnPartitionsAssigned(m.assign), kgo.OnOffsetsFetched(m.noteOffsets)}, protocols[group]...)...)
	for alive.Err() == nil {
		spans := w.polled(m.client.PollFetches(alive), m.reader)
		m.begin(spans)
		m.commit(spans)
		m.client.AllowRebalance()
	}
	leaving, over := context.WithTimeout(context.Background(), 2*time.Second)
	defer over()
	if number%2 == 0 {
		over()
	}
	_ = m.client.LeaveGroupContext(leaving) // otherwise the session times out
	m.client.CloseAllowingRebalance()
}

// String names the member and its generation, or its epoch.
func (m *member) String() string {
	id, generation := m.client.GroupMetadata()
	return fmt.Sprintf("member %d (%.8s, %d)", m.number, id, generation)
}

func (m *member) assign(_ context.Context, _ *kgo.Client, added map[string][]int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.assignments++
	for _, p := range added[m.clients.topic] {
		m.assigned[p] = &assignment{reader: fmt.Sprintf("member %d of %s, assignment %d", m.number, m.group, m.assignments), since: m.clients.cluster.now()}
	}
}

// noteOffsets keeps the coordinator's response, which tells a lost commit from a reset position.
func (m *member) noteOffsets(_ context.Context, _ *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if a := m.assigned[p.Partition]; a != nil {
				a.fetched = p.Offset
			}
		}
	}
	return nil
}

func (m *member) reader(partition int32) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.assigned[partition]; a != nil {
		return a.reader
	}
	return fmt.Sprintf("member %d of %s", m.number, m.group)
}

// begin records where the member began to read partitions that are new to it.
func (m *member) begin(spans map[int32]span) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clients.mu.Lock()
	defer m.clients.mu.Unlock()
	for p, s := range spans {
		if a := m.assigned[p]; !a.begun {
			a.begun = true
			g := &m.clients.groups[m.group][p]
			g.Starts = append(g.Starts, history.Start{Offset: s.begin, Fetched: a.fetched, Assigned: a.since, Read: m.clients.cluster.now(), Member: m.String()})
		}
	}
}

// commit commits what was read, and returns when that is answered or given up.
func (m *member) commit(spans map[int32]span) {
	w := m.clients
	offsets, commits := map[int32]kgo.EpochOffset{}, map[int32]int{}
	w.mu.Lock()
	for p, s := range spans {
		g := &w.groups[m.group][p]
		offsets[p], commits[p] = kgo.EpochOffset{Epoch: s.epoch, Offset: s.end}, g.Forgotten+len(g.Commits)
		g.Commits = append(g.Commits, history.Commit{Offset: s.end, Sent: w.cluster.now(), Member: m.String()})
	}
	w.mu.Unlock()
	if len(offsets) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	m.client.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{w.topic: offsets},
		func(_ *kgo.Client, req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
			if err != nil {
				return
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 {
						g := &w.groups[m.group][p.Partition]
						c := &g.Commits[commits[p.Partition]-g.Forgotten]
						c.Acknowledged, c.Generation = w.cluster.now(), req.Generation
					}
				}
			}
		})
}

// committed returns the highest offsets whose commit was acknowledged to a group.
func (w *clients) committed(group string) (offsets [partitions]int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for p := range partitions {
		for _, c := range w.groups[group][p].Commits {
			if c.Acknowledged > 0 {
				offsets[p] = max(offsets[p], c.Offset)
			}
		}
	}
	return offsets
}
