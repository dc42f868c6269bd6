package queue

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/topicpartition"
	"ottla/internal/config"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol/records"
	"ottla/internal/queue/state"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// writeTime is how long the coordinator of a fixture takes.
const writeTime = 5 * time.Millisecond

// A fixture is a Set with one partition, and all that is around it.
type fixture struct {
	*testing.T
	*Set
	settings             Settings
	wakes, reads, writes atomic.Int64

	mu      sync.Mutex // guards the rest
	batches [][]byte
	end     int64
	remote  bool // the log has nothing at hand
	epoch   int32
	news    map[*func()]bool

	start   int64
	stored  map[int64]share.Batch // by offset
	fence   int32                 // the leader epoch of the last read
	refusal *kerr.Error           // what the coordinator answers
	applies bool                  // it stores what it refuses

	letters   []string
	letterErr error
	builtIn   []string // the letters in the built-in topic, which never fails
}

// inBubble runs a test whose group begins at the start of the log.
func inBubble(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) { withFixture(t, test) })
}

func withFixture(t *testing.T, test func(f *fixture)) {
	f := &fixture{T: t, start: -1, stored: map[int64]share.Batch{}, news: map[*func()]bool{}}
	f.Set = NewSet(Options{
		Log: f.lead, Ask: f.ask, DeadLetterTopic: f.deadLetterTopic, MaxSessions: 1000, Memory: 4 << 20, Logger: slog.New(slog.DiscardHandler),
		Barrier: func(context.Context) error { return nil },
	})
	defer f.Close()
	f.settings = SettingsOf(config.Default(), nil, 2, false)
	f.configure(func(s *Settings) { s.Reset = config.Earliest })
	test(f)
}

func (f *fixture) configure(change func(*Settings)) {
	change(&f.settings)
	s := f.settings
	f.Configure(func(string) Settings { return s })
}

// change changes the fixture, and tells those who follow the log.
func (f *fixture) change(do func()) {
	f.mu.Lock()
	do()
	all := slices.Collect(maps.Keys(f.news))
	f.mu.Unlock()
	for _, news := range all {
		(*news)()
	}
}

func (f *fixture) produce(codec record.Codec, jobs ...record.Record) {
	f.change(func() {
		b := record.NewBuilder(nil, record.BatchOptions{BaseOffset: f.end, Compression: record.Compression{Codec: codec}})
		for _, r := range jobs {
			b.Append(r)
		}
		f.batches, f.end = append(f.batches, b.Bytes()), f.end+int64(len(jobs))
	})
}

// produceN appends a batch of records of 100 bytes.
func (f *fixture) produceN(n int) {
	f.produce(record.None, slices.Repeat([]record.Record{{Value: make([]byte, 100)}}, n)...)
}

func (f *fixture) equal(what string, got, want any) {
	f.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		f.Errorf("%s: %v, want %v", what, got, want)
	}
}

func (f *fixture) ask(op share.Op, done func(share.Result)) {
	time.AfterFunc(writeTime, func() { done(f.coordinate(op)) })
}

func (f *fixture) coordinate(op share.Op) (r share.Result) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refusal != nil {
		r.Code = f.refusal.Code
	}
	switch {
	case f.refusal != nil && !f.applies:
	case op.State.LeaderEpoch < f.fence:
		r.Code = kerr.FencedLeaderEpoch.Code
	case op.Kind == share.Read:
		f.fence, r.State.StartOffset = op.State.LeaderEpoch, f.start
		for _, o := range slices.Sorted(maps.Keys(f.stored)) {
			r.State.Batches = append(r.State.Batches, f.stored[o])
		}
	default:
		f.store(op.State)
	}
	return r
}

func (f *fixture) store(s share.State) {
	f.writes.Add(1)
	f.start = max(f.start, s.StartOffset)
	for _, b := range s.Batches {
		for o := b.FirstOffset; o <= b.LastOffset; o++ {
			if old := f.stored[o]; b.DeliveryCount > old.DeliveryCount || b.DeliveryCount == old.DeliveryCount && b.DeliveryState >= old.DeliveryState {
				f.stored[o] = share.Batch{FirstOffset: o, LastOffset: o, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount}
			}
		}
	}
}

func (f *fixture) deadLetterTopic(_ context.Context, name string, _ int32) (DeadLetterTopic, error) {
	maxBytes, letters := 1000, &f.letters
	if records.IsDeadLetterTopic(name) {
		maxBytes, letters = 1<<20, &f.builtIn
	}
	return DeadLetterTopic{MaxBytes: maxBytes, Produce: func(_ context.Context, batch []byte) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if len(batch) > maxBytes {
			f.Errorf("a batch of dead letters has %d bytes", len(batch))
		}
		if f.letterErr != nil && letters == &f.letters {
			return f.letterErr
		}
		return record.Iterate(batch, func(r record.Record) error {
			own, origin := r.Headers[:len(r.Headers)-6], r.Headers[len(r.Headers)-6:]
			letter := fmt.Sprintf("%s:%d", origin[2].Value, len(r.Value))
			for _, h := range own {
				letter += fmt.Sprintf(",%s=%s", h.Key, h.Value)
			}
			*letters = append(*letters, letter)
			return nil
		})
	}}, nil
}

// A leadership is the fixture's Log.
type leadership struct {
	f     *fixture
	epoch int32
}

func (f *fixture) lead(topicpartition.ByID) (Log, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return leadership{f, f.epoch}, nil
}

func (leadership) Topic() string        { return "t" }
func (l leadership) LeaderEpoch() int32 { return l.epoch }

func (l leadership) Leads() error {
	if now, _ := l.f.lead(topicpartition.ByID{}); now != l {
		return kerr.NotLeaderForPartition
	}
	return nil
}

func (l leadership) Bounds(bool) (start, end int64) {
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	return 0, l.f.end
}

func (l leadership) Read(offset int64, maxBytes int, _ bool) (data []byte, _ []storage.AbortedTxn, _ error) {
	l.f.reads.Add(1)
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	for _, b := range l.f.batches {
		if h, _ := record.ParseHeader(b); h.NextOffset() > offset && !l.f.remote {
			if data == nil {
				maxBytes = max(maxBytes, len(b))
			}
			data = append(data, b[:min(len(b), maxBytes-len(data))]...)
		}
	}
	return data, nil, nil
}

func (l leadership) Size(offset int64, maxBytes int, _ bool) int {
	data, _, _ := l.Read(offset, maxBytes, false)
	return min(len(data), maxBytes)
}

func (l leadership) OffsetAt(context.Context, int64) (int64, error) {
	_, end := l.Bounds(false)
	return end, nil
}

func (l leadership) Subscribe(news func()) (stop func()) {
	l.f.change(func() { l.f.news[&news] = true })
	return func() { l.f.change(func() { delete(l.f.news, &news) }) }
}

// A client is a member with its connection.
type client struct {
	*Session
	f      *fixture
	hangUp func()
	woken  chan struct{}
}

func (f *fixture) join(id any) *client {
	conn, hangUp := context.WithCancel(f.Context())
	se, err := f.Session(conn, Member{"g", fmt.Sprint(id)}, InitialEpoch, []topicpartition.ByID{{}}, nil)
	if err != nil {
		f.Error(err)
	}
	return &client{se, f, hangUp, make(chan struct{}, 1)}
}

func (c *client) wake() {
	c.f.wakes.Add(1)
	select {
	case c.woken <- struct{}{}:
	default:
	}
}

// fetch waits for an hour at most for so many records.
func (c *client) fetch(records int64) Fetched { return c.fetchWith(records, 1, time.Hour) }

func (c *client) fetchWith(records int64, minBytes int, wait time.Duration) Fetched {
	f, over := c.Fetch(FetchOptions{
		MinBytes: minBytes, MaxBytes: 1 << 20, MaxRecords: records, Strict: true, Deadline: time.Now().Add(wait), Check: func(topicpartition.ByID) error { return nil },
	}, c.wake), time.After(wait)
	for {
		if all, done := f.Poll(time.Now()); done {
			return all[0]
		}
		select {
		case <-c.woken:
		case <-over:
		}
	}
}

// say acknowledges all that was fetched, and waits for the outcome.
func (c *client) say(kind int8, got Fetched) error {
	var acks []state.Acknowledgement
	for _, r := range got.Acquired {
		acks = append(acks, state.Acknowledgement{First: r.First, Last: r.Next - 1, Types: []int8{kind}})
	}
	receipt, err := c.Acknowledge(topicpartition.ByID{}, acks, c.wake)
	for ; receipt != nil; <-c.woken {
		if done, err := receipt.Done(); done {
			return err
		}
	}
	return err
}

// ranges prints what was fetched, as "0-9x1".
func ranges(got Fetched) string {
	if got.Err != nil {
		return name(got.Err)
	}
	var words []string
	for _, r := range got.Acquired {
		words = append(words, fmt.Sprintf("%d-%dx%d", r.First, r.Next-1, r.DeliveryCount))
	}
	return strings.Join(words, " ")
}

// name returns the name of the code that an error begins with.
func name(err error) string {
	code, _, _ := strings.Cut(fmt.Sprint(err), ":")
	return code
}

// pass lets time pass in the bubble.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}
