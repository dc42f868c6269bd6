package tiered

import (
	"context"
	"fmt"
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
// each in a cache as a small segment, from which many consumers may be served as from a log's own.
// It may be used by many goroutines.
type Reader struct {
	o        ReaderOptions
	limiter  *ratelimit.Limiter // of o.Rate
	metrics  *metrics
	stop     context.CancelFunc
	cache    *cache
	contents *shelf[uuid.UUID, *contents]
	pieces   *shelf[pieceKey, *piece]
	trail    trail
	// recoveries are of partitions whose logs were lost, see Tier.Recover.
	recoveries *shelf[recoveryKey, recovery]
	downloads  downloads
}

// ReaderOptions say where a Reader has the records from, and where it keeps them.
type ReaderOptions struct {
	Store    objstore.Store
	Catalog  *Catalog
	FS       vfs.FS
	Dirs     []*storage.Dir // the log directories, whose spare space the cache takes
	Memory   int64          // most bytes that the cache has in memory, where no disk has space
	Segments *segment.Cache // of the node
	Size     func() int64   // most bytes of the cache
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

// A piece is an extent that is in the cache.
type piece struct {
	*segment.Segment
	file *cacheFile
	key  pieceKey
	next int64 // the first offset behind it
}

// NewReader returns a Reader with an empty cache. It must be closed.
func NewReader(o ReaderOptions) *Reader {
	r := &Reader{o: o, limiter: ratelimit.New(o.Rate), metrics: newMetrics(), cache: newCache(o.FS, o.Dirs, o.Memory, o.Logger)}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	r.contents = newShelf[uuid.UUID](ctx, o.AtATime, func() int64 { return maxContents }, func(*contents) {})
	r.pieces = newShelf[pieceKey](ctx, o.AtATime, o.Size, (*piece).discard)
	r.pieces.hold = pieceHold
	r.recoveries = newShelf[recoveryKey](ctx, r.o.AtATime, func() int64 { return maxRecoveries }, func(recovery) {})
	return r
}

// pieceHold is how long an extent stays in a full cache without being read, unless it was read to
// its end. Readers of more partitions than the cache has space for take turns.
const pieceHold = 5 * time.Second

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
	r.cache.close()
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

// discard removes an extent from the cache. Responses that have it open continue.
func (p *piece) discard() {
	p.file.discard()
	p.Drop()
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
		c, i, it, err := r.find(log, from)
		if err != nil {
			return s, 0, err
		}
		if it == nil { // compaction has left nothing there
			if from = c.EndIn(log.Epochs()); from < log.LocalStart() {
				continue
			}
			s, err = log.Read(from, maxBytes, upTo, minOne)
			return s, upTo.Offset, err
		}
		piece := it.value
		end, bound := min(c.EndIn(log.Epochs()), upTo.Offset), int64(math.MaxInt64)
		if end < piece.next {
			bound = end
		}
		gone, err := r.use(piece, func() (err error) {
			s, err = storage.SliceOf(piece.Segment, from, bound, maxBytes, minOne)
			return err
		})
		if gone {
			s.Release()
			continue
		}
		if err == nil && s.FirstOffset >= end { // the log has others there
			s.Release()
			from = end
			continue
		}
		if s.EndsSegment() {
			_, _ = r.pieces.take(it) // it is loaded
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
		if at = s.EndIn(log.Epochs()); at >= upTo && c.open >= upTo { // those aborted later begin behind upTo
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
		if at = s.EndIn(log.Epochs()); s.MaxTimestamp < ts {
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

// search calls f with an extent once that is in the cache, and again if it is evicted meanwhile.
func (r *Reader) search(ctx context.Context, c *contents, i int, f func(*piece) error) error {
	for {
		piece, err := r.pieces.await(ctx, r.fetch(c, i))
		if err != nil {
			return err
		}
		if gone, err := r.use(piece, func() error { return f(piece) }); !gone {
			return err
		}
	}
}

// use calls read, which reads an extent, and returns its error. gone says that the read is to be
// repeated instead: the extent was evicted just now, or its file is lost. It is fetched again then.
func (r *Reader) use(p *piece, read func() error) (gone bool, err error) {
	if !p.file.isLost() {
		err = read()
	}
	lost := p.file.isLost()
	if lost {
		r.pieces.evict(func(_ pieceKey, it *item[*piece]) bool { return it.value == p })
	}
	if !lost && !p.file.isDiscarded() {
		return false, err
	}
	p.Drop() // the read may have opened the file again during its eviction
	return lost || err != nil, nil
}

// find returns the extent that has an offset of a log, once it is there. It is nil if the segment
// has nothing from the offset on.
func (r *Reader) find(log *storage.Log, offset int64) (*contents, int, *item[*piece], error) {
	s, err := r.segmentOf(log, offset)
	if err != nil {
		return nil, 0, nil, err
	}
	c, err := r.contentsOf(s)
	if err != nil {
		return nil, 0, nil, err
	}
	for i := c.at(offset); i < len(c.extents); i++ {
		if c.endsBefore(i, offset) {
			continue
		}
		it := r.fetch(c, i)
		if piece, err := it.peek(); err != nil || piece.next > offset {
			return c, i, it, err
		}
	}
	return c, 0, nil, nil
}

func (r *Reader) segmentOf(log *storage.Log, offset int64) (*Segment, error) {
	if s := r.o.Catalog.find(partitionOf(log), offset, log.Epochs()); s != nil {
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
		ctx, end := r.downloads.begin(ctx, s)
		defer end()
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
	return r.pieces.get(pieceKey{c.ID, i}, c.sizeOf(i), func(ctx context.Context) (*piece, error) {
		ctx, end := r.downloads.begin(ctx, c.Segment)
		defer end()
		began := time.Now()
		p, err := r.download(ctx, c, i)
		if err == nil {
			r.metrics.fetch.Observe(time.Since(began).Seconds())
		}
		return p, r.failed(c.Segment, err)
	}, func() { r.o.Arrived(c.Key()) })
}

// ahead is how many extents are fetched before somebody asks for them. With one, its fetch and the
// sending of the one before would have to take equally long.
const ahead = 2

// fetchAhead has the extents fetched that follow one. It leaves half of the cache to the extents
// that readers need now: in a small one it would evict those.
func (r *Reader) fetchAhead(log *storage.Log, c *contents, i int) {
	limit := min(r.o.Size(), r.cache.capacity()) / 2
	for range ahead {
		if i++; i >= len(c.extents) {
			next := c.EndIn(log.Epochs())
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
		if !r.pieces.mayPrefetch(pieceKey{c.ID, i}, c.sizeOf(i), limit) {
			return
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

// download copies an extent to the cache. If its place there fails, it starts again in another.
func (r *Reader) download(ctx context.Context, c *contents, i int) (*piece, error) {
	evict := func(match func(*cacheFile) bool) bool {
		return r.pieces.evictOldest(func(p *piece) bool { return match(p.file) })
	}
	for {
		file, err := r.cache.allocate(ctx, cacheName{c.ID, c.extents[i].first}, c.sizeOf(i), evict)
		if err != nil {
			return nil, err
		}
		p, err := r.downloadTo(ctx, file, c, i)
		if err == nil {
			c.ends.Store(i, p.next)
			return p, nil
		}
		again := file.isLost() && ctx.Err() == nil
		if file.discard(); !again {
			return nil, err
		}
	}
}

// downloadTo copies an extent to an empty file.
func (r *Reader) downloadTo(ctx context.Context, file *cacheFile, c *contents, i int) (_ *piece, err error) {
	var a *segment.Active
	defer func() {
		if err != nil && a != nil {
			a.Drop()
		}
	}()
	next := c.BaseOffset
	err = r.readExtent(ctx, c, i, func(ch *chunk) (err error) {
		if a == nil {
			files := segment.Files{FS: file, Base: ch.headers[0].BaseOffset}
			if a, err = segment.Create(files, r.o.Segments, max(minIndexInterval, file.size/maxIndexEntries)); err != nil {
				return err
			}
		}
		if _, err := a.Append(ch.bytes, ch.headers...); err != nil {
			return err
		}
		file.blocks.add(int64(len(ch.bytes)), ch.sum)
		next = ch.headers[len(ch.headers)-1].NextOffset()
		return nil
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
	return &piece{a.Segment, file, pieceKey{c.ID, i}, next}, sync.Done(nil) // there is none: what a crash takes is fetched again
}

// At least minIndexInterval bytes of records lie between two index entries of an extent. It has at
// most maxIndexEntries, so few that none is written to a file.
const minIndexInterval, maxIndexEntries = 64 << 10, 256
