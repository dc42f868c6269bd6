//go:build slow

package sim

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

// corruptRecord changes a byte of the first batch of topic "r" that contains text, and returns the
// batch's offset.
func (n *node) corruptRecord(text string) int64 {
	n.w.t.Helper()
	entries, err := n.fs.ReadDir("/data/r-0")
	if err != nil {
		n.w.t.Fatal(err)
	}
	for _, e := range entries {
		name := path.Join("/data/r-0", e.Name())
		b, _ := vfs.ReadFile(n.fs, name)
		for pos := 0; strings.HasSuffix(name, ".log") && pos < len(b); {
			h, err := record.ParseHeader(b[pos:])
			if err != nil {
				n.w.t.Fatal(err)
			}
			if at := bytes.Index(b[pos:][:h.Size()], []byte(text)); at >= 0 {
				n.rot(name, int64(pos+at))
				return h.BaseOffset
			}
			pos += h.Size()
		}
	}
	n.w.t.Fatalf("node %d has no record with %q", n.id, text)
	return -1
}

// TestOnlyCopyIsCorrupt: a leader has written records while its follower was away, and one of them
// becomes corrupt. The follower gets in sync again, and every acknowledged record that is intact is
// served.
func TestOnlyCopyIsCorrupt(t *testing.T) {
	t.Parallel()
	for name, minISR := range map[string]int{"uncommitted": 2, "committed": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWorld(t, 1, 1, 2)
				defer w.stopAll()
				topic := w.createReplicated("r", 2, minISR, "internal.segment.bytes=2000")
				w.awaitInSync("r", 2)
				want := w.writeTen("r", topic)
				leader, follower := w.leaderAndFollower("r")
				follower.kill()
				w.awaitInSync("r", 1)
				later := []string{"before", "corrupt", strings.Repeat("a", 1500), strings.Repeat("b", 1500)}
				for _, value := range later {
					if err := w.writeWithAcks(leader, topic, value, 1); err != nil {
						t.Fatal(err)
					}
				}
				leader.stop()
				leader.corruptRecord("corrupt")
				w.startThese(leader)
				time.Sleep(5 * time.Second)
				w.startThese(follower)
				time.Sleep(10 * time.Second)
				w.awaitInSync("r", 2)
				w.write("r", topic, "last")
				if want = append(want, "before"); minISR == 1 {
					want = append(want, later[2:]...)
				}
				want = append(want, "last")
				for _, restarted := range []bool{false, true} {
					if restarted {
						leader.stop()
						w.startThese(leader)
						w.awaitInSync("r", 2)
					}
					time.Sleep(5 * time.Second)
					for _, n := range w.brokers() {
						if got := n.readAll(topic, w.leaderOf("r").offset("r", -1)); !slices.Equal(got, want) {
							t.Errorf("restarted=%t: node %d serves %.9q, want %.9q", restarted, n.id, got, want)
						}
					}
				}
			})
		})
	}
}

// readAll returns the values that a replica serves below offset end, with some patience for errors.
func (n *node) readAll(topic uuid.UUID, end int64) (values []string) {
	for at, tries := int64(0), 0; at < end && tries < 20; tries++ {
		next, err := n.w.fetchFrom(n, map[uuid.UUID]int64{topic: at})
		if err != nil || next[topic] == at {
			time.Sleep(time.Second)
			continue
		}
		values, at = append(values, n.readFrom(topic, at)...), next[topic]
	}
	return values
}

// TestRepairOfCompactedLog: the leader has compacted its log and the follower has not. A batch of
// one of them becomes corrupt. What the other has at those offsets would bring back a deleted key
// or an aborted record. While ottla.version is not in force the replica cannot copy the log again,
// so the range stays corrupt until then.
func TestRepairOfCompactedLog(t *testing.T) {
	t.Parallel()
	deleteKey := func(a *absence) {
		a.put(a.plain, "doomed", "deleted")
		a.want["between"] = "stays"
		a.put(a.plain, "between", "stays")
		a.fill()
		a.put(a.plain, "doomed", "")
	}
	for name, c := range map[string]struct {
		write    func(a *absence)
		retained string // delete.retention.ms
		ofLeader bool
		mixed    bool // a broker of Apache Kafka is registered until after the corruption
	}{
		"in a mixed cluster":                   {write: deleteKey, retained: "10000", mixed: true},
		"the source has removed the tombstone": {write: deleteKey, retained: "10000"},
		"the source still has the value":       {write: deleteKey, retained: "10000", ofLeader: true},
		"the source still has aborted records": {
			write: func(a *absence) { a.transact(a.txn, "doomed", "aborted", kgo.TryAbort) }, retained: "86400000", ofLeader: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAbsence(t, []string{"cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=" + c.retained}, func(a *absence) {
				if c.mixed {
					a.w.registerApacheBroker(9)
				}
				a.follower.stop()
				a.follower.settings = maps.Clone(a.follower.settings)
				a.follower.settings["log.cleaner.backoff.ms"] = "86400000"
				a.restart(a.follower)
				a.w.awaitInSync("r", 2)
				for _, key := range []string{"first", "neighbour"} {
					a.want[key] = "stays"
					a.put(a.plain, key, "stays")
				}
				c.write(a)
				a.compactFor(4, 20*time.Second)
				victim, text := a.follower, "doomed\x01" // a value of length -1 follows the key
				if c.ofLeader {
					victim, text = a.leader, "neighbour"
				}
				victim.stop()
				offset := victim.corruptRecord(text)
				victim.settings = maps.Clone(victim.settings)
				victim.settings["log.cleaner.backoff.ms"] = "86400000"
				a.restart(victim)
				a.w.awaitInSync("r", 2)
				if _, err := a.w.fetchFrom(victim, map[uuid.UUID]int64{a.topic: offset}); err != nil { // which finds the corruption
					t.Fatal(err)
				}
				time.Sleep(30 * time.Second)
				if c.mixed {
					p := mustAsk[*kmsg.FetchResponse](victim, fetchOf(map[uuid.UUID]int64{a.topic: offset}, -1)).Topics[0].Partitions[0]
					if p.ErrorCode != kerr.CorruptMessage.Code {
						t.Fatalf("a fetch of the corrupt range gives %v, want CORRUPT_MESSAGE", kerr.ErrorForCode(p.ErrorCode))
					}
					unregister := &kmsg.UnregisterBrokerRequest{BrokerID: 9}
					if err := kerr.ErrorForCode(mustAsk[*kmsg.UnregisterBrokerResponse](a.third, unregister).ErrorCode); err != nil {
						t.Fatal(err)
					}
					time.Sleep(90 * time.Second) // the next attempt at a repair, and the copy
				}
				a.checkAt(victim)
			})
		})
	}
}

// registerApacheBroker registers a broker that has only Kafka's features, and never runs.
func (w *world) registerApacheBroker(id int32) {
	w.t.Helper()
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.SetVersion(req.MaxVersion())
	req.BrokerID, req.IncarnationID, req.LogDirs = id, uuid.Random(), [][16]byte{uuid.Random()}
	req.ClusterID = *mustAsk[*kmsg.MetadataResponse](w.brokers()[0], metadataOf()).ClusterID
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "apache", Port: 9092}}
	for _, f := range protocol.Features() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	if err := kerr.ErrorForCode(mustAsk[*kmsg.BrokerRegistrationResponse](w.controllers()[0], req).ErrorCode); err != nil {
		w.t.Fatal(err)
	}
}
