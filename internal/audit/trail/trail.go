// Package trail logs, stores and replicates the entries of package audit, and the events of
// package timeline. Each of the two has a set of its own: its space, its file and its API.
//
// Each node keeps the entries that it knows in memory and in one file, and sends them to every
// other controller. So each controller has the trail of the whole cluster, and a new one gets it
// from the others. The entries are a set, which needs no leader and no common order. That is why
// they are not in a topic or in the metadata log: the trail takes no part in any commit, and
// nothing that lists, moves or copies topics has to know of it.
//
// The file and the controllers get an entry in the background, after its change. Their failures
// delay no request; the method Err reports them.
//
// Read [Trail.Record] and [Events.Record], then set.go, store.go and replicate.go.
package trail

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"ottla/internal/audit"
	"ottla/internal/auth"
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
	*set
	o Options

	stamps struct {
		sync.Mutex
		last     time.Time // of this node's newest entry
		refusals refusalLimit
	}
}

// FileName is the name of the trail's file, beside the metadata log. Apache Kafka and earlier
// releases ignore it.
const FileName = "ottla-audit"

// Each kind of entry has its own pool, so that no number of sign-ins evicts a change.
const (
	changes = iota
	signIns
	refusals
)

// signInDivisor says how much less space sign-ins have than changes. Refusals have the same.
const signInDivisor = 16

// New returns an empty trail, which has no file until it is opened.
func New(o Options) *Trail {
	return &Trail{o: o, set: newSet(setOptions{
		name: "the audit trail", fileName: FileName, maxFileBytes: 2 * o.MaxBytes, parse: parseEntry, logger: o.Logger,
	}, newStore(o.MaxBytes, o.MaxBytes/signInDivisor, o.MaxBytes/signInDivisor))}
}

func parseEntry(text []byte) (*item, error) {
	e := new(audit.Entry)
	err := json.Unmarshal(text, e)
	e.Time = e.Time.UTC()
	return itemOfEntry(e), err
}

func itemOfEntry(e *audit.Entry) *item {
	it := &item{value: e, time: e.Time, node: e.Node, pool: signIns, owner: e.Principal}
	if e.IsChange() {
		it.pool = changes
	} else if e.Action == audit.Refused {
		it.pool = refusals
	}
	return it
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
			t.add(itemOfEntry(&e).measured())
		}
	}
}

// stamp gives an entry its node and a time that no other has there. It returns false for a refusal
// beyond the rate limit.
func (t *Trail) stamp(e *audit.Entry) bool {
	t.stamps.Lock()
	defer t.stamps.Unlock()
	now := time.Now().UTC()
	if e.Action == audit.Refused && !t.stamps.refusals.admit(e, now) {
		return false
	}
	if behind := t.stamps.last.Sub(now); 0 <= behind && behind < time.Second { // more is a corrected clock
		now = t.stamps.last.Add(time.Nanosecond)
	}
	e.Time, e.Node, t.stamps.last = now, t.o.NodeID, now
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

// maxPageBytes bounds the result of Select.
const maxPageBytes = 1 << 20

// Select returns the newest entries that a filter selects and a reader may see, the newest first.
// It stops at about limit entries or 1 MiB, but never between two of the same time. more says that
// there are older ones, which a filter with the last one's time as Until selects.
func (t *Trail) Select(f audit.Filter, may audit.May, limit int) (entries []audit.Entry, more bool) {
	f = f.Sanitized()
	items := t.matching(func(it *item) bool { return f.Matches(it.value.(*audit.Entry)) })
	slices.SortFunc(items, byAge)
	var bytes int64
	for _, it := range slices.Backward(items) {
		e, ok := it.value.(*audit.Entry).ShownTo(may)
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
