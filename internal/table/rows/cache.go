package rows

const (
	// cacheFields bounds a cache to a few megabytes: what is compiled for a field takes
	// some hundred bytes.
	cacheFields = 20_000
	// entryFields is added for each entry, which may keep a parsed schema alive.
	entryFields = 100
)

// A cache holds what was compiled from types, bounded by the sum of their
// fields. A full cache starts over: few topics use many schemas at one time.
type cache[K comparable, V any] struct {
	entries map[K]V
	fields  int
	// The last hit saves hashing its key: successive records mostly have the same schema.
	hasLast   bool
	lastKey   K
	lastValue V
}

func (c *cache[K, V]) get(key K) (V, bool) {
	if !c.hasLast || key != c.lastKey {
		c.lastKey = key
		c.lastValue, c.hasLast = c.entries[key]
	}
	return c.lastValue, c.hasLast
}

func (c *cache[K, V]) put(key K, value V, fields int) {
	fields += entryFields
	if c.fields += fields; c.entries == nil || c.fields > cacheFields {
		c.entries, c.fields = map[K]V{}, fields
	}
	c.entries[key], c.hasLast = value, false
}
