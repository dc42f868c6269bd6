package cli_test

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/base/uuid"
	"ottla/internal/cli"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/test/testenv"
)

func TestTierUndeleteTrim(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := startTiered(t, t.TempDir(), 1)
	c.fill("events", "-c local.retention.ms=100")
	c.awaitUploaded("events")
	c.expect("topic trim events --offset 60 --yes", cli.ExitDone, "for 1h .* ottla tier undelete events")
	c.expect("tier undelete events --dry-run -o jsonl", cli.ExitDone, `^{"topic":"events","partition":0,"before":60,"after":0,"oldest":0}$`)
	c.expect("tier undelete events", cli.ExitUsage, "undelete 60 records of events needs --yes")
	c.awaitOutput("tier undelete events --within 1ms --dry-run", "nothing to undelete from the last 1ms")
	c.expectRecords("events", 60)
	c.expect("tier undelete events --within 10m --yes", cli.ExitDone, `^events +0 +60 +0 +0-59 +60$`)
	c.expectRecords("events", 0)
	c.expect("tier undelete events --yes", cli.ExitDone, `nothing to undelete.* 1h \(ottla.remote.delete.delay.ms\)`)
	c.expect("tier undelete events -o json", cli.ExitDone, `^\[\]$`)

	c.expect("topic trim events --offset 60 --yes", cli.ExitDone)
	c.expect("config set cluster ottla.remote.delete.delay.ms=0", cli.ExitDone)
	c.awaitOutput("tier undelete events --dry-run", "ottla.remote.delete.delay.ms is 0")
	c.expectRecords("events", 60)
}

func TestTierUndeleteRetention(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := startTiered(t, t.TempDir(), 1)
	c.fill("events", "-c local.retention.ms=100")
	c.awaitUploaded("events")
	c.expect("config set topic events retention.ms=100 --yes", cli.ExitDone)
	c.awaitOutput("tier undelete events --dry-run", "100 records")
	c.expect("tier undelete events --yes", cli.ExitFailed, "events:0: the topic's retention would delete the records again .*raise retention.ms")
	c.expectRecords("events", 100)
	c.expect("config set topic events retention.ms=100d", cli.ExitDone)
	c.expect("tier undelete events --yes", cli.ExitDone, `^events +0 +100 +0 +0-99 +100$`)
	c.expectRecords("events", 0)

	// Retention by size keeps the second of two segments.
	c.expect("config set topic events local.retention.ms=1d", cli.ExitDone)
	c.produce("events", 0)
	c.expect("topic trim events --all --yes", cli.ExitDone)
	c.expect("config set topic events retention.bytes=1 --yes", cli.ExitDone)
	c.expect("tier undelete events --yes", cli.ExitDone, `^events +0 +200 +100 +100-199 +100$`, "keeps only a part: 100 older records stay deleted")
	c.expectRecords("events", 0)
}

// TestTierUndeleteLocalRecords: records that were never uploaded have the grace time too. The
// partitions have different leaders.
func TestTierUndeleteLocalRecords(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	c := startTiered(t, dir, 2)
	c.fill("events", "-p 4 --replication-factor 2")
	for p := 1; p < 4; p++ {
		c.produce("events", p)
	}
	c.expect("topic trim events --all --yes", cli.ExitDone)
	if _, stdout, _ := tryCommand(t, "", "tier", "list", "file://"+dir); strings.Contains(stdout, "events") {
		t.Fatalf("the records are uploaded:\n%s", stdout)
	}
	c.expect("tier undelete events:1 --yes -q -o name", cli.ExitDone, `\Aevents-1\n\z`)
	c.expectRecords("events", 100)
	c.expect("tier undelete events --yes -q -o name", cli.ExitDone, `\Aevents-0\nevents-2\nevents-3\n\z`)
	c.expectRecords("events", 0)
}

func TestTierUndeleteRefusals(t *testing.T) {
	t.Parallel()
	withoutStore := &tieredCluster{t: t, brokers: []*ottla.Broker{startBroker(t, ottla.Config{})}}
	for _, c := range []*tieredCluster{withoutStore, startTiered(t, t.TempDir(), 1)} {
		c.expect("topic create plain -p 2", cli.ExitDone)
		c.expect("tier undelete plain --yes", cli.ExitFailed, "plain:0,1: .*has no tiered storage")
		c.expect("tier undelete plain -p 2", cli.ExitNotFound, "plain:2")
	}
	for _, within := range []string{"30", "0s", "-5m", "soon"} {
		withoutStore.expect("tier undelete plain --within="+within, cli.ExitUsage, "not a positive duration")
	}
}

// TestTierWithOlderBroker: while a broker without fencing is registered, health warns of it, and no
// command promises a grace time.
func TestTierWithOlderBroker(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := startTiered(t, t.TempDir(), 1)
	c.registerApacheBroker(7)
	c.awaitOutput("cluster health", "Broker 7")
	if strings.Contains(c.expect("cluster health", cli.ExitDone), health.TieringUnprotected) {
		t.Error("health warns although no topic has tiered storage")
	}
	c.fill("events", "")
	c.expect("cluster health", cli.ExitDone, "warning +"+health.TieringUnprotected+`.*\n.*: 7\.$`)
	if strings.Contains(c.expect("topic trim events --offset 60 --yes", cli.ExitDone), "undelete") {
		t.Error("trim promises a grace time")
	}
	c.expect("tier undelete events --yes", cli.ExitFailed, "no grace time .*: 7 ")
	c.expect("broker remove 7 --yes", cli.ExitDone)
	c.until("the warning is gone", func() bool {
		return !strings.Contains(c.expect("cluster health", cli.ExitDone), health.TieringUnprotected)
	})
}

// registerApacheBroker registers a broker with Apache Kafka's features. It stays fenced.
func (c *tieredCluster) registerApacheBroker(id int32) {
	c.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.controller), kgo.MaxVersions(nil))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	silent := listen(c.t)
	c.t.Cleanup(func() { _ = silent.Close() })
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.ClusterID, req.IncarnationID, req.LogDirs = id, c.id(), uuid.Random(), [][16]byte{uuid.Random()}
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "127.0.0.1", Port: uint16(silent.Addr().(*net.TCPAddr).Port)}}
	for _, f := range protocol.Features() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	if resp, err := req.RequestWith(c.t.Context(), client.SeedBrokers()[0]); err != nil || resp.ErrorCode != 0 {
		c.t.Fatalf("register broker %d: %+v, %v", id, resp, err)
	}
}
