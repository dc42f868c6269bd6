//go:build slow

package system

import (
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

const (
	graceKey           = "ottla.remote.delete.delay.ms"
	latestTieredOffset = -5 // the timestamp of KIP-1005
)

// alwaysHad reports whether a setting of a topic has had one value at all times so far.
func (t *topic) alwaysHad(key, value string) bool {
	return get(t.history, func() bool {
		return !slices.ContainsFunc(t.settings[key].values, func(a *assignment) bool { return a.value != value })
	})
}

func (t *topic) staysTiered() bool { return t.alwaysHad("remote.storage.enable", "true") }

// drawLostLeader has the leader of a topic go on alone, copy, and be replaced by its follower.
// Independent steps would hardly ever meet like that.
func (d *draw) drawLostLeader() {
	at, alone, name := d.between(0, d.length/2), d.between(2*time.Second, 8*time.Second), d.topicName()
	d.addStep(0, "watch-store", fmt.Sprintf("topic=%s for=%v", name, d.length))
	d.addStep(at, "stop", fmt.Sprintf("node=follower:%s for=%v", name, alone))
	d.addStep(at+alone-500*time.Millisecond, pick(d, "kill", "pause"), fmt.Sprintf("node=leader:%s for=9s", name))
	d.addStep(at+alone+4*time.Second, "elect-unclean", drawTopic(d))
}

func drawWatchStore(d *draw) string { return when(d.tiered, drawConsume(d)) }

// watchStore notes the records of partition 0 that its leaders say are in the object store. Each
// replica has to have them at the audit, whatever unclean elections have lost of the others.
func watchStore(r *run, s step) {
	c, t := r.newClient(), r.topic(s.text("topic"))
	defer c.close()
	p, next := t.partition(0), int64(0)
	var stored []sighting
	r.during(s, 300*time.Millisecond, func() bool {
		last, err := c.listOffset(p, latestTieredOffset)
		if err != nil || last < next {
			return !errors.Is(err, errTopicDeleted)
		}
		f, err := c.fetch(p, next, 500*time.Millisecond)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			next = last
		} else if err == nil {
			stored = append(stored, slices.DeleteFunc(f.sightings, func(s sighting) bool { return s.at > last })...)
			next = min(f.to, last+1)
		}
		return true
	})
	r.leaveCheck(p, func(c *client) {
		if !t.staysTiered() || r.history.isBeyondBudget() {
			return
		}
		_ = c.retry(fmt.Sprint("read ", p), func() error {
			whole, err := c.readWhole(p)
			if err != nil {
				return err
			}
			if v := get(r.history, func() *violation { return checkStored(stored, whole) }); v != nil {
				r.fail(v.kind, "node %d as leader of %v: %s", whole.leader, p, v.detail)
			}
			return nil
		})
	})
}

// checkStored finds records of the object store that a whole reading lacks.
func checkStored(stored []sighting, whole reading) *violation {
	for _, was := range stored {
		switch now, ok := whole.at(was.at); {
		case ok && now.entry != was.entry:
			return violationf("second-history", "offset %d had record %d in the store, and has record %d", was.at, was.id, now.id)
		case !ok && was.at >= whole.from && !was.partition.topic.everHadPolicy("compact"):
			return violationf("lost", "offset %d had record %d in the store, and has none", was.at, was.id)
		}
	}
	return nil
}

func drawUndelete(d *draw) string {
	return when(d.tiered, drawTopic(d)+when(d.chance(70), fmt.Sprint(" trim=true after=", d.between(0, 3*time.Second))))
}

// undelete takes back the deletions of partition 0 of a topic. The oracle then demands all records
// from the new log start on. With "trim" it first deletes all records by mistake, and waits for the
// time "after". Within the grace time, only retention may then keep one from coming back.
func undelete(r *run, s step) {
	withTopic(r, s, func(c *client, t *topic) {
		p, began, before := t.partition(0), time.Now(), int64(math.MaxInt64)
		if s.bool("trim") {
			if start, err := c.listOffset(p, earliestOffset); err == nil && get(r.history, func() bool { return p.trimmedTo() <= start }) {
				before = start
			}
			c.deleteAllBut(p, 0)
			r.sleep(s.duration("after"))
		}
		var resp *protocol.UndeleteRecordsResponse
		err := c.retry("undelete records", func() (err error) {
			resp, err = callLeader[*protocol.UndeleteRecordsResponse](c, p, &protocol.UndeleteRecordsRequest{Topic: t.name, Partitions: []int32{0}, TimeoutMs: timeoutMillis})
			return finalIfRefused(err)
		})
		if err != nil {
			return
		}
		got := resp.Partitions[0]
		r.logf("undelete the records of %v: %+v", p, got)
		inTime := time.Since(began).Milliseconds() < resp.GraceMs
		if inTime && got.LogStartOffset > before && t.staysTiered() && t.neverExpires() && get(r.history, func() bool { return !p.unclean && !r.history.damaged }) {
			r.fail("no-grace", "%v started at %d before a trim, and starts at %d after the undeletion", p, before, got.LogStartOffset)
		}
	})
}

func (t *topic) neverExpires() bool {
	return t.alwaysHad("retention.ms", "-1") && t.alwaysHad("retention.bytes", "-1")
}

// runOtherCluster runs a cluster of one node that was given the same object store by mistake.
func runOtherCluster(r *run, s step) {
	spec := args{"brokers=1", "controllers=1", "combined=true", "remote.log.storage.system.enable=true", clusterIDKey + "=" + uuid.Random().String()}
	other := newCluster(spec, newNetwork(spec), r.store, r)
	other.start()
	defer other.close()
	r.sleep(s.duration("for"))
}

// loseRemoteMetadata stops all brokers, and removes their replicas of __remote_log_metadata. That
// may cost no record of another topic.
func loseRemoteMetadata(r *run, s step) {
	r.history.noteDamage(false, true)
	for _, m := range r.machines[:r.brokers] {
		defer m.count(&m.faults.down)()
		m.stop()
		m.update(func() {
			if dir := partitionDir(m, records.RemoteTopic); dir != "" {
				must(m.disk.RemoveAll(dir))
			}
		})
	}
	r.sleep(s.duration("for"))
}

// runApache stops a node, and leaves its disk as Apache Kafka does after it has run there. That
// removes the files whose names end in .deleted, and checkpoints no log start offset that is the
// base offset of the first segment. So the step fits only if no log starts elsewhere.
func runApache(r *run, s step) {
	outage(r, s, func(m *machine) func() {
		m.stop()
		m.update(func() {
			for _, f := range filesBelow(m.disk, "/") {
				if strings.HasSuffix(f.path, ".deleted") {
					must(m.disk.Remove(f.path))
				} else if path.Base(f.path) == "log-start-offset-checkpoint" {
					must(vfs.WriteFileAtomic(m.disk, f.path, []byte("0\n0\n")))
				}
			}
		})
		return func() {}
	})
}
