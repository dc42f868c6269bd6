//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

func drawCompact(d *draw) string {
	return when(strings.Contains(d.topic.text("cleanup.policy"), "compact"), drawTopic(d))
}

// compactNow runs `ottla topic compact` for partition 0 of a topic, and again at rest. If it
// succeeds, no copy may have a replaced record. The first run may fail, unless "expect" is "done".
// Any other value of that is a word of the error with which it must fail. The run at rest may fail
// only for what the plan has asked for.
func compactNow(r *run, s step) {
	c, t := r.newClient(), r.topic(s.text("topic"))
	defer c.close()
	switch err, want := c.compact(t.partition(0)), s.text("expect"); {
	case want == "done" && err != nil, want != "" && want != "done" && !strings.Contains(fmt.Sprint(err), want):
		r.fail("compact", "%v: error %v", s, err)
	}
	r.leaveForRest(func() {
		defer c.close()
		if p := t.partition(0); !r.history.isLossy(p) {
			_ = r.retry(fmt.Sprint("compact ", p), func() error {
				err := c.compact(p)
				isReadOnlyStore := strings.Contains(fmt.Sprint(err), "remote.log.copy.disable")
				if errors.Is(err, kerr.PolicyViolation) || err != nil && (isReadOnlyStore || r.heldFrom(p) < c.lastStable(p) || r.history.isDeleted(p)) {
					return finalError{err}
				}
				return err
			})
		}
	})
}

// compact runs the command once, and checks what it reports.
func (c *client) compact(p *partition) error {
	client := c.commandClient(c.net.dialer(clientHost))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.ctx, 30*time.Second)
	defer cancel()
	committed, _ := c.listOffset(p, latestOffset) // 0 after an error
	topic := kadm.TopicDetail{Topic: p.topicName, ID: p.topicID, Partitions: kadm.PartitionDetails{p.index: {Partition: p.index}}}
	done, err := admin.Compact(ctx, admin.New(client, requestTimeout), topic, nil, 5*time.Second, func([]string) {})
	c.logf("compact %v: %+v, error %v", p, done, err)
	if err != nil {
		return err
	}
	disks := map[int32]*vfs.Mem{}
	for _, id := range done[0].Replicas {
		m := c.machine(id)
		m.update(func() { disks[id] = m.disk.Crash(0, nil) }) // what is done must outlast a power failure
	}
	whole, err := c.readWhole(p)
	if err != nil || get(c.history, func() bool { return c.history.damaged || p.unclean || p.deleted || len(p.trims) > 0 }) {
		return nil // the command's promise is about the records from the log start on, and the disks as they were
	}
	to, offsets := done[0].Offset, map[string]int64{}
	if to < committed {
		c.fail("not-compacted", "%v is compacted to offset %d, but had records up to %d before", p, to, committed)
	}
	for _, s := range whole.sightings {
		if was, twice := offsets[s.key]; s.at < to && !s.hidden {
			if offsets[s.key] = s.at; twice {
				c.fail("not-compacted", "%v is compacted to offset %d, but node %d serves offset %d, which %d replaces", p, to, whole.leader, was, s.at)
			}
		}
	}
	for id, disk := range disks {
		for key, kept := range c.keysOn(disk, id, p) {
			if last, ok := offsets[key]; ok && kept < last && kept >= whole.from {
				c.fail("not-compacted", "%v is compacted to offset %d, but the disk of node %d has offset %d, which %d replaces", p, to, id, kept, last)
			}
		}
	}
	return nil
}

// keysOn returns the first offset of each key in the segments of a partition on a node's disk.
func (c *client) keysOn(disk *vfs.Mem, node int32, p *partition) map[string]int64 {
	first := map[string]int64{}
	for _, dir := range c.machine(node).logDirs() {
		for _, f := range filesIn(disk, path.Join(dir, p.String())) {
			if !strings.HasSuffix(f.path, segment.LogSuffix) {
				continue
			}
			for _, batch := range slices.DeleteFunc(readSegmentFile(disk, disk, f, 0).batches, isControl) {
				must(record.Iterate(batch, func(rec record.Record) error {
					if at, ok := first[string(rec.Key)]; !ok || rec.Offset < at {
						first[string(rec.Key)] = rec.Offset
					}
					return nil
				}))
			}
		}
	}
	return first
}

func isControl(batch []byte) bool {
	h, _ := record.ParseHeader(batch) // it is intact
	return h.Attributes.Control()
}
