//go:build slow && unix

package acceptance

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// lockPorts keeps other tests from taking the ports of a cluster until the test ends.
func lockPorts(t *testing.T) {
	t.Helper()
	unlock, err := testenv.LockPorts()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(unlock)
}

// TestLocalCluster: `ottla cluster start` makes a cluster of three processes. It starts again one
// that was killed, and after `ottla cluster stop` all, with their data and their ports.
func TestLocalCluster(t *testing.T) {
	t.Parallel()
	lockPorts(t)
	dir := filepath.Join(t.TempDir(), "c")
	command := func(result any, verb string, args ...string) (stderr string, err error) {
		t.Helper()
		cmd := ottlaCommand(context.Background(), t, append([]string{"cluster", verb, "-o", "json", "--dir", dir}, args...)...)
		var out, notes bytes.Buffer
		cmd.Stdout, cmd.Stderr = &out, &notes
		if err := cmd.Run(); err != nil {
			return notes.String(), err
		}
		return notes.String(), json.Unmarshal(out.Bytes(), result)
	}
	start := func(args ...string) (c cli.ClusterStarted) {
		t.Helper()
		if notes, err := command(&c, "start", args...); err != nil {
			t.Fatalf("start: %v\n%s", err, notes)
		}
		return c
	}
	stop := func() (s cli.ClusterStopped) {
		t.Helper()
		if notes, err := command(&s, "stop"); err != nil {
			t.Errorf("stop: %v\n%s", err, notes)
		}
		return s
	}
	t.Cleanup(func() { stop() })

	first := start("--nodes", "3")
	for i, n := range first.Nodes {
		if n.ID != int32(i+1) || !n.Started || !strings.Contains(first.Bootstrap, n.Address) {
			t.Errorf("node %d is %+v, to connect to are %s", i+1, n, first.Bootstrap)
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(first.Bootstrap, ",")...), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	if r, err := adm.CreateTopic(t.Context(), 3, -1, nil, "t"); err != nil || r.Err != nil || r.ReplicationFactor != 3 {
		t.Fatalf("create a topic: %+v, %v", r, err)
	}
	written := 0
	write := func() {
		t.Helper()
		var records []*kgo.Record
		for range 30 {
			records = append(records, kgo.StringRecord(fmt.Sprint(written)))
			written++
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write()
	for _, group := range []string{"g0", "g1", "g2"} { // each has another coordinator
		offsets := kadm.Offsets{}
		offsets.AddOffset("t", 0, 0, -1)
		if err := adm.CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
	}
	groups, err := adm.ListGroups(t.Context())
	if err != nil || len(groups) != 3 {
		t.Fatalf("groups %v, %v", groups, err)
	}

	out, err := ottlaCommand(t.Context(), t, "quorum", "status", "-o", "name", "-b", first.Bootstrap).Output()
	if err != nil {
		t.Fatal(err)
	}
	leader, err := strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil {
		t.Fatal(err)
	}
	victim := first.Nodes[leader-1]
	if err := syscall.Kill(victim.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	await(t, "gone", func() string {
		conn, err := net.Dial("tcp", victim.Address)
		if err != nil {
			return "gone"
		}
		return fmt.Sprint("there, ", conn.Close())
	})
	listed, _ := ottlaCommand(t.Context(), t, "group", "list", "-o", "name", "-b", first.Bootstrap).Output() // fails until the victim is fenced
	for name, g := range groups {
		if g.Coordinator == victim.ID {
			continue
		}
		if !strings.Contains(string(listed), name) {
			t.Errorf("without node %d, group %s of node %d is not among %q", victim.ID, name, g.Coordinator, listed)
		}
		if out, err := ottlaCommand(t.Context(), t, "group", "describe", name, "-b", first.Bootstrap).CombinedOutput(); err != nil {
			t.Errorf("without node %d, describe group %s of node %d: %v, %s", victim.ID, name, g.Coordinator, err, out)
		}
	}
	again := start()
	for i, n := range again.Nodes {
		if killed := n.ID == victim.ID; n.Started != killed || (n.PID == first.Nodes[i].PID) == killed || n.Address != first.Nodes[i].Address {
			t.Errorf("after node %d was killed, node %d is %+v, before %+v", victim.ID, i+1, n, first.Nodes[i])
		}
	}
	write()

	var restarted []admin.RestartedNode
	other := launch(t, ottlaCommand, new(logText), t.TempDir())
	other.awaitReady(t)
	if notes, err := command(&restarted, "restart", "--yes", "-b", other.address); err == nil || !strings.Contains(notes, "is not one of those in") {
		t.Errorf("a restart with the address of another cluster: %v\n%s", err, notes)
	}
	if notes, err := command(&restarted, "restart", "--yes"); err != nil || len(restarted) != 3 {
		t.Errorf("restart: %v, %+v\n%s", err, restarted, notes)
	}
	for _, n := range restarted {
		if n.VerifiedBy != "incarnation" {
			t.Errorf("the restart of node %d is verified by %q", n.ID, n.VerifiedBy)
		}
	}
	write()

	began := time.Now()
	if s := stop(); len(s.Stopped) != 3 {
		t.Errorf("stopped %v", s.Stopped)
	}
	if took := time.Since(began); took > 8*time.Second { // the session timeout is 9 s
		t.Errorf("to stop took %v", took)
	}
	if s := stop(); len(s.Stopped) != 0 {
		t.Errorf("stopped %v once more", s.Stopped)
	}
	if notes, err := command(nil, "start", "--nodes", "4"); err == nil || !strings.Contains(notes, "has 3 nodes") {
		t.Errorf("a fourth node: %v, %s", err, notes)
	}
	if last := start(); last.Bootstrap != first.Bootstrap {
		t.Errorf("to connect to are %s, before %s", last.Bootstrap, first.Bootstrap)
	}
	await(t, fmt.Sprint(written, " records"), func() string {
		ends, err := adm.ListEndOffsets(t.Context(), "t")
		if err = cmp.Or(err, ends.Error()); err != nil { // its leader does not know the end yet
			return err.Error()
		}
		found := int64(0)
		ends.Each(func(o kadm.ListedOffset) { found += o.Offset })
		return fmt.Sprint(found, " records")
	})
}

// TestLocalClusterPortTaken: if another broker has taken the port of a node, `ottla cluster start`
// fails, although that broker answers.
func TestLocalClusterPortTaken(t *testing.T) {
	lockPorts(t)
	dir := filepath.Join(t.TempDir(), "c")
	out, err := ottlaCommand(t.Context(), t, "cluster", "start", "--nodes", "1", "-q", "-o", "name", "--dir", dir).Output()
	if err != nil {
		t.Fatal(err)
	}
	stop := func() {
		t.Helper()
		if out, err := ottlaCommand(context.Background(), t, "cluster", "stop", "--dir", dir).CombinedOutput(); err != nil {
			t.Errorf("stop: %v, %s", err, out)
		}
	}
	stop()
	t.Cleanup(stop)
	other, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{
		"listeners": "PLAINTEXT://" + strings.TrimSpace(string(out)) + ",CONTROLLER://127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if out, err := ottlaCommand(t.Context(), t, "cluster", "start", "--dir", dir).CombinedOutput(); err == nil || !strings.Contains(string(out), "in use") {
		t.Errorf("start: %v, %s", err, out)
	}
}
