package storage

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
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
	for wait := sweepInterval; sleep.For(ctx, wait) == nil; {
		if last == nil {
			last = d.loadCheckpoint(scrubFile).offsets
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
		paced := func(f vfs.File) io.ReaderAt { return &pacedFile{f, ctx, ratelimit.Fixed(d.o.ScrubRate)} }
		if err := l.verifySegment(segments, i, integrity.Scrub, paced); err == nil {
			d.metrics.scrubbed.Add(float64(s.Size()))
		} else if ctx.Err() == nil && l.dir.usable() == nil {
			l.logger.Error("segment could not be read to verify its checksums", "segment", s.Path(segment.LogSuffix), "error", err.Error())
		}
	}
	_ = l.integrity.Save() // before the log counts as scrubbed; the directory says why it is offline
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
