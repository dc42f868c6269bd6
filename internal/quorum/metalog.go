package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/iosched"
)

// A metaLog is this node's metadata log with its snapshots. It says how far the log is committed,
// and who leads.
//
// The voter's driver or the observer's fetcher writes it. On an observer, whoever saves a snapshot
// also writes that, and deletes what it covers. Any number of cursors and fetches read it and wait
// for news; they never hold up a writer.
type metaLog struct {
	fs     vfs.FS
	dir    string // …/__cluster_metadata-0
	log    *storage.Log
	limits LogOptions // none of them zero
	logger *slog.Logger
	// spareSnapshots is how many snapshots before the newest are kept beyond the limits. A voter
	// cannot fetch its log again, and repairs a corrupt snapshot from the one before it.
	spareSnapshots int

	mu struct {
		sync.Mutex
		view
	}
}

// A view is the state of the log at one moment, as readers need it.
type view struct {
	end       storage.Position // up to here all is committed: the high watermark
	leader    leadership
	voters    []Replica     // as the log last said
	snapshots []SnapshotID  // ascending, without the one that formatting wrote (0-0)
	changed   chan struct{} // closed when there is a newer view
	err       error         // if set, there will be no newer view, for this reason
}

// A leadership is a leader, its epoch, and the offset of the record that names it.
type leadership struct {
	id     int32
	epoch  int32
	offset int64 // -1 if no record did
	// endpoint is the leader's address, as an observer was told it.
	endpoint Endpoint
}

var nobody = leadership{id: NoLeader, epoch: 0, offset: -1}

func newMetaLog(fs vfs.FS, dir string, log *storage.Log, limits LogOptions, snapshots []SnapshotID, logger *slog.Logger) *metaLog {
	m := &metaLog{fs: fs, dir: dir, log: log, limits: limits, logger: logger}
	m.mu.view = view{leader: nobody, snapshots: snapshots, changed: make(chan struct{})}
	return m
}

func (m *metaLog) view() view {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.view
}

// update changes the view and wakes the readers that wait for a newer one.
func (m *metaLog) update(change func(*view)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.err != nil {
		return
	}
	change(&m.mu.view)
	close(m.mu.changed)
	m.mu.changed = make(chan struct{})
}

// fail ends all waiting with an error: there will be no newer view.
func (m *metaLog) fail(err error) { m.update(func(v *view) { v.err = err }) }

// wait blocks until there is a newer view than v.
func (v *view) wait(ctx context.Context) error {
	select {
	case <-v.changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// newestSnapshot returns the snapshot that ends last; false if there is none.
func (v *view) newestSnapshot() (SnapshotID, bool) {
	if len(v.snapshots) == 0 {
		return SnapshotID{}, false
	}
	return v.snapshots[len(v.snapshots)-1], true
}

// endpoint returns the address of the voter on a node, at a listener.
func (v *view) endpoint(node int32, listener string) (Endpoint, bool) {
	for _, r := range v.voters {
		if r.NodeID == node && len(r.Endpoints) > 0 {
			return endpointAt(listener, r.Endpoints)
		}
	}
	return Endpoint{}, false
}

// batches returns whole record batches below upTo. The first is the one that holds offset from. It
// returns at least one, and more up to maxBytes. The caller owns the bytes.
func (m *metaLog) batches(from int64, upTo storage.Position, maxBytes int) ([]byte, error) {
	b, err := readBatches(m.log, from, upTo, maxBytes)
	if err != nil {
		return nil, fmt.Errorf("read %s at offset %d: %w", m.dir, from, err)
	}
	return b, nil
}

// verifiedBatches is [metaLog.batches], and returns a *damageError if a batch is corrupt or
// missing.
func (m *metaLog) verifiedBatches(from int64, upTo storage.Position, maxBytes int) ([]byte, error) {
	b, err := m.batches(from, upTo, maxBytes)
	if err != nil {
		return nil, err
	}
	return b, eachBatch(b, func(h record.Header, batch []byte) error {
		base := min(from, h.BaseOffset) // from may be within the first batch
		from = h.NextOffset()
		return m.check(&h, batch, base)
	})
}

// readBatches returns whole record batches of a log, as [metaLog.batches] does.
func readBatches(log *storage.Log, from int64, upTo storage.Position, maxBytes int) ([]byte, error) {
	slice, err := log.Read(from, maxBytes, upTo, true)
	if err != nil {
		return nil, err
	}
	defer slice.Release()
	b := make([]byte, slice.Size())
	if _, err := slice.ReadInto(b); err != nil {
		return nil, err
	}
	n, err := wholeBatches(b)
	if err == nil && n == 0 {
		err = errors.New("there is no whole record batch")
	}
	return b[:n], err
}

// wholeBatches returns how many bytes of b are whole batches at its front.
func wholeBatches(b []byte) (int, error) {
	n := 0
	for len(b)-n >= record.HeaderSize {
		h, err := record.ParseHeader(b[n:])
		if err != nil {
			return n, err
		}
		if h.Size() > len(b)-n {
			break
		}
		n += h.Size()
	}
	return n, nil
}

// scanBytes is how much of a log is read at once.
const scanBytes = 1 << 20

// scan calls visit with each batch in [from, upTo), after checking it.
func (m *metaLog) scan(from int64, upTo storage.Position, visit func(record.Header, []byte) error) error {
	for from < upTo.Offset {
		b, err := m.batches(from, upTo, scanBytes)
		if err != nil {
			return err
		}
		err = eachBatch(b, func(h record.Header, batch []byte) error {
			if err := m.check(&h, batch, from); err != nil {
				return err
			}
			from = h.LastOffset() + 1
			return visit(h, batch)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// A damageError says that the metadata log is damaged at an offset.
type damageError struct {
	dir    string
	offset int64
	reason string
}

func (e *damageError) Error() string {
	return fmt.Sprintf("%s is corrupt at offset %d: %s; to repair it, see: ottla help disaster", e.dir, e.offset, e.reason)
}

// check returns a *damageError if the batch is damaged or does not begin at offset.
func (m *metaLog) check(h *record.Header, batch []byte, offset int64) error {
	if h.BaseOffset != offset {
		return &damageError{m.dir, offset, fmt.Sprintf("the next batch is that at offset %d", h.BaseOffset)}
	}
	if err := record.CheckCRC(batch); err != nil {
		return &damageError{m.dir, offset, err.Error()}
	}
	return nil
}

// eachBatch calls visit with each batch in b, which holds whole batches only.
func eachBatch(b []byte, visit func(record.Header, []byte) error) error {
	for len(b) > 0 {
		h, err := record.ParseHeader(b)
		if err != nil {
			return err
		}
		size := h.Size()
		if size > len(b) {
			return fmt.Errorf("a record batch of %d bytes does not fit in the last %d", size, len(b))
		}
		if err := visit(h, b[:size:size]); err != nil {
			return err
		}
		b = b[size:]
	}
	return nil
}

// LogOptions say how a node keeps the metadata log and its snapshots. A zero field stands for
// Kafka's default; a negative retention for no limit.
type LogOptions struct {
	SegmentBytes int64         // metadata.log.segment.bytes; default 1 GiB
	SegmentAge   time.Duration // metadata.log.segment.ms; default 7 days
	// MaxBytes bounds the size of log and snapshots together (metadata.max.retention.bytes);
	// default 100 MiB. The oldest are deleted first. The newest snapshot and the active segment
	// always stay, and on a voter the snapshot before it.
	MaxBytes int64
	MaxAge   time.Duration // of what a snapshot covers (metadata.max.retention.ms); default 7 days
	// QuarantineAge bounds the age of the files that this log and raft's have quarantined
	// (ottla.quarantine.retention.ms); default 7 days.
	QuarantineAge time.Duration
	// Disk is the scheduler of the disk, at which the syncs of both logs go first; nil for none.
	Disk *iosched.Scheduler
}

func (o LogOptions) withDefaults() LogOptions {
	const week = 7 * 24 * time.Hour
	o.SegmentBytes, o.SegmentAge = cmp.Or(o.SegmentBytes, 1<<30), cmp.Or(o.SegmentAge, week)
	o.MaxBytes, o.MaxAge = cmp.Or(o.MaxBytes, 100<<20), cmp.Or(o.MaxAge, week)
	return o
}

// config returns how storage keeps the metadata log. It deletes nothing: see [metaLog.clean].
func (o *LogOptions) config() storage.LogConfig {
	c := ownerDeletes()
	c.SegmentBytes, c.SegmentAge = o.SegmentBytes, o.SegmentAge
	return c
}

// raftSegmentBytes is the size of a segment of raft's log. That log holds what the last snapshot
// but one does not cover, and frees its space a segment at a time. An idle cluster fills one in
// about an hour, which is the default interval of snapshots. A larger entry gets its own segment.
const raftSegmentBytes = 1 << 20

// raftConfig returns how storage keeps raft's log. Tests get smaller segments with those of the
// metadata log.
func (o LogOptions) raftConfig() storage.LogConfig {
	c := ownerDeletes()
	c.SegmentBytes = min(raftSegmentBytes, o.withDefaults().SegmentBytes)
	return c
}

// ownerDeletes returns the configuration of a log that is never shortened unless its owner says so.
func ownerDeletes() storage.LogConfig {
	c := storage.DefaultLogConfig()
	c.CleanupDelete, c.CleanupCompact = false, false
	c.RetentionBytes, c.Retention = -1, -1
	return c
}

// lastEpoch returns the epoch of the last batch, or else of the snapshot behind which the log
// begins; 0 if there is neither.
func (m *metaLog) lastEpoch(v *view) int32 {
	end := m.log.End().Offset
	if newest, ok := v.newestSnapshot(); ok && newest.EndOffset == end {
		return newest.Epoch
	}
	return max(0, m.log.Epochs().Latest())
}

// readControl reads and checks the whole log, and returns the last leader and voters that it names.
// The argument is what the snapshot before the log names.
func (m *metaLog) readControl(voters []Replica) (leadership, []Replica, error) {
	leader := nobody
	end := m.log.End()
	err := m.scan(m.log.StartOffset(), end, func(_ record.Header, batch []byte) error {
		return absorb(batch, &leader, &voters)
	})
	return leader, voters, err
}

// beginBehind empties the log and has it begin behind a snapshot that is in the directory. Readers
// see that at once.
func (m *metaLog) beginBehind(id SnapshotID) error {
	head, err := readCheckpointHead(m.fs, m.dir, id)
	if err != nil {
		return err
	}
	if err := m.log.TruncateFullyAndStartAt(id.EndOffset); err != nil {
		return fmt.Errorf("empty %s: %w", m.dir, err)
	}
	m.update(func(v *view) {
		v.end, v.voters, v.snapshots = m.log.End(), head.voters, []SnapshotID{id}
	})
	return nil
}
