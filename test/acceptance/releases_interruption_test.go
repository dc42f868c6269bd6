//go:build slow

package acceptance

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/test/testenv"
)

// interruptionIncidents are those in which the release is killed between two steps of a change.
var interruptionIncidents = []incident{
	{"first-start", []string{"disk2/.ottla-first-start"}, writeFirstStart, checks{"formatting continues": checkFirstStart}},
	{"replaced-disk", []string{"data/ottla-replaced"}, writeReplacedDisk, checks{"it needs no second --format-new": checkReplacedDisk}},
	{"move-announced", []string{"disk2/ottla-incoming.*", "disk2/t-0.*-future"},
		func(t *testing.T, s site) { writeMove(t, s.killedAt("rename", "disk1/t-0/ottla-moved-to.tmp")) },
		checks{"the move ends": checkMoved, "without the old disk": checkIncoming}},
	{"move-copied", []string{"disk1/t-0/ottla-moved-to", "disk2/t-0"},
		func(t *testing.T, s site) { writeMove(t, s.killedAt("rename", "disk1/t-0")) },
		checks{"the move ends": checkMoved, "without the new disk": func(t *testing.T, s site) { checkOfflineWithout(t, s, "disk2") }}},
	{"compaction", []string{"data/t-0/*.replaced.swap", "data/t-0/*.log.swap"}, writeSwap, checks{"the swap ends": checkSwap}},
	{"recovery", []string{"data/t-0/*.log.tmp"}, writeRecovery, checks{"it is repeated": checkRecovery}},
	{"checkpoint", []string{"data/*-checkpoint.new.tmp"}, writeCheckpoint, checks{"nothing is lost": checkThree}},
	{"probes", []string{"data/.ottla-probe", "data/.ottla-fsync", "data/.ottla-check-*"}, writeProbes, checks{"they do no harm": checkThree}},
}

// onTwoDisks returns a site with two log directories. Directory "data" has only the metadata.
func (s site) onTwoDisks() site {
	return s.with("metadata.log.dir="+s.path("data"), "log.dirs="+s.path("disk1")+","+s.path("disk2"))
}

// logDirs returns the log directories that are online, each followed by its topics.
func logDirs(w *wire) string {
	var all []string
	for _, dir := range call[*kmsg.DescribeLogDirsResponse](w, &kmsg.DescribeLogDirsRequest{Version: 4}).Dirs {
		if dir.ErrorCode == 0 {
			all = append(all, filepath.Base(dir.Dir))
		}
		for _, topic := range dir.Topics {
			all = append(all, topic.Topic)
		}
	}
	return strings.Join(all, " ")
}

// metaProperty returns a value of a log directory's meta.properties.
func (s site) metaProperty(t *testing.T, dir, key string) string {
	t.Helper()
	_, rest, _ := strings.Cut(readText(t, s.path(dir+"/meta.properties")), key+"=")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// writeFirstStart leaves one formatted log directory, and one that is not formatted yet.
func writeFirstStart(t *testing.T, s site) {
	s.onTwoDisks().killedAt("rename", "disk2/meta.properties.tmp").launch(t).awaitKill(t)
	s.require(t, "disk1/meta.properties")
}

func checkFirstStart(t *testing.T, s site) {
	cluster := s.metaProperty(t, "disk1", "cluster.id")
	s.onTwoDisks().eachStart(t, func(n *dataNode) {
		equal(t, "cluster id", n.greeting.ClusterID, cluster)
		equal(t, "log directories", logDirs(dial(t, n.address)), "disk1 disk2")
	})
}

// writeReplacedDisk leaves metadata that still names the lost disk for topic "gone".
func writeReplacedDisk(t *testing.T, s site) {
	s = s.onTwoDisks()
	n := s.start(t)
	writeThree(t, n, "t")
	writeThree(t, n, "gone")
	s.require(t, "disk2/gone-0")
	disk, err := uuid.Parse(s.metaProperty(t, "disk2", "directory.id"))
	must(t, err)
	await(t, "2", func() string { // the broker's registration, and the partition's assignment
		return words(strings.Count(readText(t, s.path(segmentFile("__cluster_metadata", 0, ".log"))), string(disk[:])))
	})
	n.stop(t)
	s.lose(t, "disk2/*")
	released := s.build
	s.build = func(ctx context.Context, t *testing.T, args ...string) *exec.Cmd {
		return released(ctx, t, append(args, "--format-new", s.path("disk2"))...)
	}
	s.killedAt("open", "disk1/t-0/partition.metadata").launch(t).awaitKill(t)
}

func checkReplacedDisk(t *testing.T, s site) {
	s.onTwoDisks().eachStart(t, func(n *dataNode) {
		equal(t, "records of the other disk", n.readAll(t, "t", 2), threeRecords)
		w := dial(t, n.address)
		await(t, "0", func() string { return offsetsAt(w, "gone", latestOffset) })
	})
}

// writeMove moves a partition from disk1 to disk2, until the site's process is killed.
func writeMove(t *testing.T, s site) {
	n := s.onTwoDisks().start(t)
	writeThree(t, n, "t")
	s.require(t, "disk1/t-0")
	dial(t, n.address).send(&kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: s.path("disk2"), Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}},
	}}})
	n.awaitKill(t)
	s.lose(t, "data/ottla-audit") // its entry of the move has a path of this machine
}

func checkMoved(t *testing.T, s site) {
	s.onTwoDisks().eachStart(t, func(n *dataNode) {
		w := dial(t, n.address)
		await(t, "disk1 disk2 t", func() string { return logDirs(w) })
		equal(t, "records", n.readAll(t, "t", 2), threeRecords)
	})
	equal(t, "old copies", words(s.find(t, "disk1/t-0"), s.find(t, "disk1/*-stray")), "[] []")
}

// checkIncoming removes the partial copy, as a cancelled move does. Then only the marker shows that
// the replica is not a new one.
func checkIncoming(t *testing.T, s site) {
	s.lose(t, "disk2/t-0.*-future")
	checkOfflineWithout(t, s, "disk1")
}

// checkOfflineWithout checks that the partition is neither empty nor an old copy while a disk is
// not mounted, and that it has its records afterwards.
func checkOfflineWithout(t *testing.T, s site, disk string) {
	s = s.onTwoDisks()
	must(t, os.Rename(s.path(disk), s.path("unmounted")))
	n := s.start(t)
	n.awaitProblem(t, "cannot read or write t-0")
	n.stop(t)
	must(t, os.RemoveAll(s.path(disk)))
	must(t, os.Rename(s.path("unmounted"), s.path(disk)))
	equal(t, "records", s.start(t).readAll(t, "t", 2), threeRecords)
}

// noCompaction keeps the cleaner from running within a test.
const noCompaction = "log.cleaner.enable=false"

// halfSegment is a value of which two do not fit into a segment of 1 MiB.
var halfSegment = strings.Repeat("x", 600_000)

// writeSwap leaves a compacted segment beside the two that it replaces. It has no record of the
// second, so only the list of replaced segments names that one.
func writeSwap(t *testing.T, s site) {
	n := s.with(noCompaction).start(t)
	w := n.create(t, "t", "cleanup.policy=compact", "segment.ms=60000", "segment.bytes=1048576")
	produceHourly(w, "t", "a=0", "b="+halfSegment, "b="+halfSegment, "c=3")
	n.stop(t)
	s.with("log.cleaner.backoff.ms=100").killedAt("rename", segmentFile("t", 1, ".log")).launch(t).awaitKill(t)
}

func checkSwap(t *testing.T, s site) {
	s.with(noCompaction).eachStart(t, func(n *dataNode) {
		equal(t, "records", strings.ReplaceAll(n.readAll(t, "t", 3), halfSegment, "large"), "0:a=0 2:b=large 3:c=3")
	})
	equal(t, "files of the swap", words(s.find(t, "data/t-0/*.swap")), "[]")
}

// writeRecovery leaves a segment with a corrupt batch, beside its copy without that batch.
func writeRecovery(t *testing.T, s site) {
	n := s.start(t)
	writeThree(t, n, "t")
	n.stop(t)
	corruptValue(t, s, "t", "second")
	forceRecovery(t, s)
	s.killedAt("rename", segmentFile("t", 0, ".log.tmp")).launch(t).awaitKill(t)
}

func checkRecovery(t *testing.T, s site) {
	checkGaps(t, s, "t")
	equal(t, "temporary segments", words(s.find(t, "data/t-0/*.log.tmp")), "[]")
}

// writeCheckpoint kills the release while it replaces the checkpoint of the high watermarks.
func writeCheckpoint(t *testing.T, s site) {
	n := s.start(t)
	writeThree(t, n, "t")
	n.kill()
	s.killedAt("rename", "data/replication-offset-checkpoint.new.tmp").launch(t).awaitKill(t)
}

// writeProbes kills a broker whose disk stalls, and two runs of `ottla config check`.
func writeProbes(t *testing.T, s site) {
	cluster := s.with(testenv.Member{Ports: freePorts(t, 1), Data: s.path("data")}.Settings()...)
	n := cluster.killedAt("unlink", "data/.ottla-probe", "-P", s.path(segmentFile("stalled", 0, ".log")), "-e", "inject=/^pwrite:delay_enter=1s").start(t)
	writeThree(t, n, "t")
	w := n.create(t, "stalled")
	// A broker probes its disks only once it has seen another broker.
	cluster.with("process.roles=broker", "node.id=2", "listeners=PLAINTEXT://127.0.0.1:0", "log.dirs="+t.TempDir()).start(t).stop(t)
	equal(t, "unregister", errorName(call[*kmsg.UnregisterBrokerResponse](w, &kmsg.UnregisterBrokerRequest{BrokerID: 2}).ErrorCode), none)
	w.send(produceOf("stalled", newBatch("a").bytes()))
	n.awaitKill(t)
	for _, file := range []string{"data/.ottla-fsync", ""} { // the other has a random name
		out, err := s.killedAt("unlink", file).build(t.Context(), t, "config", "check",
			"--set", "log.dirs="+s.path("data"), "--set", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "--set", "ottla.console.listener=").CombinedOutput()
		equal(t, "ottla config check: "+string(out), words(err), "signal: killed")
	}
}
