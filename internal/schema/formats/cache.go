package formats

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"sync"
	"time"

	"ottla/internal/schema"
)

// maxCachedBytes is the size of all sources for which a [Cache] keeps one kind of result. A printed
// text is about as large as its source, and a parsed schema ten times as large or more.
const maxCachedBytes = 2 * schema.MaxSourceBytes

// sweepInterval is how long a result must go unused to be evicted although there is room, as that
// of a deleted schema does.
const sweepInterval = time.Hour

// A Cache keeps results and errors by the digest of their source, so an entry is never stale. The
// zero value is ready, and safe for concurrent use.
type Cache struct {
	parsed              memo[schema.Schema]
	printed, normalized memo[string]
}

// Parse is [Parse], for schemas that are used again and again.
func (c *Cache) Parse(s schema.Source) (schema.Schema, error) {
	return c.parsed.get(s, func() (schema.Schema, error) { return Parse(s) })
}

// Print returns [schema.Schema.Text] of a source, or the error of [Parse]. It keeps only the text.
func (c *Cache) Print(s schema.Source, normalize bool) (string, error) {
	texts := &c.printed
	if normalize {
		texts = &c.normalized
	}
	return texts.get(s, func() (string, error) {
		parsed, err := Parse(s)
		if err != nil {
			return "", err
		}
		return parsed.Text(normalize), nil
	})
}

// A memo computes a result once for each source, until it is evicted.
type memo[T any] struct {
	mu      sync.Mutex
	entries map[[sha256.Size]byte]*memoEntry[T]
	bytes   int
	swept   time.Time
}

type memoEntry[T any] struct {
	result func() (T, error)
	bytes  int
	used   bool // since the last sweep
}

func (m *memo[T]) get(s schema.Source, compute func() (T, error)) (T, error) {
	key, bytes := digest(s)
	m.mu.Lock()
	entry, ok := m.entries[key]
	if !ok {
		entry = &memoEntry[T]{result: sync.OnceValues(compute), bytes: bytes}
		m.addLocked(key, entry)
	}
	entry.used = true
	m.mu.Unlock()
	return entry.result()
}

func (m *memo[T]) addLocked(key [sha256.Size]byte, entry *memoEntry[T]) {
	if time.Since(m.swept) >= sweepInterval {
		m.sweepLocked()
	}
	for other, evicted := range m.entries { // in random order
		if m.bytes+entry.bytes <= maxCachedBytes {
			break
		}
		delete(m.entries, other)
		m.bytes -= evicted.bytes
	}
	if m.entries == nil {
		m.entries = map[[sha256.Size]byte]*memoEntry[T]{}
	}
	m.entries[key] = entry
	m.bytes += entry.bytes
}

// sweepLocked evicts the results that were not used since the last sweep.
func (m *memo[T]) sweepLocked() {
	m.swept = time.Now()
	for key, entry := range m.entries {
		if !entry.used {
			delete(m.entries, key)
			m.bytes -= entry.bytes
		}
		entry.used = false
	}
}

// digest returns the key of a source, and the bytes that it counts for.
func digest(s schema.Source) (key [sha256.Size]byte, bytes int) {
	const overhead = 256 // of an entry, in bytes of text
	add := func(b []byte, text string) []byte {
		return append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	b := add(add(strconv.AppendBool(nil, s.Stored), string(s.Type)), s.Text)
	for _, i := range s.Imports {
		b = add(add(b, i.Name), i.Text)
	}
	return sha256.Sum256(b), len(b) + overhead
}
