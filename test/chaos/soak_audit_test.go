//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/chaos/history"
)

// tieredAge is the age at which a record must be in the object store only. A reader has the rest of
// the retention, which exceeds its timeout, to get it from there.
const tieredAge = 2 * time.Minute

// The names of readers that never end.
const (
	copyReader       = "the reader of the copy"
	mirrorReader     = "the reader of the mirror"
	mirrorCopyReader = "the reader of the mirror's copy"
)

// An audit takes over what the clients of a soak record, checks it, and forgets it. It ends the
// test at the first broken promise.
type audit struct {
	clients, mirrored *clients
	copiers           *copiers
	copies            map[string]*copiers // by the name of their reader with read_committed

	streams [partitions]*history.Stream
	old     int // records that were read from the object store
}

// startAudit starts readers of both topics in the mirror.
func startAudit(w *clients, c *copiers, mirror *cluster) *audit {
	a := &audit{clients: w, copiers: c, mirrored: &clients{t: w.t, cluster: mirror, topic: w.topic}}
	a.copies = map[string]*copiers{copyReader: c, mirrorCopyReader: {clients: a.mirrored, topic: c.topic}}
	for p := range a.streams {
		a.streams[p] = history.NewStream()
	}
	w.t.Cleanup(inBackground(func(ctx context.Context) { a.mirrored.read(ctx, mirrorReader, nil) }))
	w.t.Cleanup(inBackground(a.copies[mirrorCopyReader].watch))
	return a
}

// check checks what the clients have seen since the last call.
func (a *audit) check() {
	for p, s := range a.streams {
		a.report(p, s.Add(a.clients.take(p)))
		a.report(p, s.Add(a.mirrored.take(p)))
		for reader, c := range a.copies {
			a.checkCopy(p, reader, s.Position(reader), c.take(p))
		}
		a.report(p, a.clients.checkGroups(p))
	}
	if a.clients.t.Failed() { // also by a client or a node
		a.clients.t.FailNow()
	}
}

// checkCopy checks committed records of the copy. Its nth record is the original's at offset n.
func (a *audit) checkCopy(p int, reader string, n int64, values []history.Value) {
	poll := history.Poll{Reader: reader, Offset: n, Values: values, HighWatermark: math.MaxInt64}
	a.report(p, a.streams[p].Add(history.Partition{Polls: []history.Poll{poll}}))
}

func (a *audit) report(p int, found []history.Anomaly) {
	for _, anomaly := range found[:min(len(found), 10)] {
		a.clients.t.Errorf("%v: partition %d: %s: %s", a.clients.cluster.now(), p, anomaly.Kind, anomaly.Text)
	}
}

// take returns what was recorded of a partition since the last call.
func (w *clients) take(p int) (seen history.Partition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen, w.partitions[p] = w.partitions[p], seen
	return seen
}

// take returns what was read of a partition of the copy since the last call.
func (c *copiers) take(p int) (read []history.Value) {
	c.mu.Lock()
	defer c.mu.Unlock()
	read, c.read[p] = c.read[p], nil
	return read
}

// checkGroups checks where members have begun to read a partition since the last call.
func (w *clients) checkGroups(p int) (found []history.Anomaly) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range w.groups {
		found = append(found, g[p].Check()...)
		g[p].Forget(w.cluster.now() - retention)
	}
	return found
}

// positions returns how far each reader has read, and each group has committed.
func (a *audit) positions() map[string][partitions]int64 {
	all := map[string][partitions]int64{}
	for _, reader := range []string{copyReader, mirrorReader, mirrorCopyReader} {
		var position [partitions]int64
		for p, s := range a.streams {
			position[p] = s.Position(reader)
		}
		all[reader] = position
	}
	for group := range protocols {
		all["the group "+group] = a.clients.committed(group)
	}
	a.clients.mu.Lock()
	defer a.clients.mu.Unlock()
	all["the reader"] = a.clients.position
	return all
}

// acknowledged returns where the partitions end, as far as the clients know.
func (a *audit) acknowledged() (ends [partitions]int64, records int64) {
	for p, s := range a.streams {
		ends[p] = s.Acknowledged()
		records += ends[p]
	}
	return ends, records
}

// awaitReaders waits until each partition has acknowledged a new record, and all readers have it.
func (a *audit) awaitReaders() {
	a.clients.t.Helper()
	a.clients.awaitAnswers()
	a.check()
	ends, _ := a.acknowledged()
	a.clients.cluster.await("all readers have what was acknowledged", func(context.Context) (err error) {
		a.check()
		for reader, position := range a.positions() {
			for p := range position {
				if position[p] < ends[p] {
					err = errors.Join(err, fmt.Errorf("%s is at %d of %d in partition %d", reader, position[p], ends[p], p))
				}
			}
		}
		return err
	})
}

// checkRetention checks that retention has deleted only expired records, and forgets those.
func (a *audit) checkRetention() {
	c := a.clients.cluster
	starts := c.awaitOffsets("the partitions say where they start", func(ctx context.Context) (kadm.ListedOffsets, error) {
		return c.admin.ListStartOffsets(ctx, a.clients.topic)
	})
	a.check()
	for p, s := range a.streams {
		const clockError = time.Second // brokers go by the wall clock
		a.report(p, s.Delete(starts[p], c.now()-retention+clockError))
	}
}

// awaitOffsets lists offsets of one topic until each partition responds.
func (c *cluster) awaitOffsets(what string, list func(context.Context) (kadm.ListedOffsets, error)) (offsets [partitions]int64) {
	c.t.Helper()
	c.await(what, func(ctx context.Context) error {
		listed, err := list(ctx)
		if err := errors.Join(err, listed.Error()); err != nil {
			return err
		}
		listed.Each(func(o kadm.ListedOffset) { offsets[o.Partition] = o.Offset })
		return nil
	})
	return offsets
}

// readOld begins to read those records of both topics that are in the object store only, and not
// older than tieredAge. The function that it returns waits for them, and checks them.
func (a *audit) readOld() (await func()) {
	w, c := a.clients, a.clients.cluster
	if c.now() < tieredAge {
		return func() {}
	}
	name := fmt.Sprint("the reader of old records ", w.number.Add(1))
	original, copied := c.startOldReader(w.topic), c.startOldReader(a.copiers.topic)
	return func() {
		for _, fetches := range original() {
			w.polled(fetches, func(int32) string { return name })
			a.old += fetches.NumRecords()
		}
		a.check()
		var values [partitions][]history.Value
		for _, fetches := range copied() {
			fetches.EachRecord(func(r *kgo.Record) { values[r.Partition] = append(values[r.Partition], parse(r.Value)) })
			a.old += fetches.NumRecords()
		}
		for p, s := range a.streams {
			a.checkCopy(p, name+" of the copy", s.Find(values[p][0]), values[p])
		}
	}
}

// startOldReader reads a topic with read_committed, from the records of tieredAge up to the first
// one on the leader's disk. The function that it returns waits for the responses.
func (c *cluster) startOldReader(topic string) (await func() []kgo.Fetches) {
	c.t.Helper()
	since := time.Now().Add(-tieredAge)
	from := c.awaitOffsets("old records of "+topic+" are found by their time", func(ctx context.Context) (kadm.ListedOffsets, error) {
		return c.admin.ListOffsetsAfterMilli(ctx, since.UnixMilli(), topic)
	})
	to := c.awaitOffsets("old records of "+topic+" have left the disks", func(ctx context.Context) (kadm.ListedOffsets, error) {
		starts, err := c.admin.ListLocalLogStartOffsets(ctx, topic)
		starts.Each(func(o kadm.ListedOffset) {
			if o.Err == nil && o.Offset <= from[o.Partition] {
				err = errors.Join(err, fmt.Errorf("partition %d still has offset %d, of %v", o.Partition, from[o.Partition], since))
			}
		})
		return starts, err
	})
	left := map[int32]kgo.Offset{}
	for p, offset := range from {
		left[int32(p)] = kgo.NewOffset().At(offset)
	}
	// Small responses, and a pause after each, make the reader last until a fault has begun.
	cl := c.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: maps.Clone(left)}), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMinBytes(1), kgo.FetchMaxPartitionBytes(int32(*rateFlag)*500))
	var all []kgo.Fetches
	var reading sync.WaitGroup
	reading.Go(func() {
		defer cl.Close()
		ctx, cancel := context.WithTimeout(c.t.Context(), patience)
		defer cancel()
		for len(left) > 0 && ctx.Err() == nil {
			fetches := cl.PollFetches(ctx)
			all = append(all, fetches)
			fetches.EachRecord(func(r *kgo.Record) {
				if r.Offset >= to[r.Partition] {
					delete(left, r.Partition)
				}
			})
			pause(ctx, 200*time.Millisecond)
		}
	})
	return func() []kgo.Fetches {
		c.t.Helper()
		if reading.Wait(); len(left) > 0 {
			var errs []kgo.FetchError
			for _, fetches := range all {
				errs = append(errs, fetches.Errors()...)
			}
			c.t.Fatalf("%s is not read from %v to %v within %v; left are %v; errors: %v", topic, from, to, patience, left, errs)
		}
		return all
	}
}

// summary says what was checked so far, and why copiers have given up since the last call.
func (a *audit) summary() string {
	_, records := a.acknowledged()
	c := a.copiers
	c.mu.Lock()
	defer c.mu.Unlock()
	defer clear(c.failures)
	return fmt.Sprintf("%d records, %d reads of old ones, %d commits, %d aborts, copiers gave up by %v", records, a.old, c.ended.commits.Load(), c.ended.aborts.Load(), c.failures)
}
