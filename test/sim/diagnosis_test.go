//go:build slow

package sim

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/console/pages"
	ottlanode "ottla/internal/node"
	"ottla/internal/observe/health"
)

// A diagnosed is a cluster of three nodes with the console of the first. Topic t has replicas on
// brokers 1 and 2.
type diagnosed struct {
	*world
	kadm    *kadm.Client
	admin   *admin.Cluster
	console *pages.Pages
	metrics *prometheus.Registry // of node 1
}

func withDiagnosed(t *testing.T, run func(d *diagnosed)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &diagnosed{world: combinedWorld(t, 1, 3)}
		for _, n := range d.nodes {
			n.settings = map[string]string{"ottla.balance.enable": "false", "offsets.topic.num.partitions": "9"}
		}
		d.nodes[0].adjust = func(o *ottlanode.Options) {
			d.metrics = prometheus.NewRegistry()
			o.Registerer, o.PartitionRegisterer = d.metrics, d.metrics
		}
		d.startAll()
		defer d.stopAll()
		client := d.client(admin.ClientOptions("test")...)
		defer client.Close()
		source, err := pages.Open(d.nodes[0].address, d.dialer("client"), nil, "", pages.Served{Version: "test"})
		d.check(err)
		defer source.Close()
		d.kadm, d.admin, d.console = kadm.NewClient(client), admin.New(client, 10*time.Second), source.For(pages.Unrestricted)
		create := createTopicOf("t", -1, -1)
		create.Topics[0].ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}
		d.write("t", mustAsk[*kmsg.CreateTopicsResponse](d.nodes[0], create).Topics[0].TopicID, "x")
		run(d)
	})
}

func (d *diagnosed) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// move reassigns t, or without brokers cancels that.
func (d *diagnosed) move(brokers ...int32) {
	d.t.Helper()
	resp, err := d.kadm.AlterPartitionAssignments(d.t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: brokers}})
	d.check(err)
	d.check(resp.Error())
}

// problems returns what `ottla cluster health` has, without the advice on settings.
func (d *diagnosed) problems() []health.Problem {
	d.t.Helper()
	h, err := d.admin.Health(d.t.Context())
	d.check(err)
	return slices.DeleteFunc(h.Problems, func(p health.Problem) bool { return p.Kind == health.OutsideFaultModel })
}

// row returns t-0 as `ottla partition list` has it.
func (d *diagnosed) row() admin.Partition {
	d.t.Helper()
	topics, err := d.kadm.ListTopics(d.t.Context(), "t")
	d.check(err)
	return d.admin.Partitions(d.t.Context(), topics.Sorted())[0]
}

// expectUnderReplicated compares what health, metrics, commands and the console say of t.
func (d *diagnosed) expectUnderReplicated(want int) {
	d.t.Helper()
	overview, err := d.console.Overview(d.t.Context())
	d.check(err)
	brokers, err := d.admin.Brokers(d.t.Context())
	d.check(err)
	got := map[string]int{
		"health": strings.Count(kinds(d.nodes[0].process.Problems()), string(health.UnderReplicated)), "overview": overview.UnderReplicated,
		"partition list": len(d.row().OutOfSync()), "broker list": brokers[1].OutOfSync + brokers[2].OutOfSync,
		"ottla_under_replicated_partitions": -1, "ottla_partition_under_replicated": -1,
	}
	families, err := d.metrics.Gather()
	d.check(err)
	for _, f := range families {
		if got[f.GetName()] < 0 {
			got[f.GetName()] = int(f.Metric[0].GetGauge().GetValue())
		}
	}
	for where, n := range got {
		if n != want {
			d.t.Errorf("%s has %d under-replicated partitions, want %d", where, n, want)
		}
	}
}

// TestMoveIsNotUnderReplication: only the replicas from before a move count. A cancellation
// restores their order, although the move had reordered them and all nodes have restarted since.
func TestMoveIsNotUnderReplication(t *testing.T) {
	withDiagnosed(t, func(d *diagnosed) {
		d.nodes[2].refused.Store(true) // so it does not catch up
		d.move(2, 3, 1)
		time.Sleep(5 * time.Second)
		d.expectUnderReplicated(0)
		page, err := d.console.Topic(d.t.Context(), "t")
		d.check(err)
		if row := d.row(); row.State() != "reassigning" || row.IsTroubled() || page.Answer.Severity != "" || !strings.Contains(page.Answer.Text, "a reassignment is adding") {
			d.t.Errorf("%+v; the console says %+v", row, page.Answer)
		}
		if problems := d.problems(); len(problems) > 0 {
			d.t.Errorf("%+v", problems)
		}
		d.nodes[1].crash()
		time.Sleep(10 * time.Second)
		d.expectUnderReplicated(1)

		d.stopAll()
		d.startAll()
		time.Sleep(10 * time.Second)
		d.move()
		time.Sleep(10 * time.Second)
		if row := d.row(); !slices.Equal(row.Replicas, []int32{1, 2}) {
			d.t.Errorf("after the cancellation: %+v", row)
		}
	})
}

// TestReplicaThatCannotBeOpened: another program's directory is in the way of a follower, and then
// of a leader.
func TestReplicaThatCannotBeOpened(t *testing.T) {
	withDiagnosed(t, func(d *diagnosed) {
		for _, dir := range []string{"/data/t-0", "/data/u-0"} {
			d.check(d.nodes[2].fs.MkdirAll(dir, 0o755))
			d.check(vfs.WriteFileAtomic(d.nodes[2].fs, dir+"/report.csv", []byte("x")))
		}
		expect := func(severity health.Severity, names string) {
			d.t.Helper()
			time.Sleep(30 * time.Second)
			if p := d.problems(); len(p) != 1 || p[0].What != "Broker 3 cannot open replicas" || p[0].Severity != severity ||
				!strings.Contains(p[0].Means, names) || !strings.Contains(p[0].Means, "is not the directory of a partition") {
				d.t.Errorf("%+v", p)
			}
		}
		d.move(1, 2, 3)
		expect(health.Warning, "concerns t-0.")
		if row := d.row(); !row.IsTroubled() || !slices.Equal(row.Offline, []int32{3}) {
			d.t.Errorf("%+v", row)
		}
		d.move()
		create := createTopicOf("u", -1, -1)
		create.Topics[0].ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{3}}}
		mustAsk[*kmsg.CreateTopicsResponse](d.nodes[0], create)
		expect(health.Critical, "concerns u-0.")
		page, err := d.console.Topic(d.t.Context(), "u")
		if d.check(err); page.Partitions[0].State() != "offline" || page.Answer.Severity != health.Critical {
			d.t.Errorf("%+v", page)
		}
	})
}

// TestStoppedNodes: one node that is gone is one problem, which names the user's topic first. When
// a second goes, the console says the same each time, while other pages wait for the quorum.
func TestStoppedNodes(t *testing.T) {
	withDiagnosed(t, func(d *diagnosed) {
		_, err := d.kadm.CommitOffsets(d.t.Context(), "g", kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}})
		d.check(err)
		d.nodes[1].stop()
		time.Sleep(20 * time.Second)
		if p := d.problems(); len(p) != 1 || p[0].What != "Broker 2 is out of service, so 10 partitions are under-replicated" ||
			!strings.Contains(p[0].Means, "of t-0, __consumer_offsets-0") || !strings.Contains(p[0].Means, "Controller 2 is a voter") {
			d.t.Errorf("%+v", p)
		}

		d.nodes[2].crash()
		ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
		defer cancel()
		var polling sync.WaitGroup
		poll := func(interval time.Duration, ask func()) {
			polling.Go(func() {
				for sleep.For(ctx, interval) == nil {
					ask()
				}
			})
		}
		poll(700*time.Millisecond, func() { _, _ = d.console.Balance(ctx) })
		poll(900*time.Millisecond, func() { _, _ = d.console.Groups(ctx) })
		poll(1100*time.Millisecond, func() { _, _ = d.console.Audit(ctx, audit.Filter{}) })
		brokers, summaries, headlines := map[string]int{}, map[string]int{}, []string{}
		poll(1300*time.Millisecond, func() {
			page, err := d.console.Brokers(d.t.Context())
			if brokers[page.Answer.Text]++; err != nil {
				d.t.Error(err)
			}
		})
		poll(1700*time.Millisecond, func() {
			page, err := d.console.Overview(d.t.Context())
			if summaries[page.Summary]++; err != nil || page.Healthy {
				d.t.Errorf("%+v, %v", page, err)
				return
			}
			for _, p := range page.Problems {
				if p.What == "Broker 1 does not respond" {
					d.t.Errorf("%+v", p)
				}
			}
			headlines = append(headlines, page.Problems[0].What)
		})
		polling.Wait()
		if len(brokers) != 1 || brokers["1 of 3 brokers is in service. Out of service: broker 2 and broker 3."] < 10 ||
			len(summaries) != 1 || !strings.HasPrefix(slices.Collect(maps.Keys(summaries))[0], "1 broker in service") {
			d.t.Errorf("the page Brokers has said %v, and Overview %v", brokers, summaries)
		}
		if changes := slices.Compact(headlines); len(changes) > 2 || !slices.Contains(changes, health.NobodyLeads) {
			d.t.Errorf("the worst problems were %q", changes)
		}
	})
}
