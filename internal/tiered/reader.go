package tiered

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"time"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
)

// A Reader gives the records that only the object store has. It fetches them in extents, and keeps
// each on the disk as a small segment, from which many consumers may be served as from a log's own.
// It may be used by many goroutines.
type Reader struct {
	o        ReaderOptions
	limiter  *ratelimit.Limiter // of o.Rate
	metrics  *metrics
	stop     context.CancelFunc
	contents *shelf[uuid.UUID, *contents]
	pieces   *shelf[pieceKey, *piece]
	trail    trail
	// recoveries are of partitions whose logs were lost, see Tier.Recover.
	recoveries *shelf[recoveryKey, recovery]
}

// ReaderOptions say where a Reader has the records from, and where it keeps them.
type ReaderOptions struct {
	Store    objstore.Store
	Catalog  *Catalog
	FS       vfs.FS
	Dir      string         // whatever is in there is removed first
	Segments *segment.Cache // of the node
	Size     func() int64   // most bytes that Dir may have
	TTL      time.Duration  // for which what nobody asks for stays cached; 0 or less: no limit
	AtATime  func() int     // extents that are fetched at the same time
	Rate     func() int64   // most bytes a second that are fetched; math.MaxInt64: as many as can be
	// Arrived is called when there may be more to read of a partition than before. It must not
	// block.
	Arrived func(topicpartition.ByID)
	Logger  *slog.Logger
}

// A pieceKey names an extent of a copied segment.
type pieceKey struct {
	segment uuid.UUID
	extent  int
}

// A piece is an extent that is on the disk.
type piece struct {
	*segment.Segment
	key  pieceKey
	next int64 // the first offset behind it
}

// NewReader returns a Reader. It must be closed.
func NewReader(o ReaderOptions) (*Reader, error) {
	if err := o.FS.RemoveAll(o.Dir); err != nil {
		return nil, fmt.Errorf("empty the cache of remote records: %w", err)
	}
	if err := o.FS.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("create the cache of remote records: %w", err)
	}
	r := &Reader{o: o, limiter: ratelimit.New(o.Rate), metrics: newMetrics()}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	r.contents = newShelf[uuid.UUID](ctx, o.AtATime, func() int64 { return maxContents }, func(*contents) {})
	r.pieces = newShelf[pieceKey](ctx, o.AtATime, o.Size, r.discard)
	r.recoveries = newShelf[recoveryKey](ctx, r.o.AtATime, func() int64 { return maxRecoveries }, func(recovery) {})
	return r, nil
}

// maxRecoveries is how many are kept until the partition has taken them up.
const maxRecoveries = 1000

// maxContents is how much memory the contents of segments may take together.
const maxContents = 16 << 20

// Close ends the fetching, and closes the files of the extents. What was read stays readable.
func (r *Reader) Close() {
	r.stop()
	r.contents.loading.Wait()
	r.pieces.loading.Wait()
	r.recoveries.loading.Wait()
	for _, p := range r.pieces.loaded() {
		p.Drop()
	}
}

// expire evicts what nobody has asked for within the TTL. The limits on size alone would let the
// cache keep millions of small extents, each with its files and memory, of segments long deleted.
func (r *Reader) expire() {
	if r.o.TTL > 0 {
		before := time.Now().Add(-r.o.TTL)
		r.contents.expire(before)
		r.pieces.expire(before)
	}
}

// discard removes an extent from the disk. Who reads it goes on.
func (r *Reader) discard(p *piece) {
	p.Drop()
	if err := p.Remove(); err != nil {
		r.o.Logger.Warn("removing cached remote records", "error", err.Error())
	}
}

// A StoreError says that a segment could not be read from the object store. Another try may
// succeed. Clients see it as KAFKA_STORAGE_ERROR (error code 56), and try again.
type StoreError struct {
	Segment SegmentName
	Err     error
}

func (e *StoreError) Error() string {
	return fmt.Sprintf("read %s from remote storage: %v", e.Segment, e.Err)
}

// A MissingError says that a record is in remote storage, but no segment is known that has it.
// Clients see it as a [StoreError].
type MissingError struct {
	Partition string
	Offset    int64
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("no segment is recorded that has offset %d of %s, which is no longer on this disk", e.Offset, e.Partition)
}

// Read returns the batches of a log from offset from on, of which the log itself said
// storage.ErrRemote; see [storage.Log.Read] for the rest. All of them lie before offset next. The
// error is storage.ErrRemote while they are being fetched. Others are worth another try, after a
// second.
func (r *Reader) Read(log *storage.Log, from int64, maxBytes int, upTo storage.Position, minOne bool) (s storage.Slice, next int64, err error) {
	for from < upTo.Offset {
		c, i, piece, err := r.find(log, from)
		if err != nil {
			return s, 0, err
		}
		if piece == nil { // compaction has left nothing there
			if from = c.EndIn(log); from < log.LocalStart() {
				continue
			}
			s, err = log.Read(from, maxBytes, upTo, minOne)
			return s, upTo.Offset, err
		}
		end, bound := min(c.EndIn(log), upTo.Offset), int64(math.MaxInt64)
		if end < piece.next {
			bound = end
		}
		s, err = storage.SliceOf(piece.Segment, from, bound, maxBytes, minOne)
		if r.isGone(piece, err) {
			continue
		}
		if err == nil && s.FirstOffset >= end { // the log has others there
			s.Release()
			from = end
			continue
		}
		if s.EndsSegment() {
			r.evictBehind(piece)
		}
		r.fetchAhead(log, c, i) // most go on, and need not wait for it then
		return s, min(piece.next, end), err
	}
	return storage.Slice{}, from, nil
}

// evictBehind adds an extent that was read to its end to the trail. Short ones are left out: they
// are cheap to keep, and each would cost a request again.
func (r *Reader) evictBehind(p *piece) {
	if p.Size() < extentSize {
		return
	}
	if old, evict := r.trail.add(p.key, int(r.o.Size()/extentSize)); evict {
		r.pieces.evict(func(key pieceKey, _ *item[*piece]) bool { return key == old })
	}
}

// Aborted returns the transactions that were aborted and touch offsets [from, upTo), which Read has
// returned. The error is storage.ErrRemote while that is not known yet.
func (r *Reader) Aborted(log *storage.Log, from, upTo int64) ([]storage.AbortedTxn, error) {
	return r.abortedBy(r.contentsOf, log, from, upTo)
}

// abortedBy is Aborted with a way to get the contents of segments. The markers may be in the store
// or on the disk, which they may leave at any time.
func (r *Reader) abortedBy(contentsOf func(*Segment) (*contents, error), log *storage.Log, from, upTo int64) (found []storage.AbortedTxn, err error) {
	for at := from; ; {
		rest, here := log.Aborted(at, upTo)
		s, err := r.segmentOf(log, at)
		// Later markers are looked up in the store first. A disk that was compacted before it was
		// tiered has forgotten transactions whose records another replica has copied.
		if here && (at < upTo || err != nil) {
			return append(found, rest...), nil
		}
		if err != nil {
			return nil, err
		}
		c, err := contentsOf(s)
		if err != nil {
			return nil, err
		}
		for _, a := range c.aborted {
			if a.LastOffset >= at && a.FirstOffset < upTo {
				found = append(found, a)
			}
		}
		if at = s.EndIn(log); at >= upTo && c.open >= upTo { // those aborted later begin behind upTo
			return found, nil
		}
	}
}

// FindTimestamp finds the first record of a log that only remote storage has and whose timestamp is
// at least ts, ms, and the leader epoch it was written in. It waits for what it has to fetch.
func (r *Reader) FindTimestamp(ctx context.Context, log *storage.Log, ts int64) (found record.Summary, epoch int32, ok bool, err error) {
	start, end := log.ReadableStart(), log.LocalStart()
	for at := start; at < end; {
		s, err := r.segmentOf(log, at)
		if err != nil {
			return found, 0, false, err
		}
		if at = s.EndIn(log); s.MaxTimestamp < ts {
			continue
		}
		c, err := r.contentsNow(ctx, s)
		if err != nil {
			return found, 0, false, err
		}
		for i := range c.extents {
			if c.extents[i].latest < ts {
				continue
			}
			err := r.search(ctx, c, i, func(p *piece) (err error) {
				found, epoch, ok, err = p.FindTimestamp(ts, start)
				return err
			})
			if err != nil || ok && found.Offset < at {
				return found, epoch, ok, err
			}
		}
	}
	return found, 0, false, nil
}

// search calls f with an extent once that is on the disk, and again if it is evicted meanwhile.
func (r *Reader) search(ctx context.Context, c *contents, i int, f func(*piece) error) error {
	for {
		piece, err := r.pieces.await(ctx, r.fetch(c, i))
		if err != nil {
			return err
		}
		if err := f(piece); !r.isGone(piece, err) {
			return err
		}
	}
}

// isGone reports whether the error of a read says that an extent has left the disk: others needed
// the room just now, or somebody has removed the file. It is fetched again then.
func (r *Reader) isGone(p *piece, err error) bool {
	if !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	r.pieces.evict(func(_ pieceKey, it *item[*piece]) bool { return it.value == p })
	return true
}

// find returns the extent that has an offset of a log, once it is there. It is nil if the segment
// has nothing from the offset on.
func (r *Reader) find(log *storage.Log, offset int64) (*contents, int, *piece, error) {
	s, err := r.segmentOf(log, offset)
	if err != nil {
		return nil, 0, nil, err
	}
	c, err := r.contentsOf(s)
	if err != nil {
		return nil, 0, nil, err
	}
	for i := c.at(offset); i < len(c.extents); i++ {
		piece, err := r.pieces.take(r.fetch(c, i))
		if err != nil || piece.next > offset {
			return c, i, piece, err
		}
	}
	return c, 0, nil, nil
}

func (r *Reader) segmentOf(log *storage.Log, offset int64) (*Segment, error) {
	if s := r.o.Catalog.find(partitionOf(log), offset, log); s != nil {
		return s, nil
	}
	return nil, &MissingError{log.TopicPartition().String(), offset}
}

func (r *Reader) contentsOf(s *Segment) (*contents, error) { return r.contents.take(r.open(s)) }

// contentsNow waits for the contents of a segment.
func (r *Reader) contentsNow(ctx context.Context, s *Segment) (*contents, error) {
	return r.contents.await(ctx, r.open(s))
}

// open has the contents of a segment fetched.
func (r *Reader) open(s *Segment) *item[*contents] {
	return r.contents.get(s.ID, contentsSize, func(ctx context.Context) (*contents, error) {
		var c *contents
		x, err := readIndexes(ctx, r.o.Store, s)
		if err == nil {
			c, err = x.contents(s)
		}
		return c, r.failed(s, err)
	}, func() { r.o.Arrived(s.Key()) })
}

// fetch has an extent fetched.
func (r *Reader) fetch(c *contents, i int) *item[*piece] {
	return r.pieces.get(pieceKey{c.ID, i}, c.end(i)-c.extents[i].pos, func(ctx context.Context) (*piece, error) {
		began := time.Now()
		p, err := r.download(ctx, c, i)
		if err == nil {
			r.metrics.fetched(began)
		}
		return p, r.failed(c.Segment, err)
	}, func() { r.o.Arrived(c.Key()) })
}

// ahead is how many extents are fetched before somebody asks for them. With one, its fetch and the
// sending of the one before would have to take equally long.
const ahead = 2

// fetchAhead has the extents fetched that follow one.
func (r *Reader) fetchAhead(log *storage.Log, c *contents, i int) {
	for range ahead {
		if i++; i >= len(c.extents) {
			next := c.EndIn(log)
			if next >= log.LocalStart() {
				return
			}
			s, err := r.segmentOf(log, next)
			if err == nil {
				c, err = r.contentsOf(s)
			}
			if err != nil || len(c.extents) == 0 { // whatever it is, who reads on is told
				return
			}
			i = c.at(next)
		}
		r.fetch(c, i)
	}
}

func (r *Reader) failed(s *Segment, err error) error {
	if err == nil {
		return nil
	}
	r.o.Logger.Warn("records cannot be read from remote storage, trying again at the next fetch", "segment", s.String(), "error", err.Error())
	return r.metrics.failed("fetch", &StoreError{s.SegmentName, err})
}

// download copies an extent to the disk.
func (r *Reader) download(ctx context.Context, c *contents, i int) (_ *piece, err error) {
	var a *segment.Active
	defer func() {
		if err != nil && a != nil {
			r.discard(&piece{Segment: a.Segment})
		}
	}()
	next := c.BaseOffset
	err = r.readExtent(ctx, c, i, func(b []byte, headers []record.Header) error {
		if a == nil {
			// The names end in .tmp so that an Apache broker removes the files when it starts.
			files := segment.Files{FS: r.o.FS, Dir: r.o.Dir, Base: headers[0].BaseOffset, Mark: "." + c.ID.String() + ".tmp"}
			if a, err = r.create(files); err != nil {
				return err
			}
		}
		next = headers[len(headers)-1].NextOffset()
		_, err := a.Append(b, headers...)
		return err
	})
	if err != nil {
		return nil, err
	}
	if a == nil {
		return nil, fmt.Errorf("%s%s has nothing from byte %d to %d", c, LogSuffix, c.extents[i].pos, c.end(i))
	}
	sync, err := a.BeginSync()
	if err != nil {
		return nil, err
	}
	return &piece{a.Segment, pieceKey{c.ID, i}, next}, sync.Done(nil) // there is none: what a crash takes is fetched again
}

// create makes the file of an extent, and the cache's directory again if somebody has removed it.
func (r *Reader) create(files segment.Files) (*segment.Active, error) {
	a, err := segment.Create(files, r.o.Segments, indexInterval)
	if errors.Is(err, fs.ErrNotExist) && r.o.FS.MkdirAll(r.o.Dir, 0o755) == nil {
		return segment.Create(files, r.o.Segments, indexInterval)
	}
	return a, err
}

// indexInterval is how many bytes of records lie between two index entries of an extent. There are
// so few that none is written to a file.
const indexInterval = 64 << 10
