package replica

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/storage"
)

// A directory is a log directory and its worker, the one goroutine that makes, deletes and changes
// logs in it, in the order in which it was asked. A disk that hangs holds up the worker, and nobody
// else.
type directory struct {
	set     *Set
	dir     *storage.Dir
	id      uuid.UUID
	path    string
	failure atomic.Pointer[error] // nil while it is online
	stalled atomic.Bool           // see SetStalled
	count   atomic.Int32          // replicas placed here
	settled atomic.Int64          // how often a replica here has become ready
	// overdueCounts are the calls of readBacklog that have timed out, and still wait for the disk.
	overdueCounts atomic.Int32
	// interrupted are the moves to here that the last process did not end, as of the start.
	interrupted map[topicpartition.ByName]string
	incoming    map[topicpartition.ByID]bool // as of the start, see incoming.go

	wake chan struct{} // one slot
	mu   struct {
		sync.Mutex
		tasks          []func()
		found          map[topicpartition.ByName]*storage.Log // loaded, and claimed by no replica yet
		highWatermarks map[topicpartition.ByName]int64        // as of the last checkpoint before the start
	}
}

func newDirectory(s *Set, d *storage.Dir) *directory {
	return &directory{set: s, dir: d, id: d.ID(), path: d.Path(), wake: make(chan struct{}, 1)}
}

// SetStalled says whether the disk of a log directory is stalled. Meanwhile no request waits for
// its replicas to change their role.
func (s *Set) SetStalled(path string, stalled bool) {
	for _, d := range s.placement.dirs {
		if d.path == path {
			d.stalled.Store(stalled)
		}
	}
}

func (d *directory) load(ctx context.Context) error {
	logs, err := d.dir.Load(ctx)
	if err != nil {
		return fmt.Errorf("load log directory %s: %w", d.path, err)
	}
	found := make(map[topicpartition.ByName]*storage.Log, len(logs))
	for _, log := range logs {
		found[log.TopicPartition()] = log
	}
	d.interrupted = d.dir.Interrupted()
	if d.incoming, err = d.dir.Incoming(); err != nil {
		return fmt.Errorf("load log directory %s: %w", d.path, err)
	}
	d.mu.Lock()
	d.mu.found, d.mu.highWatermarks = found, d.dir.HighWatermarks()
	d.mu.Unlock()
	d.dir.SetHighWatermarks(d.currentHighWatermarks)
	return nil
}

// goesBefore reports whether a new replica should rather be placed here than in other.
func (d *directory) goesBefore(other *directory) bool {
	if cordoned := d.set.o.Cordoned(d.path); cordoned != d.set.o.Cordoned(other.path) {
		return !cordoned
	}
	if full := d.dir.Full(); full != other.dir.Full() {
		return !full
	}
	if crowded := d.dir.Crowded(); crowded != other.dir.Crowded() {
		return !crowded
	}
	return d.count.Load() < other.count.Load()
}

// do asks the worker for something.
func (d *directory) do(task func()) {
	d.mu.Lock()
	d.mu.tasks = append(d.mu.tasks, task)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// work does what it is asked for until ctx ends and nothing is left.
func (d *directory) work(ctx context.Context) {
	for {
		d.mu.Lock()
		tasks := d.mu.tasks
		d.mu.tasks = nil
		d.mu.Unlock()
		for _, task := range tasks {
			task()
		}
		if len(tasks) > 0 {
			continue
		}
		select {
		case <-d.wake:
		case <-ctx.Done():
			return
		}
	}
}

// holds reports whether a log of the partition was found that no replica has claimed yet.
func (d *directory) holds(tp topicpartition.ByName, topicID uuid.UUID) bool {
	return d.unclaimedLog(tp, topicID) != nil
}

// unclaimedLog returns the partition's log if it was found and no replica has claimed it, else nil.
func (d *directory) unclaimedLog(tp topicpartition.ByName, topicID uuid.UUID) *storage.Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	if log := d.mu.found[tp]; log != nil && sameTopic(log, topicID) {
		return log
	}
	return nil
}

// holdsOther reports whether the records where a partition's belong may be its own under a corrupt
// topic id. An id with a checksum is that of a deleted topic of the same name.
func (d *directory) holdsOther(tp topicpartition.ByName, topicID uuid.UUID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	log := d.mu.found[tp]
	return log != nil && !sameTopic(log, topicID) && log.Integrity().Unverified.TopicID && log.End().Offset > 0
}

// sameTopic reports whether a log is of the topic with that id; one without an id is older than
// topic ids.
func sameTopic(log *storage.Log, topicID uuid.UUID) bool {
	return log.TopicID() == topicID || log.TopicID().IsZero()
}

// claim takes a log that was found, nil if there is none.
func (d *directory) claim(tp topicpartition.ByName) *storage.Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	log := d.mu.found[tp]
	delete(d.mu.found, tp)
	return log
}

// highWatermark returns what the last checkpoint before the start says of a partition, 0 if
// nothing.
func (d *directory) highWatermark(tp topicpartition.ByName) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.highWatermarks[tp]
}

// forgetHighWatermark keeps a topic's high watermark from one that is made anew under its name.
func (d *directory) forgetHighWatermark(tp topicpartition.ByName) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.highWatermarks, tp)
}

// open returns the log of a partition: the one found on the disk if it is of this topic, else a new
// one. One of a former topic of that name is set aside, as is the old place of a replica that was
// moved.
func (d *directory) open(p *Partition) (*storage.Log, error) {
	if failure := d.failure.Load(); failure != nil {
		return nil, *failure
	}
	tp := p.topicPartition()
	log := d.claim(tp)
	if log != nil && sameTopic(log, p.topicID) {
		if err := log.AdoptTopicID(p.topicID); err != nil {
			return nil, err
		}
		d.report(log)
		return log, nil
	}
	if log == nil {
		log = d.dir.Log(tp) // the replica was moved from here to a disk that is lost: see settleMove
	}
	if log != nil {
		if err := d.dir.MarkStray(log); err != nil {
			return nil, fmt.Errorf("mark a former log as stray: %w", err)
		}
	}
	d.forgetHighWatermark(tp)
	create := d.dir.Create
	if p.placed.Recreated {
		create = d.dir.CreateIncomplete
	}
	log, err := create(p.topic, p.id, p.topicID, p.config.Load().Log)
	if err == nil {
		d.set.placement.forgetMissing(tp)
		d.report(log)
	}
	return log, err
}

// report tells of what recovery found missing.
func (d *directory) report(log *storage.Log) {
	if lost, ok := log.IntegrityKeeper().LostTo(); ok {
		d.set.logger.Warn("a log has lost records at its end that were on the disk", "topic", log.Topic(), "partition", log.Partition(),
			"logEndOffset", log.End().Offset, "was", lost)
	}
}

// delete deletes a replica's log, or what a failed creation has left of it.
func (d *directory) delete(p *Partition) {
	p.mu.Lock()
	log := p.mu.log
	p.mu.Unlock()
	tp := p.topicPartition()
	if log == nil {
		if !d.holds(tp, p.topicID) { // a former topic's of that name stays, for the next to set aside
			d.deleteUnfinished(tp)
			return
		}
		log = d.claim(tp)
	}
	d.forgetHighWatermark(tp)
	if err := d.dir.Delete(log); err != nil {
		d.set.logger.Error("deleting a replica", "topic", p.topic, "partition", p.id, "error", err.Error())
	}
}

func (d *directory) deleteUnfinished(tp topicpartition.ByName) {
	if err := d.dir.DeleteUnfinished(tp); err != nil {
		d.set.logger.Error("deleting a replica", "topic", tp.Topic, "partition", tp.Partition, "error", err.Error())
	}
}

// currentHighWatermarks is what the directory's checkpoint writes. Of logs that no replica has
// opened yet it knows the last checkpoint.
func (d *directory) currentHighWatermarks() map[topicpartition.ByName]int64 {
	d.mu.Lock()
	offsets := maps.Clone(d.mu.highWatermarks)
	d.mu.Unlock()
	for p := range d.set.Partitions {
		if p.dir.Load() == d && p.opened.Load() {
			offsets[p.topicPartition()] = p.HighWatermark()
		}
	}
	return offsets
}

// A DirInfo describes a log directory, for DescribeLogDirs.
type DirInfo struct {
	ID       uuid.UUID
	Path     string
	Err      error // why it is offline; nil while it is online
	Replicas []ReplicaInfo
}

// A ReplicaInfo describes a replica in a log directory.
type ReplicaInfo struct {
	Topic     string
	Partition int32
	Bytes     int64
	Lag       int64 // high watermark minus log end, if the log ends below it; else 0
	Future    bool  // it is a copy on its way here; then Lag is what it lacks
}

// DescribeDirs describes the log directories and the replicas for which include is true; nil
// includes all. It asks the file systems for their space.
func (s *Set) DescribeDirs(include func(topic string, partition int32) bool) []DirInfo {
	infos := make([]DirInfo, len(s.placement.dirs))
	at := make(map[*directory]*DirInfo, len(s.placement.dirs))
	for i, d := range s.placement.dirs {
		infos[i] = d.describe()
		at[d] = &infos[i]
	}
	for p := range s.Partitions {
		log := p.view.Load().log
		info := at[p.dir.Load()]
		if log == nil || info.Err != nil || include != nil && !include(p.topic, p.id) {
			continue
		}
		replica := ReplicaInfo{Topic: p.topic, Partition: p.id, Bytes: log.Size(), Lag: max(0, p.HighWatermark()-log.End().Offset)}
		info.Replicas = append(info.Replicas, replica)
		if to, bytes, end := p.onItsWay(); to != nil {
			replica.Future, replica.Bytes, replica.Lag = true, bytes, max(0, log.End().Offset-end)
			at[to].Replicas = append(at[to].Replicas, replica)
		}
	}
	return infos
}

func (d *directory) describe() DirInfo {
	info := DirInfo{ID: d.id, Path: d.path}
	if failure := d.failure.Load(); failure != nil {
		info.Err = *failure
	}
	return info
}
