package txn

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"
)

// blockBytes is the size above which a block is split. Each change copies one block.
const blockBytes = 1024

// A packedMap is a sorted map of short strings. An entry takes about three bytes beside its key and
// value, where Go's map takes sixty. The zero value is empty.
//
// The strings that it returns stay valid. Each keeps its block from being garbage collected.
type packedMap struct {
	// A block is one or more entries. An entry is a key and a value, each after its length as a
	// uvarint. Keys ascend within blocks and across them.
	blocks []string
}

func appendField(b []byte, field string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

func cutField(s string) (field, rest string) {
	n, width := binary.Uvarint([]byte(s[:min(len(s), binary.MaxVarintLen32)]))
	return s[width:][:n], s[width:][n:]
}

func cutEntry(s string) (key, value, rest string) {
	key, rest = cutField(s)
	value, rest = cutField(rest)
	return key, value, rest
}

// find returns the block of a key, and the byte range of its entry there. If the key is absent, the
// range is empty and lies where the entry belongs.
func (m *packedMap) find(key string) (block, from, to int) {
	if len(m.blocks) == 0 {
		return 0, 0, 0
	}
	block = sort.Search(len(m.blocks)-1, func(i int) bool {
		firstOfNext, _ := cutField(m.blocks[i+1])
		return firstOfNext > key
	})
	for b := m.blocks[block]; from < len(b); from = to {
		k, _, rest := cutEntry(b[from:])
		if k > key {
			break
		}
		if to = len(b) - len(rest); k == key {
			break
		}
	}
	return block, from, to
}

func (m *packedMap) get(key string) (value string, ok bool) {
	i, from, to := m.find(key)
	if from == to {
		return "", false
	}
	_, value, _ = cutEntry(m.blocks[i][from:to])
	return value, true
}

func (m *packedMap) set(key, value string) {
	i, from, to := m.find(key)
	if len(m.blocks) == 0 {
		m.blocks = []string{""}
	}
	entry := appendField(appendField(make([]byte, 0, 128), key), value)
	m.blocks[i] = m.blocks[i][:from] + string(entry) + m.blocks[i][to:]
	m.split(i)
}

// split halves a block that is too large, unless it has only one entry.
func (m *packedMap) split(i int) {
	b := m.blocks[i]
	if len(b) <= blockBytes {
		return
	}
	middle := 0
	for middle < len(b)/2 {
		_, _, rest := cutEntry(b[middle:])
		if rest == "" {
			break
		}
		middle = len(b) - len(rest)
	}
	if middle > 0 {
		m.blocks = slices.Replace(m.blocks, i, i+1, join(b[:middle]), join(b[middle:]))
	}
}

func (m *packedMap) delete(key string) {
	i, from, to := m.find(key)
	if from == to {
		return
	}
	before, after := m.blocks[i][:from], m.blocks[i][to:]
	switch left := len(before) + len(after); {
	case left == 0:
		m.blocks = slices.Delete(m.blocks, i, i+1)
	case i > 0 && len(m.blocks[i-1])+left <= blockBytes/2:
		m.blocks = slices.Replace(m.blocks, i-1, i+1, join(m.blocks[i-1], before, after))
	default:
		m.blocks[i] = join(before, after)
	}
}

// join concatenates into new memory. The operator + may return a part of the old block instead,
// which would keep all of that alive.
func join(parts ...string) string {
	b := make([]byte, 0, blockBytes)
	for _, part := range parts {
		b = append(b, part...)
	}
	return string(b)
}

// all yields the entries by key. The map must not change meanwhile.
func (m *packedMap) all() iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		for _, rest := range m.blocks {
			for rest != "" {
				var key, value string
				if key, value, rest = cutEntry(rest); !yield(key, value) {
					return
				}
			}
		}
	}
}
