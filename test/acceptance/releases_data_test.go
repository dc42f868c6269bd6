//go:build slow

package acceptance

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/test/testenv"
)

// A dataContent is one kind of state in a data directory: how a release is made to write it, and
// how today's code must serve it. Recorded directories never change, so a check must pass for good
// on what write did at the time. A new kind of state gets a new dataContent.
//
// No check may depend on the date, as the directories grow older with every run.
type dataContent struct {
	name     string
	needs    string   // an entry of the surface of the releases that have this state; "" for all
	settings []string // of the node that writes or opens it; ROOT is dataNode.root
	write    func(t *testing.T, n *dataNode)
	check    func(t *testing.T, n *dataNode)
}

const accessContent = "users, ACLs and quotas"

var tieredSettings = []string{
	"remote.log.storage.system.enable=true", "ottla.remote.url=file://ROOT/store", "remote.log.manager.task.interval.ms=100",
	"rlmm.config.remote.log.metadata.topic.num.partitions=1",
}

// scramSettings add a second listener for clients, at which users log in.
var scramSettings = []string{
	"listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
}

var dataContents = []dataContent{
	{name: "codecs", write: writeCodecs, check: checkCodecs},
	{name: "trimmed topic", write: writeTrimmed, check: checkTrimmed, settings: []string{"log.flush.start.offset.checkpoint.interval.ms=500"}},
	{name: "deleted topic", write: writeRecreated, check: checkRecreated},
	{name: "idempotent producer", write: writeIdempotent, check: checkIdempotent},
	{name: "compacted topic", needs: "metric /metrics ottla_log_compacted_bytes_total", write: writeCompacted, check: checkCompacted,
		settings: []string{"log.cleaner.backoff.ms=100"}},
	{name: "tiered topic", needs: "command ottla tier", write: writeTiered, check: checkTiered, settings: tieredSettings},
	{name: accessContent, needs: "command ottla acl", write: writeAccess, check: checkAccess, settings: slices.Concat(scramSettings, []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"})},
	{name: "classic group", write: writeClassicGroup, check: checkClassicGroup},
	{name: "consumer group", write: writeConsumerGroup, check: checkConsumerGroup,
		settings: []string{"group.consumer.session.timeout.ms=600000", "group.consumer.max.session.timeout.ms=600000"}},
	{name: "share group", needs: "metric /metrics ottla_share_sessions", write: writeShareGroup, check: checkShareGroup, settings: shareSettings},
	{name: "streams group", needs: "json ottla group describe $[].members[].tasks", write: writeStreamsGroup, check: checkStreamsGroup,
		settings: []string{"group.streams.initial.rebalance.delay.ms=0", "group.streams.session.timeout.ms=600000", "group.streams.max.session.timeout.ms=600000"}},
	{name: "transactions", needs: "command ottla txn", write: writeTransactions, check: checkTransactions,
		settings: []string{"transaction.state.log.num.partitions=1"}},
	{name: "schemas", needs: "command ottla schema register", write: writeSchemas, check: checkSchemas,
		settings: []string{"ottla.schema.registry.listener=127.0.0.1:0"}},
	{name: "topic policies", needs: "command ottla policy", write: writePolicies, check: checkPolicies},
	{name: "dead letters", needs: "command ottla group replay", write: writeDeadLetters, check: checkDeadLetters, settings: shareSettings},
	{name: "tables", needs: "command ottla table", write: writeTables, check: checkTables, settings: tieredSettings},
	{name: "built-in dead letters", needs: "command ottla events", write: writeBuiltInDeadLetters, check: checkBuiltInDeadLetters, settings: shareSettings},
	{name: "holds", needs: "key broker ottla.retention.wait.for.readers", write: writeHolds, check: checkHolds, settings: shareSettings},
	{name: "chosen minimum of replicas", needs: "command ottla events", write: writeChosenMinimum, check: checkChosenMinimum},
}

// contentsFor returns the contents that a build with this surface can write.
func contentsFor(s surface) []dataContent {
	return slices.DeleteFunc(slices.Clone(dataContents), func(c dataContent) bool {
		_, has := s[c.needs]
		return c.needs != "" && !has
	})
}

// contentsOf returns the contents of a release's data directories.
func contentsOf(t *testing.T, r release) (contents []dataContent) {
	t.Helper()
	for _, name := range r.Contents {
		i := slices.IndexFunc(dataContents, func(c dataContent) bool { return c.name == name })
		if i < 0 {
			t.Fatalf("release %s has stored %q, which dataContents no longer checks", r.Version, name)
		}
		contents = append(contents, dataContents[i])
	}
	return contents
}

// A dataNode is a lone node in a process of its own.
type dataNode struct {
	*process
	root string // has the log directory "data" and the object store "store"
}

func startDataNode(t *testing.T, build program, root string, contents []dataContent, more ...string) *dataNode {
	t.Helper()
	n := launchDataNode(t, build, root, contents, more...)
	n.awaitReady(t)
	return n
}

// portableRoot is how a dataNode on Linux names its root. Some files have that path, and this one
// is right on any machine.
const portableRoot = "/proc/self/cwd"

// skipWithoutPortableRoot skips a check that follows a recorded path.
func skipWithoutPortableRoot(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the recorded URL of the store needs /proc")
	}
}

// launchDataNode is startDataNode, and does not wait for the node.
func launchDataNode(t *testing.T, build program, root string, contents []dataContent, more ...string) *dataNode {
	t.Helper()
	inRoot := func(ctx context.Context, t *testing.T, args ...string) *exec.Cmd {
		cmd := build(ctx, t, args...)
		cmd.Dir = root
		return cmd
	}
	rootName := filepath.ToSlash(root)
	if runtime.GOOS == "linux" {
		rootName = portableRoot
	}
	settings := append([]string{
		"ottla.console.listener=127.0.0.1:0", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0",
		"log.retention.ms=-1", "offsets.retention.minutes=52560000", "log.initial.task.delay.ms=0",
		"metadata.log.max.record.bytes.between.snapshots=4096", // so that there are snapshots
	}, more...)
	for _, c := range contents {
		for _, s := range c.settings {
			settings = append(settings, strings.ReplaceAll(s, "ROOT", rootName))
		}
	}
	log := new(logText)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the node's log:\n%s", log)
		}
	})
	return &dataNode{launch(t, inRoot, log, filepath.Join(root, "data"), settings...), root}
}

// smallBallast keeps archives small: ottla-ballast is half of the reserve, and does not compress.
const smallBallast = "ottla.disk.reserve.bytes=256"

// writeData starts a node on new directories and writes the contents. The node is left running.
func writeData(t *testing.T, build program, contents []dataContent) *dataNode {
	t.Helper()
	root := t.TempDir()
	must(t, os.Mkdir(filepath.Join(root, "store"), 0o755))
	n := startDataNode(t, build, root, contents, smallBallast, "log.retention.check.interval.ms=100")
	for _, c := range contents {
		c.write(t, n)
	}
	return n
}

// TestReleasedData: today's code opens the data directories that the binaries of all releases have
// left, and serves all that is in them. It also does so after its own first start on them, which
// may have changed files.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	for _, r := range recordedReleases(t) {
		t.Run(r.Version, func(t *testing.T) {
			t.Parallel()
			checkRelease(t, r)
		})
	}
}

func checkRelease(t *testing.T, r release) {
	for _, left := range []string{"stopped", "killed"} {
		t.Run(left, func(t *testing.T) { checkData(t, r, left, false) })
		if !testing.Short() {
			t.Run(left+" and restarted", func(t *testing.T) { checkData(t, r, left, true) })
		}
	}
	for _, in := range incidentsOf(t, r) {
		t.Run(in.name, func(t *testing.T) {
			testenv.Long(t)
			in.check(t, r)
		})
	}
}

func checkData(t *testing.T, r release, left string, restart bool) {
	root := t.TempDir()
	unpack(t, r.path(left+".tar.gz"), root)
	checkContents(t, root, contentsOf(t, r), restart, levelAfterStart(r))
}

// levelAfterStart returns ottla.version of a release's data once today's node serves it. The
// controller has raised the levels 1 and 2 by then, and no other.
func levelAfterStart(r release) protocol.OttlaVersion {
	switch r.Version {
	case "0.1.0", "0.9.0":
		return 0
	case "0.10.0", "0.11.0", "0.12.0":
		return protocol.OttlaVersion3
	}
	return protocol.OttlaVersion4
}

// finalizedLevel returns the level of ottla.version as one node knows it.
func finalizedLevel(t *testing.T, address string) string {
	t.Helper()
	w := dial(t, address)
	defer w.conn.Close()
	req := &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: protocol.OwnSoftware, ClientSoftwareVersion: "1"}
	_, finalized := handshake.OttlaLevels(call[*kmsg.ApiVersionsResponse](w, req))
	return words(finalized)
}

// TestUnreleasedData: the contents that no release has stored yet pass their checks on what today's
// code writes. Otherwise their first run would be in a recording, which never changes.
func TestUnreleasedData(t *testing.T) {
	t.Parallel()
	contents := slices.Clone(dataContents)
	for _, r := range recordedReleases(t) {
		contents = slices.DeleteFunc(contents, func(c dataContent) bool { return slices.Contains(r.Contents, c.name) })
	}
	if len(contents) == 0 {
		t.Skip("all contents are in a release")
	}
	n := writeData(t, ottlaCommand, contents)
	n.kill()
	checkContents(t, n.root, contents, false, protocol.OttlaVersionLatest)
}

func checkContents(t *testing.T, root string, contents []dataContent, restart bool, level protocol.OttlaVersion) {
	// Producers and transactional ids have been idle since the release. They are expired by these
	// settings from the first day, so that the test does not change with the date. The periodic
	// removal of transactional ids does not run within the test.
	aged := []string{"producer.id.expiration.ms=1", "transactional.id.expiration.ms=1", "log.retention.check.interval.ms=100"}
	n := startDataNode(t, ottlaCommand, root, contents, aged...)
	if restart {
		n.kill()
		n = startDataNode(t, ottlaCommand, root, contents, aged...)
	}
	if n.greeting.NewCluster {
		t.Fatal("the node has made a new cluster")
	}
	equal(t, "ottla.version", finalizedLevel(t, n.address), words(level))
	for _, c := range contents {
		if !t.Run(c.name, func(t *testing.T) { c.check(t, n) }) {
			return // the others would mostly wait for their timeouts
		}
	}
	await(t, "[]", func() string { return words(problems(t, n.address, health.Critical)) })
	n.stop(t)
	runHere(t, "log", "verify", filepath.Join(root, "data"))
}

// problems returns what `ottla cluster health` finds wrong. The severity "" stands for all.
func problems(t *testing.T, address string, severity health.Severity) (found []string) {
	var report struct{ Problems []health.Problem }
	if err := askJSON(t, address, &report, "cluster", "health"); err != nil {
		return []string{err.Error()}
	}
	for _, p := range report.Problems {
		if severity == "" || p.Severity == severity {
			found = append(found, p.What+". "+p.Means)
		}
	}
	return found
}
