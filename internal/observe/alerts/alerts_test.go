package alerts

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/duty"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/console"
	"ottla/internal/node"
	"ottla/internal/observe/health"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol"
)

// A metric is one that a node has, also if it has no value yet.
type metric struct {
	name, help string
	labels     []string
	partitions bool // it is one of those at /metrics/partitions
}

// metrics returns all metrics of a node, ordered by name.
func metrics(t *testing.T) (found []metric) {
	t.Helper()
	dir := t.TempDir()
	c, err := config.Parse(config.Sources{Properties: map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs": filepath.Join(dir, "data"),
		"remote.log.storage.system.enable": "true", "ottla.remote.url": "file://" + dir, "ottla.schema.registry.listener": "127.0.0.1:0",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"ottla.http.produce.listener": "127.0.0.1:0",
	}})
	if err != nil {
		t.Fatal(err)
	}
	registry, partitions, logger := prometheus.NewRegistry(), prometheus.NewRegistry(), slog.New(slog.DiscardHandler)
	n, err := node.Start(t.Context(), node.Options{Config: c, FS: vfs.OS, Logger: logger, Registerer: registry, PartitionRegisterer: partitions})
	if err != nil {
		t.Fatal(err)
	}
	listener, err := console.Listen("127.0.0.1:0", false, logger)
	if err != nil {
		t.Fatal(err)
	}
	server := console.Start(listener, false, logger)
	defer func() {
		if err := errors.Join(server.Close(), n.Close()); err != nil {
			t.Error(err)
		}
	}()
	if err := server.Open(console.Options{Node: n, Registry: registry, Logger: logger}); err != nil {
		t.Fatal(err)
	}
	for _, r := range []*prometheus.Registry{registry, partitions} {
		descs := make(chan *prometheus.Desc)
		go func() {
			r.Describe(descs)
			close(descs)
		}()
		var all []*prometheus.Desc // first: the registry is locked meanwhile
		for desc := range descs {
			all = append(all, desc)
		}
		for _, desc := range all {
			parts := regexp.MustCompile(`^Desc\{fqName: "(\w+)", help: ("(?:[^"\\]|\\.)*"), .*constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`).FindStringSubmatch(desc.String())
			if parts == nil {
				t.Fatalf("this is described in an unknown form: %s", desc)
			}
			help, err := strconv.Unquote(parts[2])
			if err != nil {
				t.Fatal(err)
			}
			labels := regexp.MustCompile(`="[^"]*"`).ReplaceAllString(parts[3], "") + "," + parts[4]
			found = append(found, metric{parts[1], help, strings.FieldsFunc(labels, func(r rune) bool { return r == ',' }), r == partitions})
		}
	}
	slices.SortFunc(found, func(a, b metric) int { return strings.Compare(a.name, b.name) })
	return slices.CompactFunc(found, func(a, b metric) bool { return a.name == b.name }) // one for each value of a constant label
}

var (
	quoted   = regexp.MustCompile(`"[^"]*"`)
	selector = regexp.MustCompile(`\b(up|(?:ottla|process|go)_\w+)(?:\{([^}]*)\})?`)
	matcher  = regexp.MustCompile(`(\w+)\s*(?:=~|!~|!=|=)`)
	// grouping finds labels that an expression or a text, such as a legend, names by themselves.
	grouping = regexp.MustCompile(`\b(?:by|on) \(([^)]+)\)|\{\{(?: \$labels\.)?(\w+) ?\}\}`)
)

// checkExpr checks that the metrics of an expression exist, and have the labels that it names, and
// the text beside it.
func checkExpr(t *testing.T, metrics map[string][]string, name, expr, text string) {
	t.Helper()
	var all []string
	found := selector.FindAllStringSubmatch(quoted.ReplaceAllString(expr, ""), -1)
	for _, m := range found {
		metric := m[1]
		if _, ok := metrics[metric]; !ok {
			metric = regexp.MustCompile(`_(bucket|count|sum)$`).ReplaceAllString(metric, "")
		}
		labels, ok := metrics[metric]
		if !ok {
			t.Errorf("%s: no metric %s", name, m[1])
		}
		for _, label := range matcher.FindAllStringSubmatch(m[2], -1) {
			if !slices.Contains(labels, label[1]) {
				t.Errorf("%s: %s has no label %s", name, m[1], label[1])
			}
		}
		all = append(all, labels...)
	}
	for _, named := range grouping.FindAllStringSubmatch(expr+text, -1) {
		for _, label := range strings.Split(named[1]+named[2], ", ") {
			if !slices.Contains(all, label) {
				t.Errorf("%s: no metric in it has the label %s", name, label)
			}
		}
	}
	if len(found) == 0 {
		t.Errorf("%s: no metric in %s", name, expr)
	}
}

// TestMetrics: alerts and panels ask for metrics and labels that there are.
func TestMetrics(t *testing.T) {
	there := map[string][]string{"up": {"job", "instance"}} // Prometheus' own
	for _, m := range metrics(t) {
		there[m.name] = append(m.labels, "job", "instance", "pod", "le")
	}
	for _, a := range Alerts() {
		checkExpr(t, there, a.Name, a.Expr, a.Severity+a.Summary+a.Means)
	}
	for _, p := range allPanels() {
		for _, q := range p.queries {
			checkExpr(t, there, p.title, q.expr, q.legend)
		}
	}
}

func allPanels() (all []panel) {
	for _, r := range rows {
		all = append(all, slices.Concat(r.lines...)...)
	}
	return all
}

// TestRunbooks: docs/howto/alerts.md has a section for each alert, in the same order, and no
// others.
func TestRunbooks(t *testing.T) {
	text, err := os.ReadFile("../../../docs/howto/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	var want, got []string
	for _, a := range Alerts() {
		want = append(want, a.Name)
	}
	for _, section := range strings.Split(string(text), "\n## ")[1:] {
		name, body, _ := strings.Cut(section, "\n")
		got = append(got, name)
		for _, part := range []string{"**Cause.** ", "**Check.** ", "**Fix.** "} {
			if !strings.Contains(body, "\n"+part) {
				t.Errorf("%s has no %s", name, part)
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("docs/howto/alerts.md has other sections than there are alerts: %s", diff)
	}
}

// TestHealth: each problem that a node tells of has one alert. Its summary has the last two words
// of what `ottla cluster health` says.
func TestHealth(t *testing.T) {
	bad := errors.New("bad")
	partition := func(led bool, isr, minISR int) func(func(health.Partition) bool) {
		p := health.Partition{Topic: "a", Led: led, Replicas: 3, ISR: isr, MinISR: minISR, Lacking: []int32{2}}
		return slices.Values([]health.Partition{p, p})
	}
	found := map[health.Kind]bool{health.SetAside: true, health.MirrorReversed: true, health.ProtectionsOff: true, health.OutsideFaultModel: true, health.MirrorNotReady: true, health.UnusableSchemas: true, health.AuditTrail: true, health.Charts: true} // nobody has to hurry
	// Once dead letters wait, work is stalled too.
	found[health.BeyondPermissions], found[health.DeadLetterTopic] = true, true
	for _, f := range []health.Facts{
		{Failure: bad}, {State: "starting"}, {Unheard: true}, {Fenced: []health.Broker{{ID: 2, Replicas: 1}}}, {Voters: 3, Missing: []int32{2}},
		{Dirs: []health.Dir{{Failure: bad}}}, {Dirs: []health.Dir{{Total: 100, Free: 1}}}, {SchemaRegistry: bad},
		{Dirs: []health.Dir{{Use: health.DiskUse{Congested: 1}}}},
		{Refused: []health.RefusedTopic{{Name: "a", First: time.Minute}}},
		{FailedJobs: []health.KeptJobs{{Group: "g", Count: 1}}},
		{Certificates: []health.Certificate{{Listener: "SSL"}}}, {Certificates: []health.Certificate{{Listener: "SSL", Left: 10 * 24 * time.Hour}}},
		{Certificates: []health.Certificate{{Listener: "SSL", Left: 1000 * time.Hour, Failure: bad}}},
		{Partitions: partition(false, 0, 1)}, {Partitions: partition(true, 1, 2)}, {Partitions: partition(true, 2, 2)},
		{Memory: []health.StateMemory{{Used: 1}, {Refusals: 1}}, Heap: health.Heap{Live: 1, Limit: 1}},
		{Stalled: []duty.State{{Work: duty.Work{Duty: duty.Transaction}}, {Work: duty.Work{Duty: duty.Upload}}, {Work: duty.Work{Duty: duty.Compaction}}}},
		{Logins: []health.Login{{Failure: errors.New("no such user")}}},
		{ElectedIncomplete: []health.Partition{{Topic: "a"}}},
		{Corrupt: []health.CorruptRange{{Path: "a-0", To: 1}, {Path: "b-0", To: 1, Lost: true}}},
		{Sickness: health.Sickness{StalledDirs: []string{"/d"}}},
		{Dirs: []health.Dir{{Truncations: []health.Truncation{{Path: "/d/a-0", To: 1}}}}},
		{Holds: health.Holds{
			Now: time.UnixMilli(7_200_000), Held: []health.HeldPartition{{Since: time.UnixMilli(1), OverriddenAt: time.UnixMilli(1)}}, Missed: []health.QueueMiss{{}},
		}},
		{HeldUp: []health.HeldUpRecord{{Group: "a"}, {Group: "\xff"}}},
		{Late: []health.LateGroup{{Name: "a", Kind: health.GroupBehind}, {Name: "b", Kind: health.GroupStuck, Stuck: &health.Stuck{}}}},
		{Late: []health.LateGroup{{Name: "c", Kind: health.GroupWaits, Wait: &health.Wait{}}}, Churns: []rebalance.Churn{{Group: "d"}}},
		{Tables: []health.Table{
			{DescribedTable: protocol.DescribedTable{HasTopic: true, Table: protocol.Table{Pause: protocol.TablePause{Cause: protocol.TableGap}}}},
			{DescribedTable: protocol.DescribedTable{HasTopic: true, Status: protocol.TableStatus{LagMs: 3_600_000, RecentRows: 10, RecentUndecoded: 10, Upkeep: "no"}}},
		}},
		{Mirrors: []protocol.MirrorStatus{{Problems: []string{"Bad."}, Partitions: []protocol.MirrorPartition{
			{Problem: protocol.SourceTruncated}, {Problem: protocol.SourceRecreated}, {Problem: protocol.SourceDeleted},
			{Problem: protocol.MirrorBlocked}, {Problem: protocol.MirrorBlocked}, {Problem: protocol.LagNearsLimit}, {Problem: protocol.LateWrites},
			{Problem: protocol.MissedTombstones}, {Problem: protocol.SourceStale},
		}}}},
	} {
		for _, p := range health.Problems(f) {
			found[p.Kind] = true
			var of []Alert
			for _, a := range Alerts() {
				if regexp.MustCompile(`[|"]` + string(p.Kind) + `[|"]`).MatchString(a.Expr) {
					of = append(of, a)
				}
			}
			if len(of) != 1 {
				t.Errorf("%s has %d alerts", p.Kind, len(of))
				continue
			}
			words := strings.Fields(p.What)
			if said := strings.Join(words[len(words)-2:], " "); !strings.Contains(of[0].Summary, said) {
				t.Errorf("%s says %q, and health %q", of[0].Name, of[0].Summary, p.What)
			}
		}
	}
	for _, kind := range health.Kinds {
		if !found[kind] {
			t.Errorf("this test has no %s", kind)
		}
	}
}
