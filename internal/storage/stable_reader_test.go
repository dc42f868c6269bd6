package storage

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestStableChecksumIsThatOfTheFirstRead(t *testing.T) {
	first := make([]byte, 5*stableBlock+100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(first)
	file, size := bytes.Clone(first), int64(len(first))
	r := newStableReader(bytes.NewReader(file), size)
	if _, err := r.ReadAt(make([]byte, 3*stableBlock), 0); err != nil {
		t.Fatal(err)
	}
	file[stableBlock+7]++
	for _, in := range [][2]int64{{0, size}, {1, size - 1}, {stableBlock, 2 * stableBlock}, {100, 200}, {2*stableBlock + 1, 4 * stableBlock}, {size, size}} {
		if got, err := r.checksum(in[0], in[1]); err != nil || got != crc32.Checksum(first[in[0]:in[1]], castagnoli) {
			t.Errorf("bytes %v: %08x, %v", in, got, err)
		}
	}
	if _, err := r.checksum(stableBlock, stableBlock+8); err == nil {
		t.Error("a part of a changed block has a checksum")
	}
}
