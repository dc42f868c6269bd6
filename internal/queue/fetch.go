package queue

import (
	"container/list"
	"math/rand/v2"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/queue/state"
)

const (
	// maxFetchBytes bounds the records of one answer, which is made in memory.
	maxFetchBytes = 4 << 20
	// maxChunks is how many chunks of a partition one poll looks at. They may have nothing to
	// deliver, and then the fetch goes on with its next turn.
	maxChunks = 2 * maxFetchBytes / chunkBytes
)

// FetchOptions are the parameters of a ShareFetch.
type FetchOptions struct {
	MinBytes, MaxBytes    int
	MaxRecords, BatchSize int64
	Strict                bool // see [state.Acquisition]
	Deadline              time.Time
	// Check returns an error if the member may not read a partition.
	Check func(topicpartition.ByID) error
}

// A Fetch is a ShareFetch that looks for records. One goroutine at a time may use it.
type Fetch struct {
	o       FetchOptions // MaxBytes and MaxRecords are what is left of them
	session *Session
	wake    func()
	claims  []claim
	found   bool // it has acquired records
}

// Fetched is what a fetch has got from a partition: records, an error, or nothing.
type Fetched struct {
	topicpartition.ByID
	Records  []byte // record batches, not to be changed
	Acquired []state.Range
	Err      error
	New      bool // no fetch of the session has returned it before, or the last had an error
}

// A claim is a partition of a fetch.
type claim struct {
	Fetched
	fetch *Fetch
	entry *entry
	part  *partition    // nil once the fetch wants nothing more of it
	place *list.Element // in the line of part; guarded by part.mu
}

// Fetch begins a fetch from the partitions of the session, and ends the one before. The caller
// polls it at once, after each call of wake, and at its deadline, until it is done or cancelled.
func (se *Session) Fetch(o FetchOptions, wake func()) *Fetch {
	o.MaxBytes = min(o.MaxBytes, maxFetchBytes)
	o.MinBytes = min(o.MinBytes, o.MaxBytes)
	f := &Fetch{o: o, session: se, wake: wake}
	se.replaceFetch(f)
	se.set.mu.Lock()
	f.claims = make([]claim, 0, len(se.entries))
	for tp, e := range se.entries {
		f.claims = append(f.claims, claim{Fetched: Fetched{ByID: tp}, fetch: f, entry: e})
	}
	se.set.mu.Unlock()
	// The first partition may fill the answer, so each has to be the first sometimes.
	rand.Shuffle(len(f.claims), func(i, j int) { f.claims[i], f.claims[j] = f.claims[j], f.claims[i] })
	for i := range f.claims {
		c := &f.claims[i]
		if c.Err = o.Check(c.ByID); c.Err == nil {
			c.part, c.Err = se.use(c.ByID)
		}
	}
	return f
}

// Poll acquires records if there are enough, and reports whether the fetch is done. Then it returns
// all partitions of the session. An error ends the wait unless the last fetch had one there too.
func (f *Fetch) Poll(now time.Time) (all []Fetched, done bool) {
	ended := f.session.fetch.Load() != f || f.session.closed.Load()
	done = ended || !now.Before(f.o.Deadline) || len(f.claims) == 0
	enough, busy := !ended && (done || f.o.MinBytes <= 1 || f.hasMinBytes()), false
	for i := range f.claims {
		c := &f.claims[i]
		if c.part != nil && enough {
			busy = c.acquire(now) || busy
		}
		done = done || c.Err != nil && !c.entry.failing.Load()
	}
	if !done && !f.found && (f.o.MinBytes > 0 || busy) {
		return nil, false
	}
	f.Cancel()
	all = make([]Fetched, len(f.claims))
	for i := range f.claims {
		c := &f.claims[i]
		failed := c.entry.failing.Swap(c.Err != nil)
		c.New = !c.entry.fetched.Swap(true) || failed
		all[i] = c.Fetched
	}
	return all, true
}

// Cancel ends the wait. If it was this fetch's turn, another is woken.
func (f *Fetch) Cancel() {
	if f.session.fetch.CompareAndSwap(f, nil) {
		f.session.idle.Reset(restAfter)
	}
	for i := range f.claims {
		if c := &f.claims[i]; c.part != nil {
			c.part.lock()
			c.leaveLocked()
			c.part.unlock()
		}
	}
}

// hasMinBytes reports whether the logs have MinBytes from the first available records on.
func (f *Fetch) hasMinBytes() bool {
	missing := f.o.MinBytes
	for i := 0; i < len(f.claims) && missing > 0; i++ {
		c := &f.claims[i]
		if c.part == nil {
			continue
		}
		p := c.part
		p.lock()
		offset, ok := p.offeredLocked()
		committed := p.mu.settings.ReadCommitted
		c.Err = p.mu.dropped
		c.waitLocked()
		p.mu.Unlock() // unlock would have the patient fetches wake each other for ever
		if ok {
			missing -= p.log.Size(offset, missing, committed)
		}
	}
	return missing <= 0
}

func (c *claim) lineLocked() *list.List {
	if c.fetch.o.MinBytes > 1 {
		return &c.part.mu.patient
	}
	return &c.part.mu.eager
}

func (c *claim) waitLocked() {
	if c.place == nil {
		c.place = c.lineLocked().PushBack(c)
	}
}

func (c *claim) leaveLocked() {
	if c.place != nil {
		c.lineLocked().Remove(c.place)
		c.place = nil
	}
}

// acquire gets records, or else a place in the line. busy says that the partition could not tell
// yet whether it has any.
func (c *claim) acquire(now time.Time) (busy bool) {
	f, p := c.fetch, c.part
	a := state.Acquisition{
		Member: f.session.member.ID, Records: f.o.MaxRecords, Bytes: f.o.MaxBytes, MinOne: !f.found,
		Strict: f.o.Strict, BatchSize: f.o.BatchSize,
	}
	p.lock()
	send, err := p.acquireLocked(&a, f.session, now)
	busy = p.mu.state == nil || p.mu.reading || p.mu.unanchored && p.mustStoreLocked()
	switch {
	case len(send) > 0: // an error comes again with the next fetch
		f.found = true
	case err != nil:
		c.Err = err
	case !f.found && !f.session.closed.Load():
		c.waitLocked()
		p.unlock()
		return busy
	}
	c.leaveLocked()
	p.unlock()
	c.part = nil
	c.Records, c.Acquired = encode(send, a.Ranges), a.Ranges
	f.o.MaxRecords, f.o.MaxBytes = a.Records, a.Bytes
	return false
}

// acquireLocked returns the record batches of what it has acquired. It unlocks p.mu to read.
func (p *partition) acquireLocked(a *state.Acquisition, se *Session, now time.Time) (send []batch, err error) {
	c := p.mu.chunk
	for range maxChunks {
		if p.mu.state == nil {
			a.Ranges = nil // the locks are gone
			return nil, p.mu.dropped
		}
		offset, ok := p.mu.state.Next(a)
		if !ok || p.mu.unanchored || se.closed.Load() || !p.readableLocked(offset) {
			break
		}
		if !c.has(offset, p.mu.settings.ReadCommitted) {
			if p.mu.reading || a.Bytes <= 0 && !a.MinOne {
				break
			}
			if c, err = p.readLocked(offset); err != nil {
				return send, err
			}
			continue
		}
		a.Now = p.timeLocked(now)
		for _, i := range p.mu.state.Acquire(a, c.summaries) {
			if b := c.batches[i]; len(send) == 0 || send[len(send)-1].BaseOffset != b.BaseOffset {
				send = append(send, b)
			}
		}
		// The next batch is likely as large. Each further partition would read one in vain.
		if len(send) > 0 && a.Bytes < len(send[len(send)-1].data) {
			a.Bytes = 0
		}
		if first, ok := p.mu.state.First(); ok && first >= c.next() {
			c = nil
		}
		p.keepLocked(c)
	}
	return send, nil
}

// readLocked returns the chunk at an offset, or nil if the log has none now. It unlocks p.mu
// meanwhile. Other fetches wait for it, or they would all read the same.
func (p *partition) readLocked(offset int64) (*chunk, error) {
	settings, news := p.mu.settings.Settings, p.mu.news
	p.mu.reading = true
	p.mu.Unlock()
	c, err := readChunk(p.log, offset, p.key.Group, settings)
	p.lock()
	p.mu.reading = false
	if c == nil && err == nil && news == p.mu.news {
		p.mu.dry = offset
	}
	return c, err
}

// keepLocked keeps a chunk for the next fetch, if there is memory for it. c may be nil.
func (p *partition) keepLocked(c *chunk) {
	if c == p.mu.chunk {
		return
	}
	if p.set.cached.Add(c.size()-p.mu.chunk.size()) > p.set.o.Memory {
		p.set.cached.Add(-c.size())
		c = nil
	}
	p.mu.chunk = c
}
