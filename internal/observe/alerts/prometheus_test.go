//go:build prometheus

package alerts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ottla/test/testenv"
)

// promtool writes files to a folder and runs Prometheus' own tool there. It returns what that
// prints if it fails.
func promtool(t *testing.T, files map[string]string, args ...string) string {
	t.Helper()
	if err := testenv.Debian(t.Context(), "prometheus"); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "promtool", args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Sprintf("%s: %v\n%s", cmd, err, out)
	}
	return ""
}

// TestHealthPanels has Prometheus evaluate the panels of the row Health in situations that
// TestDashboard, in test/acceptance, cannot bring about with its real nodes. Series have one value
// an hour.
func TestHealthPanels(t *testing.T) {
	type series map[string]string // values by series, as promtool has them
	node := func(job, instance, values, up string) series {
		labels := fmt.Sprintf(`{job=%q,instance=%q}`, job, instance)
		return series{"ottla_build_info" + labels: values, "up" + labels: up}
	}
	problem := func(instance, kind, severity, value string) series {
		return series{fmt.Sprintf(`ottla_problems{job="ottla",instance=%q,problem=%q,severity=%q}`, instance, kind, severity): value + "x30"}
	}
	alive, dead, deleted := node("ottla", "a", "1x30", "1x30"), node("ottla", "b", "1", "1 0x29"), node("other", "c", "1", "1")
	tests := []struct {
		name             string
		series           []series
		hour             int
		status, up, down int
		lanes            map[string]int // of Problems, without the first: levels by labels
	}{
		{"healthy, beside a dead target that is no node", []series{alive, problem("a", "little_space", "warning", "0"), {`up{job="ottla",instance="x"}`: "0x30"}}, 2, 0, 1, 0, nil},
		{"a warning", []series{alive, problem("a", "little_space", "warning", "3")}, 2, 1, 1, 0, map[string]int{`{problem="little_space"}`: 1}},
		{"a problem has the worst severity that a node reports", []series{
			alive, problem("a", "little_space", "warning", "1"), problem("b", "little_space", "critical", "1"), problem("a", "cert_expiry", "warning", "1"),
		}, 2, 2, 1, 0, map[string]int{`{problem="little_space"}`: 2, `{problem="cert_expiry"}`: 1}},
		{"a dead node that no other reports", []series{alive, dead}, 2, 2, 1, 1, map[string]int{`{job="ottla",instance="b"}`: 2}},
		{"all pods of one of two clusters are deleted", []series{alive, deleted}, 2, 2, 1, 0, map[string]int{`{job="other"}`: 2}},
		{"that cluster is forgotten after a day", []series{alive, deleted}, 26, 0, 1, 0, nil},
		{"all nodes have been dead for more than a day", []series{dead}, 26, 2, 0, 0, map[string]int{`{}`: 2}},
		{"no node was ever scraped", nil, 2, 2, 0, 0, map[string]int{`{}`: 2}},
	}
	queries := map[string][]query{}
	for _, p := range allPanels() {
		queries[p.title] = p.queries
	}
	var lanes []string
	for _, q := range queries["Problems"][1:] {
		lanes = append(lanes, "("+q.expr+")")
	}
	var cases []object
	for _, test := range tests {
		var input, expected []object
		for _, s := range test.series {
			for name, values := range s {
				input = append(input, object{"series": name, "values": values})
			}
		}
		expect := func(expr string, values map[string]int) {
			var samples []object
			for labels, value := range values {
				samples = append(samples, object{"labels": labels, "value": value})
			}
			expected = append(expected, object{"expr": expr, "eval_time": fmt.Sprintf("%dh", test.hour), "exp_samples": samples})
		}
		for title, value := range map[string]int{"Status": test.status, "Problems": test.status, "Nodes up": test.up, "Nodes down": test.down} {
			expect(queries[title][0].expr, map[string]int{"{}": value})
		}
		expect(strings.Join(lanes, " or "), test.lanes)
		cases = append(cases, object{"name": test.name, "interval": "1h", "input_series": input, "promql_expr_test": expected})
	}
	script, err := json.MarshalIndent(object{"evaluation_interval": "1h", "tests": cases}, "", " ") // JSON is YAML
	if err != nil {
		t.Fatal(err)
	}
	if failed := promtool(t, map[string]string{"tests.yml": string(script)}, "test", "rules", "tests.yml"); failed != "" {
		t.Error(failed)
	}
}

// TestMirrorPanels has Prometheus evaluate the row Mirrors for a mirror on two brokers.
func TestMirrorPanels(t *testing.T) {
	const mirror = `{mirror="dr"}`
	tests := map[string]struct {
		metric, labels string
		values         [2]string // by broker
		result         string    // its labels
		want           float64
	}{
		"Mirror lag, in time":                   {"lag_seconds", "", [2]string{"3x9", "5x9"}, mirror, 5},
		"Mirror lag, in records":                {"lag_records", "", [2]string{"3x9", "5x9"}, mirror, 8},
		"Mirror lag, of the source's retention": {"lag_limit_ratio", "", [2]string{"0.5x9", "0.25x9"}, mirror, 0.5},
		"Mirror throughput":                     {"copied_bytes_total", "", [2]string{"0+60x9", "0+120x9"}, mirror, 3},
		"Mirrored partitions, by phase":         {"partitions", `phase="stopped",`, [2]string{"2x9", "1x9"}, `{mirror="dr",phase="stopped"}`, 3},
		"Mirrored partitions with a problem":    {"problem_partitions", `problem="blocked",`, [2]string{"0x9", "1x9"}, `{mirror="dr",problem="blocked"}`, 1},
	}
	var input, expected []object
	for _, p := range allPanels() {
		test, ok := tests[p.title]
		if ok != strings.HasPrefix(p.title, "Mirror") {
			t.Errorf("the panel %q has no test", p.title)
		}
		if !ok {
			continue
		}
		for broker, values := range test.values {
			input = append(input, object{"series": fmt.Sprintf(`ottla_mirror_%s{%smirror="dr",instance="%d"}`, test.metric, test.labels, broker), "values": values})
		}
		expected = append(expected, object{"expr": strings.ReplaceAll(p.queries[0].expr, "$__rate_interval", "4m"), "eval_time": "8m",
			"exp_samples": []object{{"labels": test.result, "value": test.want}}})
	}
	script, err := json.Marshal(object{"tests": []object{{"interval": "1m", "input_series": input, "promql_expr_test": expected}}}) // JSON is YAML
	if err != nil {
		t.Fatal(err)
	}
	if failed := promtool(t, map[string]string{"tests.yml": string(script)}, "test", "rules", "tests.yml"); failed != "" {
		t.Error(failed)
	}
}

// TestAlertsFire has Prometheus evaluate the rules on what nodes tell, one value a minute. All
// alerts that fire then have to be those that are wanted.
func TestAlertsFire(t *testing.T) {
	const (
		from5  = "0+0x4 1+0x200" // a problem that begins in the fifth minute
		briefs = "0+0x4 1+0x8 0+0x200"
	)
	problem := func(kind, severity string) string {
		return fmt.Sprintf(`ottla_problems{job="ottla",instance="a",problem="%s",severity="%s"}`, kind, severity)
	}
	type series map[string]string // values by series, as promtool has them
	type firing map[int]string    // alerts by minute
	tests := []struct {
		name   string
		series series
		firing firing
	}{
		{"all replicas of a partition are gone", series{problem("offline_partitions", "critical"): from5}, firing{9: "", 10: "OttlaPartitionsOffline"}},
		{"too few replicas are in sync", series{problem("under_min_isr_partitions", "critical"): from5}, firing{9: "", 10: "OttlaWritesRefused"}},
		{"the quorum is lost", series{problem("no_controller", "critical"): from5}, firing{6: "", 7: "OttlaNoController"}},
		{"leaders are elected", series{
			`ottla_controller_elections_total{instance="a",kind="clean"}`:   "0+1x200",
			`ottla_controller_elections_total{instance="a",kind="unclean"}`: from5,
		}, firing{4: "", 6: "OttlaUncleanElection", 100: ""}},
		{"a node dies, and so does something that is not ottla", series{
			`ottla_build_info{job="ottla",instance="a"}`: "1+0x4 stale", `up{job="ottla",instance="a"}`: "1+0x4 0+0x200",
			`ottla_build_info{job="ottla",instance="b"}`: "1+0x200", `up{job="ottla",instance="b"}`: "1+0x200",
			`up{job="other",instance="c"}`: "0+0x200",
		}, firing{9: "", 10: "OttlaNodeDown"}},
		{"a log that lost its tail is elected", series{problem("incomplete_leader", "warning"): from5}, firing{5: "", 6: "OttlaIncompleteLeader"}},
		{"a broker is slow", series{problem("broker_sick", "warning"): from5}, firing{9: "", 10: "OttlaBrokerSick"}},
		{"committed records are truncated", series{problem("committed_records_truncated", "warning"): from5}, firing{9: "", 10: "OttlaCommittedRecordsTruncated"}},
		{"a disk is the limit", series{problem("disk_saturated", "warning"): from5}, firing{34: "", 35: "OttlaDiskSaturated"}},
		{"records are lost", series{problem("corrupt_records", "critical"): from5}, firing{9: "", 10: "OttlaCorruptRecords"}},
		{"a node starts for long", series{problem("not_in_service", "critical"): from5}, firing{9: "", 10: "OttlaNodeNotInService"}},
		{"a node cannot go on", series{problem("node_failed", "critical"): from5}, firing{9: "", 10: "OttlaNodeNotInService"}},
		{"a disk fails", series{problem("log_dir_failed", "critical"): from5}, firing{5: "", 6: "OttlaLogDirFailed"}},
		{"a broker is gone", series{problem("broker_fenced", "critical"): from5}, firing{19: "", 20: "OttlaNodeMissing"}},
		{"a controller is gone", series{problem("controller_missing", "warning"): from5}, firing{19: "", 20: "OttlaNodeMissing"}},
		{"a replica cannot keep up", series{problem("under_replicated_partitions", "critical"): from5}, firing{19: "", 20: "OttlaUnderReplicated"}},
		{"the nodes' user is deleted", series{problem("node_authentication", "critical"): from5}, firing{5: "", 6: "OttlaNodeAuthentication"}},
		{"a certificate ends", series{problem("cert_expiry", "warning"): from5}, firing{19: "", 20: "OttlaCertExpiry"}},
		{"a disk fills", series{problem("little_space", "warning"): from5}, firing{9: "", 10: "OttlaDiskNearlyFull"}},
		{"an application runs away", series{problem("memory_limit", "warning"): from5}, firing{6: "", 7: "OttlaMemoryLimit"}},
		{"a disk rots", series{`ottla_log_rotten_batches_total{instance="a",dir="/d"}`: from5}, firing{4: "", 6: "OttlaRecordsUnreadable", 100: ""}},
		{"a disk is slow, another is not", series{
			`ottla_log_fsync_duration_seconds_bucket{instance="a",dir="/d",le="0.4"}`:  "0+10x200",
			`ottla_log_fsync_duration_seconds_bucket{instance="a",dir="/d",le="1.6"}`:  "0+20x200",
			`ottla_log_fsync_duration_seconds_bucket{instance="a",dir="/d",le="+Inf"}`: "0+20x200",
			`ottla_log_fsync_duration_seconds_bucket{instance="b",dir="/d",le="0.4"}`:  "0+20x200",
			`ottla_log_fsync_duration_seconds_bucket{instance="b",dir="/d",le="+Inf"}`: "0+20x200",
		}, firing{15: "", 17: "OttlaSlowDisk"}},
		{"the object store is away", series{problem("remote_storage", "warning"): from5}, firing{64: "", 65: "OttlaRemoteStorageStuck"}},
		{"another registry writes", series{problem("schema_registry", "critical"): from5}, firing{9: "", 10: "OttlaSchemaRegistryStopped"}},
		{"a transaction hangs", series{problem("hanging_transactions", "critical"): from5}, firing{19: "", 20: "OttlaTransactionHangs"}},
		{"a read hangs", series{problem("work_stalled", "critical"): from5}, firing{5: "", 6: "OttlaWorkStalled"}},
		{"a mirror's source is truncated", series{problem("mirror_halted", "warning"): from5}, firing{5: "", 6: "OttlaMirrorHalted"}},
		{"a producer was forgotten at the source", series{problem("mirror_late_writes", "warning"): from5}, firing{4: "", 5: "OttlaMirrorLateWrites"}},
		{"a mirror's link is cut, and its partitions get another leader", series{
			problem("mirror_blocked", "warning"):                                                   "0+0x4 1 1 0+0x200",
			`ottla_problems{job="ottla",instance="b",problem="mirror_blocked",severity="warning"}`: "0+0x6 1+0x200",
		}, firing{9: "", 10: "OttlaMirrorBlocked"}},
		{"a mirror's source restarts", series{problem("mirror_blocked", "warning"): "0+0x4 1 1 0+0x200"}, firing{6: "", 10: ""}},
		{"a mirror misses tombstones", series{problem("mirror_incomplete", "warning"): from5}, firing{9: "", 10: "OttlaMirrorIncomplete"}},
		{"a mirror stays paused", series{problem("mirror_lag", "warning"): from5}, firing{5: "", 6: "OttlaMirrorLag"}},
		{"a table meets a gap", series{problem("table_paused", "warning"): from5}, firing{5: "", 6: "OttlaTablePaused"}},
		{"a table's records do not decode", series{problem("table_undecoded", "warning"): from5}, firing{9: "", 10: "OttlaTableUndecoded"}},
		{"a table's upkeep cannot run", series{problem("table_upkeep", "warning"): from5}, firing{9: "", 10: "OttlaTableUpkeep"}},
		{"a table's store is away", series{problem("table_lag", "warning"): from5}, firing{9: "", 10: "OttlaTableLag"}},
		{"retention waits", series{problem("retention_held", "warning"): from5}, firing{9: "", 10: "OttlaRetentionHeld"}},
		{"a short disk ends the wait", series{problem("hold_overridden", "critical"): from5}, firing{5: "", 6: "OttlaHoldOverridden"}},
		{"a queue has missed jobs", series{problem("queue_missed", "warning"): from5}, firing{5: "", 6: "OttlaQueueMissed"}},
		{"a queue has failed jobs", series{problem("failed_jobs", "warning"): from5}, firing{9: "", 10: "OttlaFailedJobs"}},
		{"a queue is held up", series{`ottla_late_groups{job="ottla",instance="a",problem="queue_held_up",group="g"}`: "_x5 1x200"}, firing{9: "", 10: "OttlaQueueHeldUp"}},
		{"a topic cannot be created", series{problem("topic_not_created", "critical"): from5}, firing{5: "", 6: "OttlaTopicNotCreated"}},
		{"a group waits for a transaction", series{`ottla_late_groups{job="ottla",instance="a",problem="group_waits",group="g"}`: "_x5 1x200"}, firing{9: "", 10: "OttlaGroupWaits"}},
		{"a group keeps rebalancing", series{`ottla_late_groups{job="ottla",instance="a",problem="group_rebalancing",group="g"}`: "_x5 1x200"}, firing{9: "", 10: "OttlaGroupRebalancing"}},
		{"a group is stuck", series{`ottla_late_groups{job="ottla",instance="a",problem="group_stuck",group="g"}`: "_x5 1x200"}, firing{5: "", 6: "OttlaGroupStuck"}},
		{"a group is behind, and gets another coordinator", series{
			`ottla_late_groups{job="ottla",instance="a",problem="group_behind",group="g"}`: "_x5 1x10 stale", `ottla_late_groups{job="ottla",instance="b",problem="group_behind",group="g"}`: "_x16 1x200",
		}, firing{19: "", 20: "OttlaGroupBehind"}},
		// The nodes are away one after the other, each for a minute. The others tell of that all
		// the time.
		{"a rolling restart of nine nodes", series{
			problem("broker_fenced", "critical"): briefs, problem("controller_missing", "critical"): briefs, problem("under_replicated_partitions", "critical"): briefs,
			problem("not_in_service", "critical"): "0+0x4 1 0+0x200", problem("no_controller", "critical"): "0+0x4 1 0 1 0 1 0+0x200",
			`ottla_build_info{job="ottla",instance="a"}`: "1+0x4 stale 1+0x200", `up{job="ottla",instance="a"}`: "1+0x4 0 1+0x200",
		}, firing{5: "", 6: "", 7: "", 8: "", 9: "", 10: "", 11: "", 12: "", 13: "", 14: "", 30: ""}},
		{"something that nobody has to hurry for", series{problem("set_aside", "warning"): from5}, firing{200: ""}},
	}
	type object = map[string]any
	var cases []object
	once := map[string]bool{}
	for _, test := range tests {
		var input, expected []object
		for name, values := range test.series {
			input = append(input, object{"series": name, "values": values})
		}
		for minute, names := range test.firing {
			samples := []object{}
			for _, name := range strings.Fields(names) {
				samples, once[name] = append(samples, object{"labels": fmt.Sprintf(`{alertname="%s"}`, name), "value": 1}), true
			}
			expected = append(expected, object{"expr": `count by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": fmt.Sprintf("%dm", minute), "exp_samples": samples})
		}
		cases = append(cases, object{"name": test.name, "interval": "1m", "input_series": input, "promql_expr_test": expected})
	}
	script, err := json.MarshalIndent(object{"rule_files": []string{"rules.yml"}, "evaluation_interval": "1m", "tests": cases}, "", " ") // JSON is YAML
	if err != nil {
		t.Fatal(err)
	}
	if failed := promtool(t, map[string]string{"rules.yml": Rules(Alerts()), "tests.yml": string(script)}, "test", "rules", "tests.yml"); failed != "" {
		t.Error(failed)
	}
	for _, a := range Alerts() {
		if !once[a.Name] {
			t.Errorf("%s fires in no test", a.Name)
		}
	}
}
