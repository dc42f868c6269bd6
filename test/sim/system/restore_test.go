//go:build slow

package system

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	restores "ottla/internal/admin/restore"
	"ottla/internal/base/uuid"
	"ottla/internal/record"
	"ottla/internal/tiered"
)

// restore loses a topic of one partition, and creates it again from the object store, with `ottla
// tier restore`. Each replica then has to have all records that the store had at that moment,
// no open transaction, and no aborted record that passes for committed. The topic's clients have to
// end before the step, or begin after it.
//
//	lost     topic: it is deleted. cluster: all disks are lost, with any other topic
//	for      how long after that it is restored
//	all      the store has to have all records by the time of the step
//	backup   `ottla restore` does it, with groups. No other client may write or commit meanwhile
//	damage   marker: the store loses the segment with the first transaction marker.
//	         manifests: every other one gets an impossible number
func restore(r *run, s step) {
	withTopic(r, s, func(c *client, t *topic) {
		p := t.partition(0)
		before, err := c.awaitWhole(p)
		if err != nil {
			return
		}
		restoreNow := func() { c.restoreTopic(p) }
		if s.bool("backup") {
			b := c.backUpGroups(p, before.to)
			restoreNow = func() { c.restoreBackup(p, b) }
		}
		r.history.update(func() { p.unclean = true })
		endFault := r.beginFault()
		if s.text("lost") == "cluster" {
			r.loseCluster()
		} else {
			c.admin(&kmsg.DeleteTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: p.topicID}}}, kerr.UnknownTopicID)
		}
		damaged := r.damageStore(p, s.text("damage"))
		r.sleep(s.duration("for"))
		endFault()
		restoreNow()

		stored := r.storedSegments(p)
		want := slices.DeleteFunc(before.sightings, func(was sighting) bool {
			has := func(in storedSegment) bool {
				return in.BaseOffset <= was.at && was.at <= in.last && !slices.Contains(damaged, in.ID)
			}
			return !s.bool("all") && !slices.ContainsFunc(stored, has)
		})
		r.logf("%v is restored, and has to have %d records", p, len(want))
		if len(want) == 0 {
			r.fail("lost", "the store has no record of %v", p)
		}
		r.leaveCheck(p, func(c *client) { c.auditRestored(p, want) })
	})
}

// awaitWhole reads a partition once no transaction is open in it.
func (c *client) awaitWhole(p *partition) (whole reading, err error) {
	err = c.retry(fmt.Sprint("read ", p), func() (err error) {
		if whole, err = c.readWhole(p); err == nil && !whole.whole {
			err = fmt.Errorf("a transaction is open at offset %d", whole.to)
		}
		return err
	})
	return whole, err
}

// auditRestored checks that the leader of a restored partition has some records.
func (c *client) auditRestored(p *partition, want []sighting) {
	whole, err := c.awaitWhole(p)
	if err != nil {
		return
	}
	c.noteReading(p, whole)
	whole.from = get(c.history, func() int64 { return p.trimmedTo() }) // only a trim lets it start later
	if v := get(c.history, func() *violation { return cmp.Or(checkStored(want, whole), c.history.checkNoneAborted(p)) }); v != nil {
		c.fail(v.kind, "node %d as leader of the restored %v: %s", whole.leader, p, v.detail)
	}
}

// loseCluster replaces the cluster with a new one on empty disks, and gives that the object store.
func (r *run) loseCluster() {
	for _, m := range r.machines {
		defer m.count(&m.faults.down)()
		m.kill()
		m.update(func() { m.disk = m.blankDisk() })
	}
	must(tiered.Disown(r.t.Context(), r.store.get(), r.settings[clusterIDKey]))
	r.settings[clusterIDKey] = uuid.Random().String()
}

// withRestorer calls do until it succeeds, as a user repeats a command, once all brokers are there.
func (c *client) withRestorer(do func(context.Context, *restores.Restorer) error) error {
	return c.retry("restore", func() error {
		ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
		defer cancel()
		r := &restores.Restorer{Client: c.commandClient(c.net.dialer(clientHost)), Timeout: requestTimeout, Store: c.store.get(), Replicas: -1}
		defer r.Client.Close()
		if _, brokers, err := r.Owners(ctx); err != nil || brokers < c.brokers {
			return errors.Join(err, fmt.Errorf("%d brokers are registered", brokers))
		}
		return do(ctx, r)
	})
}

// restoreTopic runs `ottla tier restore` for the topic of a partition.
func (c *client) restoreTopic(p *partition) {
	_ = c.withRestorer(func(ctx context.Context, r *restores.Restorer) error {
		r.Topics = []string{p.topicName}
		plan, err := r.Plan(ctx)
		if err = cmp.Or(err, plan.Refused); err == nil {
			_, err = r.Apply(ctx, plan)
		}
		return err
	})
}

// A storedSegment is one whose manifest and records are in the object store.
type storedSegment struct {
	tiered.SegmentName
	last              int64 // offset
	manifest, records []byte
}

// storedSegments returns the segments of a partition in the object store, by offset.
func (r *run) storedSegments(p *partition) (segments []storedSegment) {
	ctx, store := r.t.Context(), r.store.get()
	objects := map[string][]byte{}
	for o, err := range store.List(ctx, tiered.SegmentName{Topic: p.topicName, TopicID: p.topicID, Partition: p.index}.Folder()) {
		must(err)
		if body, err := store.Get(ctx, o.Name, 0, o.Size); err == nil { // else it was deleted just now
			objects[o.Name], err = io.ReadAll(body)
			must(errors.Join(err, body.Close()))
		}
	}
	for object, data := range objects {
		name, suffix, _ := tiered.ParseSegmentName(object)
		if records, ok := objects[name.String()+tiered.LogSuffix]; ok && suffix == tiered.ManifestSuffix {
			var manifest struct{ RemoteLogSegmentMetadata struct{ EndOffset int64 } }
			must(json.NewDecoder(bytes.NewReader(data)).Decode(&manifest)) // a checksum follows
			segments = append(segments, storedSegment{name, manifest.RemoteLogSegmentMetadata.EndOffset, data, records})
		}
	}
	slices.SortFunc(segments, func(a, b storedSegment) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	return segments
}

// impossible are numbers that no manifest can have, each with the text before it.
var impossible = []struct {
	after  string
	number int64
}{
	{`"offset":{"position":0,"size":`, math.MaxInt64}, {`"offset":{"position":0,"size":`, 1 << 30},
	{`"originalFileSize":`, -1}, {`"originalFileSize":`, 1 << 31},
	{`"endOffset":`, -5}, {`"endOffset":`, math.MaxInt64},
}

// damageStore does to a partition's segments what the argument "damage" of restore says, and
// returns the ids of those that it has made unusable.
func (r *run) damageStore(p *partition, kind string) (damaged []uuid.UUID) {
	isMarker := func(batch []byte) bool {
		h, _ := record.ParseHeader(batch) // it is intact
		return h.Attributes.Control()
	}
	for i, s := range r.storedSegments(p) {
		switch {
		case kind == "marker" && len(damaged) == 0 && slices.ContainsFunc(intactBatches(s.records), isMarker):
			must(r.store.get().Delete(r.t.Context(), s.String()+tiered.LogSuffix))
		case kind == "manifests" && i%2 == 1 && i/2 < len(impossible):
			// It loses its checksum too, and so looks like one that Apache Kafka has written.
			text, _, _ := strings.Cut(string(s.manifest), "\n")
			change := impossible[i/2]
			text = regexp.MustCompile(regexp.QuoteMeta(change.after)+`\d+`).ReplaceAllString(text, fmt.Sprint(change.after, change.number))
			must(r.store.get().Put(r.t.Context(), s.String()+tiered.ManifestSuffix, strings.NewReader(text), int64(len(text))))
		default:
			continue
		}
		r.logf("the store's segment of offsets %d to %d is damaged", s.BaseOffset, s.last)
		damaged = append(damaged, s.ID)
	}
	if kind != "" && len(damaged) == 0 {
		panic(fmt.Sprintf("damage=%s finds nothing to damage in %v", kind, p))
	}
	return damaged
}
