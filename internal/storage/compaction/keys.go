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
		if _, known := k.last[key]; !known && len(k.last) >= k.most {
			return ErrFull
		}
		k.last[key] = r.Offset
		return nil
	})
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
