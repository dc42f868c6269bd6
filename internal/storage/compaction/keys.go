package compaction

import (
	"crypto/sha256"
	"errors"
	"hash"

	"ottla/internal/record"
)

// keyBytes is what an entry of Keys takes in memory, on average.
const keyBytes = 48

// Keys is the last offset of each key in a stretch of a log. It holds no key itself, but 128 bits
// of its SHA-256, so that no two keys are ever taken for one.
type Keys struct {
	last map[keyHash]int64
	most int
	next int64
	hash hash.Hash // of the key at hand
	// superseded has a bit for each offset from first on, which is set if Learn has met that record
	// and then a later one with its key. It takes at most a 24th of the memory.
	superseded []uint64
	first      int64
}

type keyHash [16]byte

// NewKeys returns Keys that take up to so many bytes.
func NewKeys(bytes int64) *Keys {
	return &Keys{last: map[keyHash]int64{}, most: int(max(bytes/keyBytes, 1)), hash: sha256.New()}
}

// ErrFull says that Keys has no room for another key.
var ErrFull = errors.New("the dedupe buffer is full")

// Learn notes the keys of a batch from an offset on. They are behind all that are known. It returns
// ErrFull if there is no room for all.
func (k *Keys) Learn(batch []byte, from int64) error {
	return k.scan(batch, func(r record.Summary, key keyHash) error {
		if !r.HasKey || r.Offset < from {
			return nil
		}
		switch last, known := k.last[key]; {
		case known:
			k.supersede(last)
		case len(k.last) >= k.most:
			return ErrFull
		case len(k.last) == 0:
			k.first = r.Offset
		}
		k.last[key] = r.Offset
		return nil
	})
}

func (k *Keys) supersede(offset int64) {
	i := uint64(offset - k.first)
	if i/64 > uint64(k.most/4) {
		return
	}
	for i/64 >= uint64(len(k.superseded)) {
		k.superseded = append(k.superseded, 0)
	}
	k.superseded[i/64] |= 1 << (i % 64)
}

// replacedAll reports whether each record of a batch is known to have a later one with its key.
// That is so for most batches of a busy log, which then need not be decompressed a second time.
func (k *Keys) replacedAll(h *record.Header) bool {
	for offset := h.BaseOffset; offset <= h.LastOffset(); offset++ {
		if i := uint64(offset - k.first); i/64 >= uint64(len(k.superseded)) || k.superseded[i/64]&(1<<(i%64)) == 0 {
			return false
		}
	}
	return true
}

// scan calls f with each record of a batch and the hash of its key.
func (k *Keys) scan(batch []byte, f func(record.Summary, keyHash) error) error {
	k.hash.Reset()
	var sum [sha256.Size]byte
	return record.Scan(batch, k.hash, func(r record.Summary) error {
		k.hash.Sum(sum[:0])
		k.hash.Reset()
		return f(r, keyHash(sum[:]))
	})
}

// Advance says that everything below offset next has been put.
func (k *Keys) Advance(next int64) { k.next = next }

// Next returns the offset up to which the keys are known.
func (k *Keys) Next() int64 { return k.next }

// replaced reports whether the record at offset has a later one with its key.
func (k *Keys) replaced(key keyHash, offset int64) bool {
	last, known := k.last[key]
	return known && last > offset
}
