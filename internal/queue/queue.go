// Package queue serves share groups (KIP-932) from the partitions that this broker leads. Many
// members read one partition; each record is locked for one of them until it is acknowledged.
// Package state decides about records. This package gives it the log, the clock and the share
// coordinator, and keeps the sessions and the fetches that wait.
//
// Read [Set.Session], [Session.Acknowledge] and [Session.Fetch], then partition.go and store.go.
// What always holds:
//
//   - An acknowledgement is confirmed only when the share coordinator has stored it. All that come
//     during one write are in the next.
//   - The stored state names no record that a power loss could take from the log.
//   - A new group skips records only by settings that the controllers have confirmed as current.
//   - If the state cannot be stored, or the leadership ends, it is dropped and read again.
//   - News wakes one fetch. That one wakes the next if it leaves records behind.
//
// Set.mu is locked before partition.mu, and that before idleBackoffs.mu.
package queue

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
	"ottla/internal/queue/state"
	"ottla/internal/storage"
)

func shareKey(group string, tp topicpartition.ByID) share.Key {
	return share.Key{Group: group, TopicID: tp.TopicID, Partition: tp.Partition}
}

// A Log is a partition during one leadership of this broker. Where committed is set, it ends at
// the last stable offset, else at the high watermark. Many goroutines may use it.
type Log interface {
	Topic() string
	// LeaderEpoch returns an epoch of the leadership, always the same.
	LeaderEpoch() int32
	// Leads returns an error once the leadership has ended. Leads and Bounds do not block.
	Leads() error
	Bounds(committed bool) (start, end int64)
	// Read returns new memory with the record batches from an offset on: the first whole, the last
	// perhaps cut off at maxBytes. If it returns nothing, news follows when that may have changed.
	Read(offset int64, maxBytes int, committed bool) ([]byte, []storage.AbortedTxn, error)
	// Size returns how many bytes there are from an offset on, maxBytes at most.
	Size(offset int64, maxBytes int, committed bool) int
	// OffsetAt returns the first offset whose record is not older than a time, ms since 1970. If
	// there is none, or the time is state.Never, it returns the high watermark.
	OffsetAt(ctx context.Context, timestamp int64) (int64, error)
	// Subscribe has news called, until stop is, whenever Leads, Bounds or Read may have changed.
	Subscribe(news func()) (stop func())
}

// Options connect a Set with its broker.
type Options struct {
	// Log returns a partition, or why this broker does not lead it. It must not block.
	Log func(topicpartition.ByID) (Log, error)
	// Ask has the share coordinator read or write a state. It calls done once, and does not block.
	Ask func(op share.Op, done func(share.Result))
	// DeadLetterTopic returns where the dead letters of a partition go, or why they cannot. The
	// name is the one in a group's settings, or that of a built-in dead-letter topic.
	DeadLetterTopic func(ctx context.Context, name string, partition int32) (DeadLetterTopic, error)
	// Barrier returns nil once [Set.Configure] has been given all settings that the controllers had
	// committed when the call began. It returns an error if it cannot show that in bounded time.
	Barrier func(ctx context.Context) error
	// Missed records that records were deleted before a group had finished them. It returns within
	// seconds, and may be nil.
	Missed func(context.Context, share.Key, protocol.Miss)
	// Settings returns those of a group, until [Set.Configure] is called.
	Settings    func(group string) Settings
	MaxSessions int // group.share.max.share.sessions
	// Memory is how many bytes each of these may take: all sessions, all share-partitions while
	// idle, their unfinished records, and the record batches that are kept for the next fetch. The
	// backoffs of groups without members may take a quarter of it.
	Memory int64
	Logger *slog.Logger
}

// A Set has the share sessions and share-partitions of a broker. Many goroutines may use it.
type Set struct {
	o        Options
	settings atomic.Pointer[func(group string) Settings]
	cached   atomic.Int64 // bytes in the chunks that partitions keep
	held     atomic.Int64 // bytes in the states of partitions
	metrics  metrics
	barrier  *sharedBarrier
	backoffs idleBackoffs

	ctx  context.Context
	stop context.CancelFunc
	wait sync.WaitGroup

	mu struct {
		sync.Mutex
		sessions   map[Member]*Session
		entries    int64 // of all sessions
		partitions map[share.Key]*partition
	}
}

// NewSet returns a set without sessions. The caller ends it with Close.
func NewSet(o Options) *Set {
	s := &Set{o: o, metrics: newMetrics(), barrier: newSharedBarrier(o.Barrier)}
	s.backoffs.maxBytes, s.backoffs.entries = o.Memory/4, map[share.Key]idleEntry{}
	s.settings.Store(&o.Settings)
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.mu.sessions, s.mu.partitions = map[Member]*Session{}, map[share.Key]*partition{}
	return s
}

// Close drops all share-partitions, and waits for their goroutines. Records whose acknowledgement
// was not confirmed may be delivered again.
func (s *Set) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.wait.Wait()
}

// Configure replaces Options.Settings. Requests that come afterwards go by the new ones.
func (s *Set) Configure(settings func(group string) Settings) {
	s.settings.Store(&settings)
	for _, p := range s.loaded() {
		p.kick()
	}
}

func (s *Set) loaded() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.mu.partitions))
}

// A PartitionStatus says what is in flight in a share-partition.
type PartitionStatus struct {
	share.Key
	Topic string
	state.Counts
	// Oldest is the longest time since this broker first delivered a record that is not finished.
	// It is negative if there is none.
	Oldest time.Duration
	HoldUp HoldUp // as of a few seconds ago
	// LettersErr is why the last attempt to write the dead letters that wait has failed, or nil.
	LettersErr error
}

// Statuses returns the share-partitions that are in use here, in no order.
func (s *Set) Statuses() (all []PartitionStatus) {
	for _, p := range s.loaded() {
		p.mu.Lock()
		if m := p.mu.state; m != nil {
			now, st := p.timeLocked(time.Now()), PartitionStatus{p.key, p.log.Topic(), m.Counts(), -time.Millisecond, p.mu.holdUp, nil}
			if st.Archiving > 0 {
				st.LettersErr = p.letters.Err()
			}
			if since := m.Oldest(); since != state.Never {
				st.Oldest = max(0, time.Duration(now-since)*time.Millisecond)
			}
			all = append(all, st)
		}
		p.mu.Unlock()
	}
	return all
}
