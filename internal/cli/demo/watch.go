package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/observe/health"
)

// A watcher asks the cluster how it is, as `ottla cluster health` does, and tells what has changed.
type watcher struct {
	client  *kgo.Client
	cluster *admin.Cluster
	tell    func(sentence string)

	// What was told last:
	leaders  string
	problems []health.Problem
	lag      int64 // of the slow group

	groupsDue time.Time
}

const (
	lookEvery = time.Second
	// groupsEvery is longer: to describe groups takes more requests than the shop sends.
	groupsEvery = 5 * time.Second
	// firstLag is how many records the slow group is behind when that is told first. Then it is
	// told whenever it has doubled.
	firstLag = 50
)

// watch returns a watcher. The caller closes it.
func (d *Demo) watch(ctx context.Context, tell func(string)) (*watcher, error) {
	client, err := d.client(ctx, monitorUser, "health-check", append(admin.ClientOptions(ottla.Version), kgo.MetadataMinAge(lookEvery/2))...)
	if err != nil {
		return nil, err
	}
	return &watcher{client: client, cluster: admin.New(client, admin.Wait), tell: tell, lag: firstLag / 2}, nil
}

func (w *watcher) close() { w.client.Close() }

// look tells what has changed since the last look. What the cluster does not answer is left for the
// next one.
func (w *watcher) look(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, admin.Wait)
	defer cancel()
	if leaders, err := w.whoLeads(ctx); err == nil && leaders != w.leaders {
		w.leaders = leaders
		w.tell(leaders)
	}
	if h, err := w.cluster.Health(ctx); err == nil {
		w.tellProblems(h.Problems)
	}
	if time.Now().Before(w.groupsDue) {
		return
	}
	w.groupsDue = time.Now().Add(groupsEvery)
	groups, err := w.cluster.DescribeGroups(ctx, []kadm.ListedGroup{{Group: FastGroup}, {Group: SlowGroup}})
	if err != nil || len(groups) < 2 {
		return
	}
	if fast, slow := groups[0].Lag, groups[1].Lag; slow >= 2*w.lag {
		w.lag = slow
		w.tell(fmt.Sprintf("group %s is %d records behind: it reads %d a second; group %s is %d behind", SlowGroup, slow, slowRate, FastGroup, fast))
	}
}

// tellProblems tells the problems that are new, and when the last one is gone.
func (w *watcher) tellProblems(problems []health.Problem) {
	for _, p := range problems {
		if !slices.ContainsFunc(w.problems, func(told health.Problem) bool { return told.What == p.What }) {
			w.tell(p.What)
		}
	}
	if len(problems) == 0 && len(w.problems) > 0 {
		w.tell("the cluster is healthy again: every replica is in sync")
	}
	w.problems = problems
}

// whoLeads says how many of the shop's partitions each node leads.
func (w *watcher) whoLeads(ctx context.Context) (string, error) {
	topics, err := kadm.NewClient(w.client).ListTopics(ctx, LogTopic, OrdersTopic)
	if err != nil {
		return "", err
	}
	led := [Nodes + 1]int{} // by node id; 0 for those without a leader
	topics.EachPartition(func(p kadm.PartitionDetail) { led[max(p.Leader, 0)]++ })
	var out []string
	for id, n := range led {
		if n > 0 && id > 0 {
			out = append(out, fmt.Sprintf("node %d leads %d", id, n))
		}
	}
	if led[0] > 0 {
		out = append(out, fmt.Sprintf("%d have no leader", led[0]))
	}
	return "of the shop's 6 partitions, " + strings.Join(out, ", "), nil
}
