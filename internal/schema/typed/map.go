package typed

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
)

// keySeed is random, so that no payload can make its keys collide. No result depends on it.
var keySeed = maphash.MakeSeed()

// MapValue returns a Map of keys, which are not nested, and values in turn. It
// reuses items. A repeated key keeps its first position and its last value:
// all three formats can repeat a key, and query engines refuse such a map.
func MapValue(items []Value, a *Arena) Value {
	if len(items) <= 2 {
		return ItemsValue(items)
	}
	// This is a hash table with linear probing. A slot has the index of a value, or 0.
	mask := uint64(1)<<bits.Len(uint(len(items))) - 1
	slots := a.Bytes(4 * int(mask+1))
	kept := items[:0]
	for i := 0; i < len(items); i += 2 {
		key, value := items[i], items[i+1]
		for h := maphash.Bytes(keySeed, key.Bytes) ^ maphash.Comparable(keySeed, key.Int); ; h++ {
			slot := slots[4*(h&mask):]
			at := binary.LittleEndian.Uint32(slot)
			if at == 0 {
				kept = append(kept, key, value)
				binary.LittleEndian.PutUint32(slot, uint32(len(kept)-1))
				break
			}
			if other := &kept[at-1]; other.Int == key.Int && bytes.Equal(other.Bytes, key.Bytes) {
				kept[at] = value
				break
			}
		}
	}
	return ItemsValue(kept)
}
