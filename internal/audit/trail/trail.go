// Package trail logs, stores and replicates the entries of package audit.
//
// Each node keeps the entries that it knows in memory and in one file, and sends them to every
// other controller. So each controller has the trail of the whole cluster, and a new one gets it
// from the others. The entries are a set, which needs no leader and no common order. That is why
// they are not in a topic or in the metadata log: the trail takes no part in any commit, and
// nothing that lists, moves or copies topics has to know of it.
//
// The file and the controllers get an entry in the background, after its change. Their failures
// delay no request; [Trail.Err] reports them.
//
// Read [Trail.Record], then store.go and replicate.go.
package trail

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
)

// Options say whose trail it is.
type Options struct {
	NodeID int32
	// MaxBytes is the space for changes. Sign-ins and refusals each get a sixteenth in addition.
	MaxBytes int64
	// Authorize decides who may name another person; see [audit.ActorOf].
	Authorize auth.Authorizer
	// Lines gets a line for each entry that this node records, and Logger the trail's own failures.
	Lines, Logger *slog.Logger
}

// A Trail is a node's part of the audit trail. Many goroutines use it.
type Trail struct {
	o        Options
	fileTurn chan struct{} // of one slot, held while file is used
	file     file

	mu struct {
		sync.Mutex
		store    *store
		grown    chan struct{} // closed when the store gets an item
		last     time.Time     // of this node's newest entry
		refusals refusalLimit
		fileErr  error
		links    map[Controller]*link
	}
}

// New returns an empty trail, which has no file until [Trail.Open].
func New(o Options) *Trail {
	t := &Trail{o: o, fileTurn: make(chan struct{}, 1)}
	t.mu.store, t.mu.grown, t.mu.links = newStore(o.MaxBytes), make(chan struct{}), map[Controller]*link{}
	return t
}

// Record implements [audit.Recorder].
func (t *Trail) Record(ctx context.Context, entries ...audit.Entry) {
	actor := audit.ActorOf(ctx, t.o.Authorize)
	if actor == (audit.Actor{}) {
		actor.Principal = fmt.Sprint("Node:", t.o.NodeID)
	}
	for _, e := range entries {
		if e.IsChange() {
			e.Actor = actor
		}
		if e = e.Sanitized(); t.stamp(&e) {
			t.log(&e)
			t.add(&item{Entry: e, bytes: int64(len(appendLine(nil, &e)))})
		}
	}
}

// stamp gives an entry its node and a time that no other has there. It returns false for a refusal
// beyond the rate limit.
func (t *Trail) stamp(e *audit.Entry) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now().UTC()
	if e.Action == audit.Refused && !t.mu.refusals.admit(e, now) {
		return false
	}
	if behind := t.mu.last.Sub(now); 0 <= behind && behind < time.Second { // more is a corrected clock
		now = t.mu.last.Add(time.Nanosecond)
	}
	e.Time, e.Node, t.mu.last = now, t.o.NodeID, now
	return true
}

// refusalsPerMinute bounds the lines and the writes that unauthenticated clients can cause.
const refusalsPerMinute = 60

// A refusalLimit counts the refused sign-ins of the current minute.
type refusalLimit struct {
	began            time.Time
	admitted, missed int
}

// admit reports whether a refusal is recorded. If so, it adds how many were not since the last.
func (l *refusalLimit) admit(e *audit.Entry, now time.Time) bool {
	if now.Sub(l.began).Abs() >= time.Minute {
		l.began, l.admitted = now, 0
	}
	if l.admitted == refusalsPerMinute {
		l.missed++
		return false
	}
	if l.admitted++; l.missed > 0 {
		e.Add("unrecorded refusals", nil, audit.Value(l.missed))
		l.missed = 0
	}
	return true
}

func (t *Trail) log(e *audit.Entry) {
	attrs := []slog.Attr{
		slog.String("principal", e.Principal), slog.String("address", e.Address), slog.String("clientId", e.ClientID),
		slog.String("action", e.Action), slog.String("resourceType", string(e.Type)), slog.String("resource", e.Resource),
	}
	var before, after []slog.Attr
	for _, c := range e.Changes {
		if c.Old != nil {
			before = append(before, slog.String(c.Name, *c.Old))
		}
		if c.New != nil {
			after = append(after, slog.String(c.Name, *c.New))
		}
	}
	attrs = append(attrs, slog.GroupAttrs("old", before...), slog.GroupAttrs("new", after...)) // empty ones are left out
	if e.Via != "" {
		attrs = append(attrs, slog.String("via", e.Via))
	}
	if e.Omitted > 0 {
		attrs = append(attrs, slog.Int("omittedChanges", e.Omitted))
	}
	if e.Unconfirmed {
		attrs = append(attrs, slog.Bool("unconfirmed", true))
	}
	t.o.Lines.LogAttrs(context.Background(), slog.LevelInfo, "audit", attrs...)
}

// add adds items to the store. Those that are new get the seqs from first to last.
func (t *Trail) add(items ...*item) (first, last int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first = t.mu.store.lastSeq + 1
	for _, it := range items {
		t.mu.store.add(it)
	}
	if last = t.mu.store.lastSeq; last >= first {
		close(t.mu.grown)
		t.mu.grown = make(chan struct{})
	}
	return first, last
}

// after is [store.after]. grown is closed when there are more items.
func (t *Trail) after(seq, maxBytes int64) (items []*item, next int64, grown <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	items, next = t.mu.store.after(seq, maxBytes)
	return items, next, t.mu.grown
}

// maxPageBytes bounds the result of Select.
const maxPageBytes = 1 << 20

// Select returns the newest entries that a filter selects and a reader may see, the newest first.
// It stops at about limit entries or 1 MiB, but never between two of the same time. more says that
// there are older ones, which a filter with the last one's time as Until selects.
func (t *Trail) Select(f audit.Filter, may audit.May, limit int) (entries []audit.Entry, more bool) {
	f = f.Sanitized()
	t.mu.Lock()
	items := t.mu.store.matching(&f)
	t.mu.Unlock()
	slices.SortFunc(items, byAge)
	var bytes int64
	for _, it := range slices.Backward(items) {
		e, ok := it.ShownTo(may)
		if !ok {
			continue
		}
		if n := len(entries); n > 0 && (n >= limit || bytes >= maxPageBytes) && !e.Time.Equal(entries[n-1].Time) {
			return entries, true
		}
		entries, bytes = append(entries, e), bytes+it.bytes
	}
	return entries, false
}

// Open reads the trail's file in dir. If that fails, [Trail.Save] tries again.
func (t *Trail) Open(fsys vfs.FS, dir string) {
	t.file = file{fs: fsys, path: filepath.Join(dir, FileName)}
	t.noteFileErr(t.load())
}

// load adds the entries of the file.
func (t *Trail) load() error {
	items, corrupt, err := t.file.read()
	if err != nil {
		return err
	}
	if corrupt > 0 {
		t.o.Logger.Warn("skipped corrupt entries of the audit trail; a controller gets them again from the others", "file", t.file.path, "entries", corrupt)
	}
	if first, last := t.add(items...); first == 1 { // no other item is among them
		t.file.savedSeq = last
	}
	return nil
}

// saveRetry is the pause after a failure of the file.
const saveRetry = 5 * time.Second

// Save writes new entries to the file, until ctx ends.
func (t *Trail) Save(ctx context.Context) error {
	for {
		_, _, grown := t.after(math.MaxInt64, 0)
		if t.Flush() != nil {
			if err := sleep.For(ctx, saveRetry); err != nil {
				return err
			}
			continue
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Flush writes the entries that the file lacks, and syncs it. It does nothing while another call is
// in progress, whose disk may hang. [Trail.Err] has the same error.
func (t *Trail) Flush() error {
	select {
	case t.fileTurn <- struct{}{}:
		defer func() { <-t.fileTurn }()
	default:
		return nil
	}
	err := t.write()
	t.noteFileErr(err)
	return err
}

// write appends to the file. Once that would exceed twice MaxBytes, it replaces the file,
// which drops the evicted entries.
func (t *Trail) write() (err error) {
	f := &t.file
	if !f.isRead {
		if err := t.load(); err != nil {
			return err
		}
	}
	items, next, _ := t.after(f.savedSeq, math.MaxInt64)
	if len(items) == 0 {
		return nil
	}
	if lines := encode(items); f.size+int64(len(lines)) <= 2*t.o.MaxBytes && f.canAppend() {
		err = f.append(lines)
	} else {
		items, next, _ = t.after(0, math.MaxInt64)
		err = f.replace(encode(items))
	}
	if err == nil {
		f.savedSeq = next
	}
	return err
}

func (t *Trail) noteFileErr(err error) {
	t.mu.Lock()
	wasFailing := t.mu.fileErr != nil
	t.mu.fileErr = err
	t.mu.Unlock()
	if err != nil && !wasFailing {
		t.o.Logger.Warn("the audit trail cannot be saved; changes continue, and are still logged", "error", err)
	}
}

// Err returns why new entries are not saved in the file, and why they reach no other controller.
// Each is nil if they do.
func (t *Trail) Err() (saving, sending error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.fileErr, t.sendingErrLocked()
}
