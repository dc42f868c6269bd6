//go:build slow

package system

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/duty"
	"ottla/internal/base/vfs"
	"ottla/internal/broker/topicconfig"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// The oracle finds the background work that is due from the files of the replicas, the offsets that
// leaders list, and the settings in the metadata. In doubt, work is not due.

// backlogInterval is the time between two looks at the files.
const backlogInterval = 30 * time.Second

// A dueWork is work that one process owes. It stands still while each look finds an equal one.
type dueWork struct {
	duty    duty.Name
	node    int32
	process *process
	what    string // with the position at which the work stands
}

// isNamedBy reports whether a finding names the duty at its node, or explains why it stands still.
func (w dueWork) isNamedBy(f finding) bool {
	own := f.node == w.node
	switch f.Kind {
	case health.NoController, health.Offline, health.UnderMinISR:
		return true
	case health.BrokerFenced:
		return strings.HasPrefix(f.What, fmt.Sprintf("Broker %d ", w.node))
	case health.UnderReplicated:
		return w.duty == duty.Replication
	case health.MirrorHalted:
		return own && w.duty == duty.Mirror
	case health.BrokerSick, health.LittleSpace:
		return own && f.Severity == health.Critical
	case health.NoAnswer, health.NodeFailed, health.NotInService, health.LogDirFailed, health.CorruptRecords:
		return own
	}
	return own && (f.Duty == w.duty || f.Duty == duty.DiskRead || f.Duty == duty.DiskWrite || slices.Contains(waitsFor[w.duty], f.Duty))
}

// waitsFor has the duties that treat a segment before another does. All wait for the disk.
var waitsFor = map[duty.Name][]duty.Name{duty.Compaction: {duty.Flush}, duty.Upload: {duty.Flush, duty.Compaction}}

// longestTaskInterval returns how long a node may take to notice that work has become due.
func (c *cluster) longestTaskInterval() (longest time.Duration) {
	for _, key := range []string{"log.retention.check.interval.ms", "log.cleaner.backoff.ms", "remote.log.manager.task.interval.ms"} {
		longest = max(longest, time.Duration(number(c.settings[key]))*time.Millisecond)
	}
	return longest
}

// lookAtBacklog fails the run if work has stood still for backgroundLimit, and health has not named
// it in that time.
func (r *run) lookAtBacklog() {
	c := r.clientWith(-1) // a number of its own would change those of the steps' clients
	defer c.close()
	due, w := c.findDueWork(), &r.health
	w.mu.Lock()
	backlog := map[dueWork]time.Time{}
	for _, work := range due {
		if backlog[work] = w.backlog[work]; backlog[work].IsZero() {
			backlog[work] = time.Now()
		}
	}
	w.backlog = maps.Clone(backlog)
	w.mu.Unlock()
	for work, since := range backlog {
		if time.Since(since) > backgroundLimit+r.longestTaskInterval() && r.isWithinModel() {
			r.fail("stall-unreported", "%s of node %d has stood still for %v: %s; health has only %v", work.duty, work.node, time.Since(since), work.what, r.clusterHealth())
		}
	}
}

// findDueWork returns the work that the brokers owe for the topics in the history.
func (c *client) findDueWork() (due []dueWork) {
	for _, m := range c.machines[:c.brokers] {
		process, node := m.currentProcess(), m.node()
		if node == nil {
			continue
		}
		owes := func(name duty.Name, subject any, what string) {
			if what != "" {
				due = append(due, dueWork{name, m.id, process, fmt.Sprint(subject, " ", what)})
			}
		}
		img := node.View().Image()
		for _, p := range c.history.livePartitions() {
			state := img.Partition(p.topicID, p.index)
			if state == nil || !slices.Contains(state.Replicas, m.id) {
				continue
			}
			r := &replicaFiles{client: c, partition: p, state: state, leads: state.Leader == m.id, inSync: slices.Contains(state.ISR, m.id)}
			r.config = topicconfig.Stored(node.View().Static, img)(p.topicName)
			if r.held = c.heldFrom(p); r.read(m) {
				subject := fmt.Sprintf("%v in leader epoch %d", p, state.LeaderEpoch)
				owes(duty.Replication, subject, r.dueReplication())
				owes(duty.Repair, subject, r.dueRepair())
				owes(duty.Flush, subject, r.dueFlush())
				owes(duty.Retention, subject, r.dueRetention())
				owes(duty.Compaction, subject, r.dueCompaction())
				owes(duty.Upload, subject, r.dueUpload())
				owes(duty.Mirror, subject, r.dueMirroring(img))
			} else {
				owes(duty.Open, p, when(!r.hasDirectory, "has no directory"))
			}
		}
		for t := range img.Tables() {
			if img.TableWriter(t) == m.id && !t.IsPaused() {
				owes(duty.Table, t.Spec.Name, c.dueRows(t))
			}
		}
		for _, q := range c.health.workingQueues() {
			if state := img.PartitionByName(q.name, 0); state != nil && state.Leader == m.id {
				owes(duty.DeadLetters, q.name, q.dueLetter())
			}
		}
	}
	return due
}

// offsetAt returns the offset that a leader lists for read_committed consumers, or -1. Unlike
// listOffset it tells the history nothing, so the looks of the oracle change no step's target.
func (c *client) offsetAt(leader int32, p *partition, timestamp int64) int64 {
	if leader < 0 || !c.machine(leader).responds() {
		return -1
	}
	resp, err := call[*kmsg.ListOffsetsResponse](c, leader, &kmsg.ListOffsetsRequest{ReplicaID: -1, IsolationLevel: readCommitted, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic:      p.topicName,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}})
	if err != nil {
		return -1
	}
	return resp.Topics[0].Partitions[0].Offset
}

// lastStable returns the last stable offset of a partition, or -1.
func (c *client) lastStable(p *partition) int64 {
	for _, m := range c.machines[:c.brokers] {
		if node := m.node(); node != nil {
			if state := node.View().Image().Partition(p.topicID, p.index); state != nil && state.Leader == m.id {
				return c.offsetAt(m.id, p, latestOffset)
			}
		}
	}
	return -1
}

// A replicaFiles is what a disk has of a partition. Its methods that begin with "due" say what work
// is due, or return "".
type replicaFiles struct {
	client        *client
	partition     *partition
	state         *metadata.Partition
	config        storage.LogConfig
	leads, inSync bool
	held          int64 // see cluster.heldFrom

	hasDirectory bool
	wasTiered    bool          // tiered storage has not released the log
	segments     []segmentFile // the active one last
	stable       []segmentFile // those that are sealed and below the last stable offset; none outside the ISR
	known        integrity.State
	// The log start offset, the last stable offset, and the last offset in the object store, as the
	// leader lists them.
	start, lastStable, lastTiered int64
}

type segmentFile struct {
	base, next int64
	batches    [][]byte
	bytes      int64
	newest     time.Time // the largest timestamp, or the last write if that is later: no record arrived after it
	isSynced   bool      // a power failure would leave the file whole
}

// read reads the files of a machine, and reports whether it has the partition.
func (r *replicaFiles) read(m *machine) bool {
	var disk, synced *vfs.Mem
	m.update(func() { disk, synced = m.disk.Crash(1, nil), m.disk.Crash(0, nil) })
	for _, dir := range m.logDirs() {
		if _, err := disk.Stat(path.Join(dir, r.partition.String())); err == nil {
			r.hasDirectory = true
		}
		for _, f := range filesIn(disk, path.Join(dir, r.partition.String())) {
			r.known.Load(path.Base(f.path))
			r.wasTiered = r.wasTiered || path.Base(f.path) == "ottla-remote"
			if base, err := strconv.ParseInt(strings.TrimSuffix(path.Base(f.path), segment.LogSuffix), 10, 64); err == nil {
				r.segments = append(r.segments, readSegmentFile(disk, synced, f, base))
			}
		}
	}
	r.start = r.client.offsetAt(r.state.Leader, r.partition, earliestOffset)
	r.lastStable = r.client.offsetAt(r.state.Leader, r.partition, latestOffset)
	if r.config.Remote {
		r.lastTiered = r.client.offsetAt(r.state.Leader, r.partition, latestTieredOffset)
	}
	for i := 1; i < len(r.segments) && r.segments[i].base <= r.lastStable && r.inSync; i++ {
		r.segments[i-1].next, r.stable = r.segments[i].base, r.segments[:i]
	}
	return len(r.segments) > 0
}

func readSegmentFile(disk, synced *vfs.Mem, f file, base int64) segmentFile {
	data, err := vfs.ReadFile(disk, f.path)
	must(err)
	s := segmentFile{base: base, next: base, batches: intactBatches(data), bytes: f.size}
	for _, batch := range s.batches {
		h, _ := record.ParseHeader(batch) // it is intact
		if s.next = h.NextOffset(); h.MaxTimestamp > s.newest.UnixMilli() {
			s.newest = time.UnixMilli(h.MaxTimestamp)
		}
	}
	if info, err := disk.Stat(f.path); err == nil && info.ModTime().After(s.newest) {
		s.newest = info.ModTime()
	}
	info, err := synced.Stat(f.path)
	s.isSynced = err == nil && info.Size() == f.size
	return s
}

func (r *replicaFiles) end() int64 { return r.segments[len(r.segments)-1].next }

func (r *replicaFiles) dueReplication() string {
	return when(!r.leads && r.end() < r.lastStable, fmt.Sprintf("ends at offset %d, before its leader", r.end()))
}

func (r *replicaFiles) dueRepair() string {
	for _, found := range r.known.Reported(r.segments[0].base) {
		if found.Status != integrity.Lost {
			return fmt.Sprintf("lacks the offsets %d to %d", found.From, found.To)
		}
	}
	return ""
}

func (r *replicaFiles) dueFlush() string {
	for _, s := range r.segments[:len(r.segments)-1] {
		if !s.isSynced {
			return fmt.Sprintf("has not synced the sealed segment %d", s.base)
		}
	}
	return ""
}

func (r *replicaFiles) dueRetention() string {
	if len(r.stable) == 0 || len(r.stable[0].batches) == 0 {
		return ""
	}
	first, age, limit, mayGo := r.stable[0], r.config.Retention, r.config.RetentionBytes, r.config.CleanupDelete
	if r.config.Remote {
		age, limit, mayGo = r.config.LocalRetention, r.config.LocalRetentionBytes, first.next <= r.lastTiered+1
	}
	grace := time.Duration(number(r.client.settings[graceKey])) * time.Millisecond
	if !r.config.Remote && r.wasTiered && first.next <= r.start && time.Since(first.newest) < grace {
		return "" // it is deleted, and kept for an undeletion
	}
	if !r.config.Remote && first.next > r.held {
		age = -1
	}
	var rest int64
	for _, s := range r.segments[1:] {
		rest += s.bytes
	}
	expired := age >= 0 && time.Since(first.newest) > age || limit >= 0 && rest >= limit
	return when(mayGo && expired, fmt.Sprintf("keeps the expired segment %d", first.base))
}

// dueCompaction finds the first record that replaces another. Compaction has seen nothing from
// there on. It leaves out trimmed records, transactions, and tiered logs, which are compacted in
// the store.
func (r *replicaFiles) dueCompaction() string {
	if !r.config.CleanupCompact || r.config.Remote || r.config.MinCompactionLag > 0 {
		return ""
	}
	var what string
	var all, dirty float64
	seen := map[string]bool{}
	for _, s := range r.stable {
		if s.next > r.held {
			break
		}
		for _, batch := range s.batches {
			h, _ := record.ParseHeader(batch) // it is intact
			if h.BaseOffset < r.start {
				continue
			}
			if what == "" && !h.Attributes.Transactional() {
				must(record.Iterate(batch, func(rec record.Record) error {
					if seen[string(rec.Key)] {
						what = fmt.Sprintf("keeps a record that the one at offset %d replaces", rec.Offset)
					}
					seen[string(rec.Key)] = true
					return nil
				}))
			}
			if all += float64(len(batch)); what != "" {
				dirty += float64(len(batch))
			}
		}
	}
	return when(dirty > all*r.config.MinDirtyRatio, what)
}

func (r *replicaFiles) dueUpload() string {
	if !r.leads || !r.config.Remote || r.config.CopyDisabled || r.config.CopyLag != 0 {
		return ""
	}
	if r.config.CleanupCompact && r.held < r.lastStable { // the uploads may wait for a compaction that waits for a reader
		return ""
	}
	for _, s := range r.stable {
		// The leader lists no offset below the log start as tiered, so it hides a trimmed copy.
		if s.base > r.lastTiered && s.next > r.start && len(s.batches) > 0 {
			return fmt.Sprintf("has not copied the sealed segment %d", s.base)
		}
	}
	return ""
}

func (r *replicaFiles) dueMirroring(img *metadata.Image) string {
	copied := get(r.client.history, func() *mirrored { return r.partition.mirrored })
	if !r.leads || copied == nil || r.state.Mirrored == nil || r.state.Mirrored.Phase != protocol.PhaseMirroring {
		return ""
	}
	if m := img.Mirror(mirrorName); m == nil || m.State != protocol.Mirroring {
		return ""
	}
	source := copied.mirror.source.clientWith(-1)
	defer source.close()
	return when(r.end() < source.lastStable(copied.from), fmt.Sprintf("ends at offset %d, before its source", r.end()))
}

// dueRows says where a table stands, if its topic has more records.
func (c *client) dueRows(t *protocol.Table) string {
	offsets, err := c.readTableOffsets(t)
	for _, p := range c.history.livePartitions() {
		if err == nil && p.feeds(t) && offsets.of(p) < c.lastStable(p) {
			return fmt.Sprintf("ends at the offsets %v, before its topic", offsets)
		}
	}
	return ""
}

// watchQueue has the oracle expect the dead letters of a queue until stop is called. They are
// written only while members fetch.
func (w *healthWatch) watchQueue(q *failingQueue) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queues = append(w.queues, q)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.queues = slices.DeleteFunc(w.queues, func(other *failingQueue) bool { return other == q })
	}
}

func (w *healthWatch) workingQueues() []*failingQueue {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.queues)
}

// dueLetter names the first job that has failed for the last time, and has no dead letter on any
// disk.
func (q *failingQueue) dueLetter() string {
	missing := map[int64]bool{}
	for job := range q.exhausted.Range {
		missing[number(job.(string))] = true
	}
	for _, m := range q.machines[:q.brokers] {
		disk := m.snapshot()
		for _, f := range filesBelow(disk, "/") {
			if !q.hasLetters(path.Base(path.Dir(f.path))) || !strings.HasSuffix(f.path, segment.LogSuffix) {
				continue
			}
			for _, batch := range readSegmentFile(disk, disk, f, 0).batches {
				must(record.Iterate(batch, func(letter record.Record) error {
					job, _ := strconv.ParseInt(string(letter.Value), 10, 64) // a letter without a value is of no job
					delete(missing, job)
					return nil
				}))
			}
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprint("has no dead letter of job ", slices.Min(slices.Collect(maps.Keys(missing))))
}
