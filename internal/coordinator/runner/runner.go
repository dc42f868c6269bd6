// Package runner runs coordinators that keep their state in an internal topic, such as the groups
// of __consumer_offsets. For each partition that this broker leads it loads the records into a
// [Machine], performs operations on the machine, appends the records that come of them, and holds
// each answer back until those are replicated. What the operations mean only the machine knows.
//
// Read [Machine], then [Runner.Submit], then partition.go.
//
// What always holds:
//
//   - An answer, also to an operation that only reads, leaves when the log is acknowledged up to
//     the end at which it was computed. So no client is told what a new leader might not know.
//   - An answer leaves only if no later leader has acknowledged a record before the operation
//     came, unless it is harmless. So no client is told what is outdated. See confirm.go.
//   - If an append fails or the leadership goes, the machine is dropped and every operation
//     without an answer is refused. Then the log is loaded again, if this broker still leads.
//     There is no code that undoes an operation.
//   - While too few replicas are in sync, machines go on with what writes nothing.
//   - One goroutine at a time works on a partition, and no lock is held meanwhile.
package runner

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// Options say what a Runner runs, and on what.
type Options[Op any] struct {
	NodeID int32
	Topic  string // the internal topic
	// Find returns a partition of the topic that this broker leads by the metadata. It does no
	// I/O.
	Find func(topicID uuid.UUID, partition int32) (Log, error)
	// New returns an empty machine, which charges its memory to the account. The runner closes that
	// when it drops the machine.
	New func(img *metadata.Image, c *config.Config, account *capacity.Account) Machine[Op]
	// Trackers are the node's; the zero value sets no limits. The machines charge those of Kinds.
	Trackers capacity.Trackers
	Kinds    []capacity.Kind
	// Decode reads a record of the topic. A kind that it does not know is a *records.UnknownError.
	Decode func(key, value []byte) (k, v records.Message, err error)
	// Perform starts a task of a partition's machine; it does not block. leaderEpoch is this
	// broker's. nil if the machines have no tasks.
	Perform func(partition, leaderEpoch int32, task any)
	// Writes reports whether an operation usually writes a record. Such operations are refused
	// while the log takes none. Others are performed, and if one writes after all, the machine is
	// dropped.
	Writes func(op Op) bool
	// IsHarmless reports whether an answer may leave although this broker may have been replaced.
	// nil: none may.
	IsHarmless func(response any) bool
	// LogRefusal must not block. It may be nil.
	LogRefusal func(Refusal)
	Settings   Settings
	Logger     *slog.Logger
}

// Settings can be changed while a Runner runs.
type Settings struct {
	Config             *config.Config // for the machines
	Compression        record.Compression
	MaxBatchBytes      int           // a single record may make a larger batch
	LoadBufferBytes    int           // read from the log at a time
	ReplicationTimeout time.Duration // after which an answer that waits for its records gives way to a refusal
}

// A Runner runs the machines of all partitions of a topic that this broker leads. Many goroutines
// may use it.
type Runner[Op any] struct {
	options Options[Op]
	current atomic.Pointer[surroundings]
	loading chan struct{} // has room for each partition that may be loaded now
	wait    sync.WaitGroup

	portion portion

	mu struct {
		sync.RWMutex
		partitions map[int32]*partition[Op]
		closed     bool
	}
}

// surroundings are what all machines know besides their log. They are replaced as a whole.
type surroundings struct {
	Settings
	image *metadata.Image
}

// maxLoading is how many partitions are loaded at a time. Each takes Settings.LoadBufferBytes.
const maxLoading = 4

// New returns a runner that leads nothing. Apply tells it what to lead, Close ends it.
func New[Op any](o Options[Op]) *Runner[Op] {
	r := &Runner[Op]{options: o, loading: make(chan struct{}, maxLoading)}
	r.mu.partitions = map[int32]*partition[Op]{}
	for _, kind := range o.Kinds {
		r.portion.trackers = append(r.portion.trackers, o.Trackers[kind])
	}
	r.current.Store(&surroundings{o.Settings, metadata.Empty})
	return r
}

// Configure replaces the settings. One goroutine at a time may call Configure and Apply.
func (r *Runner[Op]) Configure(s Settings) {
	r.current.Store(&surroundings{s, r.Image()})
	for _, p := range r.all() {
		p.wake()
	}
}

// Apply takes over a change of the metadata: the partitions that this broker leads now, and the
// topics that are gone. It is called after the replicas have taken it over, and does not wait for
// a disk.
func (r *Runner[Op]) Apply(delta *metadata.Delta, img *metadata.Image) {
	if delta.Empty() {
		return
	}
	r.current.Store(&surroundings{r.current.Load().Settings, img})
	var deleted []DeletedTopic
	for change := range delta.Topics() {
		switch {
		case change.Name() == r.options.Topic:
			r.portion.setTopic(img.TopicByName(r.options.Topic), r.options.NodeID)
			r.lead(change)
		case change.New == nil:
			deleted = append(deleted, DeletedTopic{ID: change.ID(), Name: change.Name()})
		}
	}
	for _, p := range r.all() {
		p.topicsDeleted(deleted)
		p.wake()
	}
}

// Image returns the newest metadata. An operation that is submitted after this call meets a
// machine that knows this image or a newer one.
func (r *Runner[Op]) Image() *metadata.Image { return r.current.Load().image }

// lead starts and stops partitions as the leaders of the topic change.
func (r *Runner[Op]) lead(change metadata.TopicChange) {
	for c := range change.Partitions() {
		if c.New == nil || c.New.Leader != r.options.NodeID {
			r.resign(c.ID)
			continue
		}
		if p := r.partition(c.ID); p != nil && c.Old != nil && c.New.LeaderEpoch <= c.Old.LeaderEpoch+1 {
			p.leaderEpoch.Store(c.New.LeaderEpoch)
			continue
		}
		r.resign(c.ID) // between two epochs of one delta another broker may have led, and written
		log, err := r.options.Find(change.ID(), c.ID)
		if err != nil {
			r.options.Logger.Error("cannot coordinate a partition: its log is not here", "topic", r.options.Topic, "partition", c.ID, "error", err)
			continue
		}
		r.mu.Lock()
		if !r.mu.closed {
			r.mu.partitions[c.ID] = r.start(c.ID, c.New.LeaderEpoch, log)
		}
		r.mu.Unlock()
	}
}

// resign stops a partition, if it is led here. Its operations are refused soon after.
func (r *Runner[Op]) resign(partition int32) {
	r.mu.Lock()
	p := r.mu.partitions[partition]
	delete(r.mu.partitions, partition)
	r.mu.Unlock()
	if p != nil {
		p.stop()
	}
}

// Submit hands in an operation on a partition. If no other goroutine works on that partition, the
// operation is performed before Submit returns, which may have to wait for the disk.
//
// done is called once, by any goroutine: before Submit returns or minutes later. It must not
// block. It gets the answer, or one of the errors ErrNotLeader, ErrLoading, ErrNotWritten and
// ErrNotReplicated, which may be wrapped.
func (r *Runner[Op]) Submit(partition int32, op Op, done func(response any, err error)) {
	if p := r.partition(partition); p != nil {
		p.submit(call[Op]{op, done})
		return
	}
	done(nil, ErrNotLeader)
}

// Enqueue is Submit for callers that must not wait for the disk: the partition's own goroutine
// performs the operation.
func (r *Runner[Op]) Enqueue(partition int32, op Op, done func(response any, err error)) {
	if p := r.partition(partition); p != nil {
		p.enqueue(call[Op]{op, done})
		return
	}
	done(nil, ErrNotLeader)
}

// Partitions returns the partitions that this broker leads, in order.
func (r *Runner[Op]) Partitions() []int32 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Sorted(maps.Keys(r.mu.partitions))
}

func (r *Runner[Op]) partition(id int32) *partition[Op] {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.partitions[id]
}

func (r *Runner[Op]) all() []*partition[Op] {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Values(r.mu.partitions))
}

// Close stops all partitions and waits for them. Operations are refused from then on.
func (r *Runner[Op]) Close() {
	r.mu.Lock()
	r.mu.closed = true
	partitions := r.mu.partitions
	r.mu.partitions = map[int32]*partition[Op]{}
	r.mu.Unlock()
	for _, p := range partitions {
		p.stop()
	}
	r.wait.Wait()
}
