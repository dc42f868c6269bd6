//go:build slow

package acceptance

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
)

var (
	killsFlag = flag.Int("kills", 1, "how often TestGroupsSurviveKill and TestLogsSurviveKill kill the broker")
	seedFlag  = flag.Uint64("seed", 1, "decides when they kill it")
)

// TestGroupsSurviveKill kills the broker with SIGKILL during rebalances and commits of three
// groups. Two have members, one for each protocol: a static member and others that come and go. The
// third has only commits. No acknowledged commit may be lost or go back at any time. Soon after
// each restart every partition must have one owner.
func TestGroupsSurviveKill(t *testing.T) {
	t.Parallel()
	k := &killing{t: t, dir: t.TempDir()}
	k.start()
	asks := k.client()
	defer asks.Close()
	k.admin = kadm.NewClient(asks)
	if r, err := k.admin.CreateTopic(t.Context(), killPartitions, 1, nil, killTopic); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	var groups []*killGroup
	for _, protocol := range []string{"classic", "consumer"} {
		g := k.group(protocol)
		groups = append(groups, g)
		for i := range 3 {
			instance := ""
			if i == 0 {
				instance = protocol + "-static"
			}
			m := k.join(g, instance)
			g.members = append(g.members, m)
			defer abandon(m.client)
		}
	}
	alone := k.group("alone")
	for _, g := range groups {
		k.awaitOwners(g)
	}
	rng := rand.New(rand.NewPCG(*seedFlag, 0))
	for round := range *killsFlag {
		enough := make(chan struct{})
		left := atomic.Int64{}
		left.Store(20 + rng.Int64N(200)) // commits until the broker dies
		k.acknowledged = func() {
			if left.Add(-1) == 0 {
				close(enough)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, g := range groups {
			for _, m := range g.members {
				running.Go(func() { m.commit(ctx) })
			}
			running.Go(func() { k.comeAndGo(ctx, g) })
		}
		running.Go(func() { k.commitAlone(ctx, alone) })
		running.Go(func() { k.watch(ctx, append([]*killGroup{alone}, groups...)) })
		select {
		case <-enough:
		case <-time.After(killPatience):
			t.Errorf("round %d: %d commits are missing after %s", round, left.Load(), killPatience)
		}
		k.broker.kill()
		k.start()
		stop()
		running.Wait()
		for _, g := range append([]*killGroup{alone}, groups...) {
			k.checkCommitted(g, fmt.Sprintf("after kill %d", round+1))
		}
		for _, g := range groups {
			k.awaitOwners(g)
		}
		if t.Failed() {
			t.Fatalf("in round %d; the broker said\n%.20000s", round, k.log.String())
		}
	}
	t.Logf("%d kills; acknowledged commits: classic %d, consumer %d, alone %d", *killsFlag, groups[0].acknowledged.Load(), groups[1].acknowledged.Load(), alone.acknowledged.Load())
}

const (
	killTopic      = "contended"
	killPatience   = 2 * time.Minute // for a busy machine
	killPartitions = 6
)

// A killing is a broker that is killed and started again. Its port changes each time,
// and its clients follow.
type killing struct {
	t            *testing.T
	dir          string
	settings     []string // of the broker, beside those for groups
	admin        *kadm.Client
	broker       *process
	log          logText
	address      atomic.Pointer[string]
	acknowledged func() // called for each acknowledged commit
}

func (k *killing) start() {
	k.t.Helper()
	k.broker = serve(k.t, &k.log, k.dir, append([]string{
		"offsets.topic.num.partitions=5", "group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=1000",
		"group.consumer.min.session.timeout.ms=1000", "group.consumer.session.timeout.ms=2000", "group.consumer.min.heartbeat.interval.ms=100",
		"group.consumer.heartbeat.interval.ms=200", "group.consumer.min.assignment.interval.ms=100", "group.consumer.assignment.interval.ms=100",
	}, k.settings...)...)
	k.address.Store(&k.broker.address)
}

// client returns a client that finds the broker after each restart.
func (k *killing) client(options ...kgo.Opt) *kgo.Client {
	k.t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers("127.0.0.1:9"), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, *k.address.Load())
		})}, options...)...)
	if err != nil {
		k.t.Fatal(err)
	}
	return cl
}

// abandon closes a client without leaving its group.
func abandon(cl *kgo.Client) {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	_ = cl.LeaveGroupContext(over) // returns that the context has ended
	cl.Close()
}

// A killGroup is a group and what the test knows about its offsets.
type killGroup struct {
	id           string
	options      []kgo.Opt
	members      []*killMember
	acknowledged atomic.Int64

	mu     sync.Mutex
	tried  map[int32]int64           // by partition: the largest offset in a commit request
	acked  map[int32]int64           // by partition: the largest acknowledged one
	owners map[int32]map[string]bool // by partition: the members that say they own it
}

func (k *killing) group(protocol string) *killGroup {
	g := &killGroup{id: "group-" + protocol, tried: map[int32]int64{}, acked: map[int32]int64{}, owners: map[int32]map[string]bool{}}
	switch protocol {
	case "classic":
		g.options = []kgo.Opt{kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.SessionTimeout(2 * time.Second), kgo.HeartbeatInterval(200 * time.Millisecond)}
	case "consumer":
		g.options = []kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())} // uniform
	}
	return g
}

// try returns the next offset to commit for a partition.
func (g *killGroup) try(partition int32) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tried[partition]++
	return g.tried[partition]
}

func (k *killing) acknowledge(g *killGroup, partition int32, offset int64) {
	g.mu.Lock()
	g.acked[partition] = max(g.acked[partition], offset)
	g.mu.Unlock()
	g.acknowledged.Add(1)
	k.acknowledged()
}

// bounds returns the smallest and the largest value that each committed offset
// may have from now on.
func (g *killGroup) bounds() (least, most map[int32]int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.acked), maps.Clone(g.tried)
}

// A killMember is a member of a group. It holds mu while it commits and while it
// gives partitions back.
type killMember struct {
	k      *killing
	group  *killGroup
	name   string
	client *kgo.Client

	mu   sync.Mutex
	owns []int32
}

var killMembers atomic.Int64

func (k *killing) join(g *killGroup, instance string) *killMember {
	m := &killMember{k: k, group: g, name: fmt.Sprintf("%s-%d", g.id, killMembers.Add(1))}
	options := append([]kgo.Opt{kgo.ConsumerGroup(g.id), kgo.ConsumeTopics(killTopic), kgo.DisableAutoCommit(), kgo.ClientID(m.name),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { m.change(p[killTopic], true) }),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { m.change(p[killTopic], false) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { m.change(p[killTopic], false) })}, g.options...)
	if instance != "" {
		options = append(options, kgo.InstanceID(instance))
	}
	m.client = k.client(options...)
	return m
}

func (m *killMember) change(partitions []int32, mine bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	for _, p := range partitions {
		if m.group.owners[p] == nil {
			m.group.owners[p] = map[string]bool{}
		}
		if mine {
			m.owns = append(m.owns, p)
			m.group.owners[p][m.name] = true
			continue
		}
		m.owns = slices.DeleteFunc(m.owns, func(o int32) bool { return o == p })
		delete(m.group.owners[p], m.name)
	}
}

// commit commits the member's partitions until ctx ends.
func (m *killMember) commit(ctx context.Context) {
	for ctx.Err() == nil {
		m.commitOnce(ctx)
	}
}

func (m *killMember) commitOnce(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	offsets := map[int32]kgo.EpochOffset{}
	for _, p := range m.owns {
		offsets[p] = kgo.EpochOffset{Epoch: -1, Offset: m.group.try(p)}
	}
	if len(offsets) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	m.client.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{killTopic: offsets},
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
			if err != nil {
				return
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 {
						m.k.acknowledge(m.group, p.Partition, offsets[p.Partition].Offset)
					}
				}
			}
		})
}

// comeAndGo lets members join, commit for a while and leave, until ctx ends.
func (k *killing) comeAndGo(ctx context.Context, g *killGroup) {
	for ctx.Err() == nil {
		m := k.join(g, "")
		for until := time.Now().Add(300 * time.Millisecond); ctx.Err() == nil && time.Now().Before(until); {
			m.commitOnce(ctx)
			sleep.For(ctx, 10*time.Millisecond)
		}
		leaving, cancel := context.WithTimeout(ctx, time.Second)
		_ = m.client.LeaveGroupContext(leaving) // otherwise its session times out
		cancel()
		abandon(m.client)
		m.change(slices.Collect(maps.Keys(g.ownersNow())), false)
	}
}

// ownersNow returns the members that say they own each partition.
func (g *killGroup) ownersNow() map[int32][]string {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := map[int32][]string{}
	for p, names := range g.owners {
		out[p] = slices.Sorted(maps.Keys(names))
	}
	return out
}

// commitAlone commits for a group without members until ctx ends.
func (k *killing) commitAlone(ctx context.Context, g *killGroup) {
	for ctx.Err() == nil {
		offsets := kadm.Offsets{}
		for p := range int32(killPartitions) {
			offsets.AddOffset(killTopic, p, g.try(p), -1)
		}
		each, cancel := context.WithTimeout(ctx, 2*time.Second)
		resp, err := k.admin.CommitOffsets(each, g.id, offsets)
		cancel()
		if err != nil {
			continue
		}
		for _, o := range resp[killTopic] {
			if o.Err == nil {
				k.acknowledge(g, o.Partition, o.At)
			}
		}
	}
}

// watch reads the committed offsets until ctx ends. Each must be at least the one
// acknowledged before the request.
func (k *killing) watch(ctx context.Context, groups []*killGroup) {
	for ctx.Err() == nil {
		for _, g := range groups {
			each, cancel := context.WithTimeout(ctx, 2*time.Second)
			k.compare(each, g, "while it runs")
			cancel()
		}
	}
}

// compare checks a group's committed offsets. It returns false if the broker could not return them.
func (k *killing) compare(ctx context.Context, g *killGroup, when string) bool {
	least, _ := g.bounds()
	committed, err := k.admin.FetchOffsets(ctx, g.id)
	if err != nil || committed.Error() != nil {
		return false
	}
	_, most := g.bounds()
	for p := range int32(killPartitions) {
		o, ok := committed.Lookup(killTopic, p)
		if at := o.At; ok && at > most[p] || (!ok || at < least[p]) && least[p] > 0 {
			k.t.Errorf("%s: %s has committed %d of partition %d; %d was acknowledged and %d tried", when, g.id, at, p, least[p], most[p])
		}
	}
	return true
}

func (k *killing) checkCommitted(g *killGroup, when string) {
	k.t.Helper()
	for deadline := time.Now().Add(killPatience); !k.compare(k.t.Context(), g, when); {
		if time.Now().After(deadline) {
			k.t.Fatalf("%s: the offsets of %s are not told", when, g.id)
		}
	}
}

// awaitOwners waits until exactly one member says that it owns each partition. The coordinator must
// also assign all partitions to the permanent members.
func (k *killing) awaitOwners(g *killGroup) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), killPatience)
	defer cancel()
	want := fmt.Sprintf("Stable, %d members, %d partitions", len(g.members), killPartitions)
	for {
		state := describeGroup(ctx, k.admin, strings.TrimPrefix(g.id, "group-"), g.id)
		owners := g.ownersNow()
		settled := state == want && len(owners) == killPartitions
		for _, names := range owners {
			settled = settled && len(names) == 1
		}
		switch {
		case settled:
			return
		case ctx.Err() != nil:
			k.t.Fatalf("%s is %s, want %s; its partitions are owned by %v\n%.20000s", g.id, state, want, owners, k.log.String())
		}
		sleep.For(ctx, 20*time.Millisecond)
	}
}
