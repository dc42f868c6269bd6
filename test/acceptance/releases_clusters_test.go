//go:build slow

package acceptance

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/testenv"
)

// clusterIncidents are those that involve an object store, another cluster, other controllers or a
// user.
var clusterIncidents = []incident{
	{"remote-compaction", []string{"data/t-0/*.compiled.tmp", "data/remote-log-index-cache/*.tmp", "data/ottla-store"},
		writeRemoteCompaction, checks{"it is repeated": checkRemoteCompaction, "an empty store is refused": checkStoreClaim}},
	{"tiering-disabled", []string{"data/t-0/ottla-remote"}, writeTieringDisabled, checks{"tombstones stay": checkTieringDisabled}},
	{"mirrors", []string{"data/moved-0/ottla-producer-reset-*"}, writeMirrors, checks{"one copies and one has failed over": checkMirrors}},
	{"barred-voters", []string{
		"node2/ottla-voter", "node2/*/ottla-raft", "node2/*/ottla-raft/state", "node2/*/ottla-raft/superseded", "node3/*/ottla-raft/rolled-back",
	}, writeBarredVoters, checks{
		"superseded":  func(t *testing.T, s site) { checkBarred(t, s, 2, "there would be two quorums") },
		"rolled back": func(t *testing.T, s site) { checkBarred(t, s, 3, "is an old copy") },
		"without its votes": func(t *testing.T, s site) {
			s.lose(t, "node2/*/ottla-raft")
			checkBarred(t, s, 2, "is gone. So this controller must not vote")
		},
	}},
	{"table-stores", []string{"data-tables/ottla/beside-*", "lake/ottla/shared-*", "lake/ottla-table-clusters/*"},
		writeTableStores, checks{"both tables continue": checkTableStores}},
	{"table-rebuilds", nil, writeRebuilds, checks{"both tables continue": checkRebuilds}},
	{"owners", nil, writeOwners, checks{"memory counts for the creator": checkOwners}},
}

func (s site) tiered() site {
	return s.with(tieredSettings...).with("log.retention.check.interval.ms=100", "log.cleaner.backoff.ms=100")
}

// writeRemoteCompaction kills the release while it builds a segment for the store, and has segments
// of another topic in its cache.
func writeRemoteCompaction(t *testing.T, s site) {
	must(t, os.Mkdir(s.path("store"), 0o755))
	n := s.tiered().killedAt("f.*sync", segmentFile("t", 0, ".log.compiled.tmp")).start(t)
	writeTiered(t, n)
	checkTiered(t, n)
	w := n.create(t, "t", "remote.storage.enable=true", "cleanup.policy=compact", "segment.ms=60000", "local.retention.bytes=1", "min.cleanable.dirty.ratio=0")
	produceHourly(w, "t", "a=0", "a=1", "b=2")
	n.awaitKill(t)
}

func checkRemoteCompaction(t *testing.T, s site) {
	n := s.tiered().start(t)
	checkTiered(t, n)
	await(t, "1:a=1 2:b=2", func() string { return n.readAll(t, "t", 2) })
	await(t, "[]", func() string { return words(s.find(t, "data/t-0/*.compiled.tmp")) })
}

func checkStoreClaim(t *testing.T, s site) {
	skipWithoutPortableRoot(t)
	s.lose(t, "store/*")
	s.tiered().start(t).log.await(t, "this broker has used it before")
	equal(t, "objects in the empty mount point", words(s.find(t, "store/*")), "[]")
}

// writeTieringDisabled leaves a compacted topic that is no longer tiered, and still has segments in
// the store.
func writeTieringDisabled(t *testing.T, s site) {
	must(t, os.Mkdir(s.path("store"), 0o755))
	n := s.tiered().start(t)
	w := n.create(t, "t", "remote.storage.enable=true", "cleanup.policy=compact,delete", "segment.ms=60000", "local.retention.bytes=1",
		"min.cleanable.dirty.ratio=0", "delete.retention.ms=0")
	produceHourly(w, "t", "a=0", "a")
	await(t, "1", func() string { return offsetsAt(w, "t", earliestLocalOffset) })
	n.run(t, "config", "set", "topic", "t", "remote.storage.enable=false", "remote.log.delete.on.disable=true", "--yes")
	await(t, "1", func() string { return offsetsAt(w, "t", earliestOffset) })
	n.stop(t)
}

// checkTieringDisabled compacts the log after each start, on a broker without the store. Two passes
// would remove the tombstone from a log that was never tiered.
func checkTieringDisabled(t *testing.T, s site) {
	last := 1
	s.with("log.cleaner.backoff.ms=100").eachStart(t, func(n *dataNode) {
		w := dial(t, n.address)
		w.awaitLeader("t")
		for range 3 { // each begins a segment
			last++
			w.produce("t", newBatch("").with(func(b *batch) {
				b.records, b.baseTimestamp, b.maxTimestamp = rec{key: []byte("k"), value: []byte("v")}.append(nil), hour(last), hour(last)
			}).bytes())
		}
		await(t, fmt.Sprintf("1:a %d:k=v %d:k=v", last-1, last), func() string { return n.readAll(t, "t", int64(last)) })
	})
}

// The metadata of a mirror has the address of its source, so that cannot be a free port. These are
// outside the ranges of testenv.FreePorts and of the kernel. A test holds the second as a lock,
// against other runs on the machine.
const (
	sourceAddress = "127.0.0.1:27461"
	sourceLock    = "127.0.0.1:27462"
)

// startSource starts the cluster that the site's node mirrors.
func startSource(t *testing.T, s site) *dataNode {
	t.Helper()
	await(t, "<nil>", func() string {
		lock, err := net.Listen("tcp", sourceLock)
		if err == nil {
			t.Cleanup(func() { must(t, lock.Close()) })
		}
		return words(err)
	})
	return s.with("log.dirs="+s.path("source"), "listeners=PLAINTEXT://"+sourceAddress+",CONTROLLER://127.0.0.1:0").start(t)
}

// sourceProducer is a producer id that both clusters give out.
const sourceProducer = 7

// writeMirrors leaves two clusters. Mirror "copied" follows the topic and the group of that name.
// Mirror "moved" has failed over, and its topic has a record of each cluster.
func writeMirrors(t *testing.T, s site) {
	source, n := startSource(t, s), s.start(t)
	commitOffset(t, source, "copied")
	source.create(t, "moved").produce("moved", idempotentBatch(sourceProducer, 0))
	for _, name := range []string{"copied", "moved"} {
		n.run(t, "mirror", "create", name, "--source", source.address, "--topics", name, "--sync-interval", "1s")
	}
	w := dial(t, n.address)
	await(t, "3 1", func() string { return offsetsAt(w, "copied", latestOffset) + " " + offsetsAt(w, "moved", latestOffset) })
	awaitGroup(t, n, "copied", "classic Empty [] [{copied 2}]")
	n.run(t, "mirror", "failover", "moved", "--yes")
	produceHourly(w, "moved", "own=1")
	n.kill()
	source.stop(t)
}

func checkMirrors(t *testing.T, s site) {
	source := dial(t, startSource(t, s).address)
	source.awaitLeader("copied")
	s.lose(t, "data/moved-0/*.snapshot") // so that only the marker says where to forget producers
	want := "0:a=0 1:b=1 2:c=2"
	s.eachStart(t, func(n *dataNode) {
		last := source.produce("copied", newBatch("new").bytes())
		want += fmt.Sprintf(" %d:=new", last)
		equal(t, "the mirrored topic", n.readAll(t, "copied", last), want)
		awaitGroup(t, n, "copied", "classic Empty [] [{copied 2}]")
		w := dial(t, n.address)
		equal(t, "a write to the mirrored topic", outcome(w, produceOf("copied", newBatch("x").bytes()), produceCode), "POLICY_VIOLATION")

		w.awaitLeader("moved")
		equal(t, "the offset of a batch like the source's", words(w.produce("moved", idempotentBatch(sourceProducer, 0))), "2")
		equal(t, "the topic that has failed over", n.readAll(t, "moved", 2), "0:=7 1:own=1 2:=7")
	})
}

// voter returns the site of one of three nodes.
func (s site) voter(ports []int, id int) site {
	return s.with(testenv.Member{Ports: ports, Index: id - 1, Data: fmt.Sprint("ROOT/node", id)}.Settings()...)
}

// writeBarredVoters restores node 3 from an old copy, and then recovers the quorum without node 2.
func writeBarredVoters(t *testing.T, s site) {
	ports := freePorts(t, 3)
	one, two, three := s.voter(ports, 1).launch(t), s.voter(ports, 2).launch(t), s.voter(ports, 3).launch(t)
	for _, n := range []*dataNode{one, two, three} {
		n.awaitReady(t)
	}
	three.stop(t)
	must(t, os.CopyFS(s.path("backup"), os.DirFS(s.path("node3"))))
	s.voter(ports, 3).start(t).stop(t)
	s.lose(t, "node3")
	must(t, os.Rename(s.path("backup"), s.path("node3")))
	s.voter(ports, 3).launch(t).awaitExit(t)

	one.kill()
	two.kill()
	args := []string{"quorum", "recover", "--yes"}
	for _, setting := range (testenv.Member{Ports: ports, Data: s.path("node1")}).Settings() {
		args = append(args, "--set", setting)
	}
	output(t, s.build(t.Context(), t, args...))
	one = s.voter(ports, 1).start(t)
	s.voter(ports, 2).launch(t).awaitExit(t)
	one.kill()
	s.lose(t, "node1")
}

// checkBarred checks that a node refuses to start, also a second time, although no other controller
// runs that could give the reason.
func checkBarred(t *testing.T, s site, id int, reason string) {
	for range 2 {
		n := s.voter(freePorts(t, 3), id).launch(t)
		if end := n.awaitExit(t); end == "<nil>" || !strings.Contains(n.log.String(), reason) {
			t.Errorf("node %d ends with %s, want an error that says %q", id, end, reason)
		}
	}
}

// writeOwners leaves a topic that a user has created.
func writeOwners(t *testing.T, s site) {
	n := s.with(scramSettings...).start(t)
	altered, err := kadm.NewClient(clientOf(t, n.address)).AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "a"}})
	must(t, errors.Join(err, altered.Error()))
	n.create(t, "anonymous") // then the broker has applied the password too
	_, address, _ := strings.Cut(n.greeting.Listeners[1], "://")
	alice := kadm.NewClient(clientOf(t, address, kgo.SASL(scram.Auth{User: "alice", Pass: "a"}.AsSha256Mechanism())))
	_, err = alice.CreateTopic(t.Context(), 1, 1, nil, "t")
	must(t, err)
	n.stop(t)
}

func checkOwners(t *testing.T, s site) {
	n := s.start(t)
	await(t, "true", func() string {
		_, page := n.request(t, http.MethodGet, "/metrics")
		return words(strings.Contains(page, `ottla_memory_principal_bytes{kind="topics",principal="User:alice"}`))
	})
}
