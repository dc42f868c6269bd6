package trail

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ottla/internal/audit"
	"ottla/internal/audit/timeline"
	"ottla/internal/base/sleep"
)

// EventsFileName is the name of the file of events, beside the trail's. Apache Kafka and earlier
// releases ignore it.
const EventsFileName = "ottla-events"

// EventsOptions say whose events they are.
type EventsOptions struct {
	NodeID    int32
	MaxBytes  int64 // of all events
	Retention time.Duration
	// Changes are listed among the events.
	Changes *Trail
	// Lines gets a line for each event that this node records, and Logger the store's own failures.
	Lines, Logger *slog.Logger
}

// Events are a node's part of the cluster's events. Many goroutines use them.
type Events struct {
	*set
	o       EventsOptions
	limiter limiter
	wake    chan struct{} // of one slot: the limiter holds an event
	naming  sync.Mutex    // held from the choice of an event's id until the store has it
}

// Clients cause the events of groups. So those have their own pool, in which each group has one of
// groupShares shares; the cost of an eviction grows with their number. In the other pool each kind
// has a share, so that no number of ISR changes evicts the start of a node.
const (
	ofCluster = iota
	ofGroups

	groupShares = 64
)

// NewEvents returns an empty set of events, which has no file until it is opened.
func NewEvents(o EventsOptions) *Events {
	return &Events{o: o, wake: make(chan struct{}, 1), set: newSet(setOptions{
		name: "the history of events", fileName: EventsFileName, maxFileBytes: 2 * o.MaxBytes, parse: parseEvent, logger: o.Logger,
	}, newStore(o.MaxBytes/2, o.MaxBytes/2))}
}

// A packedEvent is kept as its JSON, which is smaller than the struct and is rarely read. The other
// fields are those that are needed without decoding it.
type packedEvent struct {
	text    []byte
	kind    timeline.Kind
	problem string
}

func (p *packedEvent) MarshalJSON() ([]byte, error) { return p.text, nil }

func (p *packedEvent) unpack() (e timeline.Event) {
	_ = json.Unmarshal(p.text, &e) // parseEvent has decoded it before
	return e
}

func parseEvent(text []byte) (*item, error) {
	var e timeline.Event
	err := json.Unmarshal(text, &e)
	it := &item{value: &packedEvent{bytes.Clone(text), e.Kind, e.Problem}, time: e.Time.UTC(), node: e.RecordedBy, pool: ofCluster, owner: string(e.Kind)}
	if e.Problem != "" {
		it.owner = "problem" // so that an end is not evicted before its beginning
	}
	if e.Group != "" {
		it.pool, it.owner = ofGroups, strconv.Itoa(int(crc32.ChecksumIEEE([]byte(e.Group))%groupShares))
	}
	return it, err
}

// Record implements [timeline.Recorder].
func (v *Events) Record(e timeline.Event) {
	now := time.Now()
	if e.Time.IsZero() || !isPlausible(e.Time) {
		e.Time = now
	}
	if !isPlausible(e.Began) {
		e.Began = time.Time{}
	}
	if e.DurationMs == 0 && !e.Began.IsZero() {
		e.DurationMs = max(0, e.Time.Sub(e.Began).Milliseconds())
	}
	e.Group = audit.Sanitize(e.Group) // it is a key of the limiter
	if v.limiter.admit(e, now) {
		v.keep(e)
		return
	}
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

const releasePause = 250 * time.Millisecond

// Run keeps the events that were held back when they are due, until ctx ends.
func (v *Events) Run(ctx context.Context) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		due, wait := v.limiter.release(time.Now(), false)
		v.keep(due...)
		timer.Reset(wait)
		// A storm of events must not become one of passes over all that are held.
		if err := sleep.For(ctx, min(wait, releasePause)); err != nil {
			return err
		}
		select {
		case <-v.wake:
		case <-timer.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Release keeps all events that are held back, due or not. A node calls it before it stops.
func (v *Events) Release() {
	held, _ := v.limiter.release(time.Now(), true)
	v.keep(held...)
}

// keep logs and stores events.
func (v *Events) keep(events ...timeline.Event) {
	for _, e := range events {
		e = e.Sanitized()
		e.Time, e.Began, e.RecordedBy = e.Time.UTC(), e.Began.UTC(), v.o.NodeID
		v.log(&e)
		v.store(e)
	}
}

// store gives an event a time that no other of this node has, and adds it.
func (v *Events) store(e timeline.Event) {
	v.naming.Lock()
	defer v.naming.Unlock()
	v.mu.Lock()
	for v.mu.store.ids[id{e.Time.UnixNano(), e.RecordedBy}] {
		e.Time = e.Time.Add(time.Nanosecond)
	}
	v.mu.Unlock()
	text, err := json.Marshal(e)
	if err != nil { // only a time that is not plausible could cause it
		panic(fmt.Sprintf("trail: encode an event: %v", err))
	}
	it, _ := parseEvent(text) // it was just encoded
	v.add(it.measured())
	v.expire()
}

func (v *Events) expire() {
	before := time.Now().Add(-v.o.Retention)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.store.expire(before)
}

func (v *Events) log(e *timeline.Event) {
	attrs := []slog.Attr{slog.String("kind", string(e.Kind)), slog.String("summary", e.Summary), slog.Time("at", e.Time)}
	for _, a := range [][2]string{{"cause", e.Cause}, {"group", e.Group}, {"member", e.Member.ID}, {"facts", e.Facts()}, {"details", e.Details}} {
		if a[1] != "" {
			attrs = append(attrs, slog.String(a[0], a[1]))
		}
	}
	level := slog.LevelWarn
	if e.Severity == timeline.Info {
		level = slog.LevelInfo
	}
	v.o.Lines.LogAttrs(context.Background(), level, "event", attrs...)
}

// Select returns the newest events and changes that a filter selects and a reader may see. It stops
// at about limit events or 1 MiB.
func (v *Events) Select(f timeline.Filter, reader timeline.Reader, limit int) timeline.Page {
	f = f.Sanitized()
	items := slices.DeleteFunc(v.sorted(), cannotMatch(&f))
	if f.Wants(timeline.Change) {
		rough := audit.Filter{Topic: f.Topic, Resource: f.Group, Since: f.Since, Until: f.Until}
		items = append(items, v.o.Changes.matching(func(it *item) bool { return rough.Matches(it.value.(*audit.Entry)) })...)
		slices.SortFunc(items, byAge)
	}
	page, size := timeline.Page{Events: []timeline.Event{}}, int64(0)
	for _, it := range slices.Backward(items) {
		e, ok := eventOf(it).ShownTo(reader)
		if !ok || !f.Matches(&e) {
			continue
		}
		if size >= maxPageBytes {
			limit = 0
		}
		if size += it.bytes; !page.Add(e, limit) {
			break
		}
	}
	return page
}

func eventOf(it *item) timeline.Event {
	if entry, ok := it.value.(*audit.Entry); ok {
		return timeline.OfChange(*entry)
	}
	return it.value.(*packedEvent).unpack()
}

// cannotMatch returns a test that rules out most events that a filter does not select, without
// decoding them.
func cannotMatch(f *timeline.Filter) func(*item) bool {
	var parts [][]byte // of the JSON of each event that matches
	for key, pattern := range map[string]string{`"name":`: f.Topic, `"group":`: f.Group} {
		if pattern != "" {
			quoted, _ := json.Marshal(strings.TrimSuffix(pattern, "*")) // a string cannot fail
			parts = append(parts, append([]byte(key), quoted[:len(quoted)-1]...))
		}
	}
	if f.Node != nil {
		parts = append(parts, []byte(`"nodes":`))
	}
	return func(it *item) bool {
		p := it.value.(*packedEvent)
		return !f.Covers(it.time) || !f.Wants(p.kind) || slices.ContainsFunc(parts, func(part []byte) bool { return !bytes.Contains(p.text, part) })
	}
}

// sameCause is how far apart two nodes may date the same beginning or end of a problem.
const sameCause = 30 * time.Second

// sorted returns the events, the oldest first. It leaves out the beginning or end of a problem that
// repeats the last one. Each node records that no controller is active, and a new active controller
// may not have got its predecessor's last event in time.
func (v *Events) sorted() []*item {
	v.expire()
	items := v.matching(func(*item) bool { return true })
	slices.SortFunc(items, byAge)
	last, kept := map[string]*item{}, items[:0]
	for _, it := range items {
		if p := it.value.(*packedEvent); p.problem != "" {
			if before := last[p.problem]; before != nil && before.value.(*packedEvent).kind == p.kind && it.time.Sub(before.time) < sameCause {
				continue
			}
			last[p.problem] = it
		}
		kept = append(kept, it)
	}
	return kept
}

// Retention returns how long events are kept.
func (v *Events) Retention() time.Duration { return v.o.Retention }

// A LastOfProblem is the newest event of a problem. The zero value says that there is none.
type LastOfProblem struct {
	Time       time.Time
	RecordedBy int32
	IsOpen     bool // the event is a beginning
	packed     *packedEvent
}

// Event decodes the event. There must be one.
func (l LastOfProblem) Event() timeline.Event { return l.packed.unpack() }

// LastOfProblems returns the newest event of each problem, by the field Problem.
func (v *Events) LastOfProblems() map[string]LastOfProblem {
	v.expire()
	last := map[string]LastOfProblem{}
	for _, it := range v.matching(func(it *item) bool { return it.value.(*packedEvent).problem != "" }) {
		if p := it.value.(*packedEvent); !it.time.Before(last[p.problem].Time) {
			last[p.problem] = LastOfProblem{it.time, it.node, p.kind == timeline.ProblemBegan, p}
		}
	}
	return last
}

// LastOwn returns which of some kinds this node has recorded last, or "".
func (v *Events) LastOwn(kinds ...timeline.Kind) timeline.Kind {
	items := v.matching(func(it *item) bool {
		return it.node == v.o.NodeID && slices.Contains(kinds, it.value.(*packedEvent).kind)
	})
	if len(items) == 0 {
		return ""
	}
	return slices.MaxFunc(items, byAge).value.(*packedEvent).kind
}
