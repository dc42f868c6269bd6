package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

const (
	// defaultScrubInterval is in which time each segment is read once, if the rate allows.
	defaultScrubInterval = 48 * time.Hour
	// defaultScrubRate is some 7 % of what a hard disk reads.
	defaultScrubRate = 10 << 20
)

// scrub reads the sealed segments from end to end, slowly, once in each interval, and checks their
// batches. So rot is found before somebody needs what it took. The logs whose turn was longest ago
// come first, also after a restart.
func (d *Dir) scrub(ctx context.Context) {
	var last map[topicpartition.ByName]int64 // when each log was checked to its end, s since 1970
	noted := time.Now()
	for wait := sweepInterval; ; {
		if sleep.For(ctx, wait) != nil {
			return
		}
		if last == nil {
			last = d.readCheckpoint(scrubFile)
		}
		logs := slices.Clone(d.Logs())
		slices.SortFunc(logs, func(a, b *Log) int { return cmp.Compare(last[a.tp], last[b.tp]) })
		next := time.Now().Add(d.o.ScrubInterval)
		for _, l := range logs {
			if due := time.Unix(last[l.tp], 0).Add(d.o.ScrubInterval); due.After(time.Now()) {
				next = due
				break
			}
			if !d.scrubLog(ctx, l) {
				return
			}
			if last[l.tp] = time.Now().Unix(); time.Since(noted) > sweepInterval {
				noted = time.Now()
				d.noteScrubbed(last)
			}
		}
		d.noteScrubbed(last)
		wait = max(sweepInterval, time.Until(next))
	}
}

// scrubLog checks the sealed segments of a log. It reports false if the directory is to be left
// alone from now on.
func (d *Dir) scrubLog(ctx context.Context, l *Log) bool {
	segments := *l.segments.Load()
	for i, s := range segments {
		if d.health.err() != nil || ctx.Err() != nil {
			return false
		}
		if s.Active() != nil {
			continue
		}
		if err := l.scrub(ctx, segments, i, d.o.ScrubRate); err == nil {
			d.metrics.scrubbed.Add(float64(s.Size()))
		} else if ctx.Err() == nil && l.usable() == nil {
			l.logger.Error("segment could not be read to verify its checksums", "segment", s.Path(segment.LogSuffix), "error", err.Error())
			l.noteUnreadable(s, err)
		}
	}
	return true
}

// noteScrubbed writes down when the logs were last checked, for the next start. It leaves out those
// that are gone.
func (d *Dir) noteScrubbed(last map[topicpartition.ByName]int64) {
	maps.DeleteFunc(last, func(tp topicpartition.ByName, _ int64) bool { return d.Log(tp) == nil })
	if err := writeOffsets(d.o.FS, filepath.Join(d.o.Path, scrubFile), last); err != nil {
		d.o.Logger.Warn("writing the scrub checkpoint", "path", d.o.Path, "error", err.Error())
	}
}

// scrub checks every batch of segment i, reading so many bytes a second at most.
func (l *Log) scrub(ctx context.Context, segments []*segment.Segment, i int, rate int64) error {
	p, err := segments[i].Pin()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // deleted meanwhile
	}
	if err != nil {
		return err
	}
	defer p.Release()
	err = l.check(p, &pacedFile{p.File(), ctx, ratelimit.Fixed(rate)}, segments, i, 0, segments[i].Size())
	return errors.Join(err, p.File().Forget())
}

// checkAround checks the batches where a reader of whole segments has met corruption. So the log
// reports it, and its repair does not wait for the next scrub.
func (l *Log) checkAround(corrupt *CorruptError) error {
	segments := *l.segments.Load()
	base, _, ok := segment.ParseName(filepath.Base(corrupt.Path))
	i := segmentAt(segments, base)
	if !ok || i < 0 || segments[i].Base != base {
		return nil // deleted meanwhile
	}
	p, err := segments[i].Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	return l.check(p, p.File(), segments, i, corrupt.Pos, corrupt.Pos+1)
}

// check checks the batches of segment i around bytes [from, to), and has readers pass over what is
// rotten. f reads the segment's file.
func (l *Log) check(p *segment.Pin, f io.ReaderAt, segments []*segment.Segment, i int, from, to int64) error {
	found, err := segments[i].Check(p, f, from, to, l.nextOffset(segments, i))
	l.damaged("check", segments[i], found)
	return err
}

// A pacedFile reads no faster than its limiter allows, and not at all once ctx has ended.
type pacedFile struct {
	vfs.File
	ctx     context.Context
	limiter *ratelimit.Limiter
}

func (f *pacedFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	if n == 0 {
		return n, err
	}
	f.limiter.Add(n, time.Now()) // each read waits for its own bytes, as the next file has a new limiter
	if ended := f.limiter.Wait(f.ctx, 0); ended != nil {
		return 0, fmt.Errorf("read %s: %w", f.Name(), ended)
	}
	return n, err
}
