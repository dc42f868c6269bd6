package formats

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/schema"
	"ottla/internal/schema/budget"
)

// defaultMemoBytes is the size of each part of a [Cache] that was given none.
const defaultMemoBytes = 64 << 20

// sweepInterval is how long a result must go unused to be evicted although there is room, as that
// of a deleted schema does.
const sweepInterval = time.Hour

// A Cache keeps results and errors by the digest of their source, so an entry is never stale. The
// zero value is ready, and safe for concurrent use.
type Cache struct {
	parsed                         memo[schema.Schema]
	printed, normalized, converted memo[string]
}

// NewCache returns a cache of a size in bytes. It also keeps the last schema that exceeds that
// size.
func NewCache(bytes int64) *Cache {
	c := new(Cache)
	c.parsed.limit, c.printed.limit, c.normalized.limit, c.converted.limit = bytes/8*6, bytes/8, bytes/16, bytes/16
	return c
}

// Evictions counts the parsed schemas that were evicted. A caller that retains such schemas drops
// them when the count rises, so that the cache's size bounds them too.
func (c *Cache) Evictions() uint64 { return c.parsed.evictions.Load() }

// Parse is [Parse], for schemas that are used again and again. It reserves the [Cost] of a source
// that it lacks, and may fail with [budget.ErrBusy]. So do Print and Convert.
func (c *Cache) Parse(s schema.Source, lease *budget.Lease) (schema.Schema, error) {
	return c.parsed.get(s, lease, func() (schema.Schema, int64, error) {
		parsed, err := Parse(s)
		return parsed, Footprint(s), err
	})
}

// Print returns [schema.Schema.Text] of a source, or the error of [Parse]. It keeps only the text.
func (c *Cache) Print(s schema.Source, normalize bool, lease *budget.Lease) (string, error) {
	texts := &c.printed
	if normalize {
		texts = &c.normalized
	}
	return texts.get(s, lease, func() (string, int64, error) {
		parsed, err := Parse(s)
		if err != nil {
			return "", 0, err
		}
		text := parsed.Text(normalize)
		return text, int64(len(text)), nil
	})
}

// Convert returns the other form of a [schema.Serializer] or a [schema.Resolver]. It keeps only the
// text, so that readers evict no schema that validation uses.
func (c *Cache) Convert(s schema.Source, lease *budget.Lease) (string, error) {
	return c.converted.get(s, lease, func() (string, int64, error) {
		text, err := convert(s)
		return text, int64(len(text)), err
	})
}

// A memo computes a result once for each source, until it is evicted.
type memo[T any] struct {
	limit     int64 // of bytes; 0 for the default
	evictions atomic.Uint64

	mu      sync.Mutex
	entries map[sourceKey]*memoEntry[T]
	bytes   int64
	// oversized is the one entry that exceeds the limit, and is not counted. Without it a topic
	// with such a schema would have that parsed for each batch.
	oversized sourceKey
	swept     time.Time
}

type memoEntry[T any] struct {
	result func() (T, error)
	bytes  int64 // 0 while it is computed, and if it is oversized
	used   bool  // since the last sweep
}

// entryBytes is the memory of an entry without its result.
const entryBytes = 256

// get returns the result for a source. compute also returns the bytes that its result retains.
func (m *memo[T]) get(s schema.Source, lease *budget.Lease, compute func() (T, int64, error)) (T, error) {
	key := digest(s)
	if entry := m.use(key, nil); entry != nil {
		return entry.result()
	}
	if err := lease.Reserve(Cost(s)); err != nil {
		return *new(T), err
	}
	entry := new(memoEntry[T])
	entry.result = sync.OnceValues(func() (T, error) {
		result, bytes, err := compute()
		if err != nil {
			err = &keptError{err.Error(), errors.Is(err, schema.ErrTooLarge)}
			bytes = int64(len(err.Error()))
		}
		m.account(key, entry, entryBytes+bytes)
		return result, err
	})
	return m.use(key, entry).result()
}

// A keptError is an error of [Parse] without the syntax tree that it may refer to.
type keptError struct {
	text     string
	tooLarge bool
}

func (e *keptError) Error() string        { return e.text }
func (e *keptError) Is(target error) bool { return e.tooLarge && target == schema.ErrTooLarge }

// use returns the entry of a key. If there is none, it adds and returns otherwise, which may be
// nil.
func (m *memo[T]) use(key sourceKey, otherwise *memoEntry[T]) *memoEntry[T] {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[sourceKey]*memoEntry[T]{}
	}
	if otherwise != nil && time.Since(m.swept) >= sweepInterval {
		m.sweepLocked()
	}
	entry := cmp.Or(m.entries[key], otherwise)
	if entry != nil {
		m.entries[key], entry.used = entry, true
	}
	return entry
}

// account makes room for an entry that has been computed.
func (m *memo[T]) account(key sourceKey, entry *memoEntry[T], bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries[key] != entry {
		return
	}
	limit := cmp.Or(m.limit, defaultMemoBytes)
	if bytes > limit {
		if m.oversized != key {
			m.evictLocked(m.oversized)
		}
		m.oversized = key
		return
	}
	for other, counted := range m.entries { // in random order
		if m.bytes+bytes <= limit {
			break
		}
		if counted.bytes > 0 {
			m.evictLocked(other)
		}
	}
	entry.bytes, m.bytes = bytes, m.bytes+bytes
}

func (m *memo[T]) evictLocked(key sourceKey) {
	if entry := m.entries[key]; entry != nil {
		delete(m.entries, key)
		m.bytes -= entry.bytes
		m.evictions.Add(1)
	}
}

// sweepLocked evicts the results that were not used since the last sweep.
func (m *memo[T]) sweepLocked() {
	m.swept = time.Now()
	for key, entry := range m.entries {
		if !entry.used {
			m.evictLocked(key)
		}
		entry.used = false
	}
}

type sourceKey [sha256.Size]byte

// digest returns the key of a source. It copies no whole text, since it runs without a lease.
func digest(s schema.Source) sourceKey {
	h, buffer := sha256.New(), make([]byte, 512)
	add := func(texts ...string) {
		for _, text := range texts {
			h.Write(binary.AppendUvarint(buffer[:0], uint64(len(text))))
			for text != "" {
				n := copy(buffer, text)
				h.Write(buffer[:n])
				text = text[n:]
			}
		}
	}
	add(strconv.FormatBool(s.Stored), string(s.Type), s.Text)
	for _, i := range s.Imports {
		add(i.Name, i.Text)
	}
	return sourceKey(h.Sum(buffer[:0]))
}
