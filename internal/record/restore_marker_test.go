package record

import (
	"bytes"
	"slices"
	"testing"
)

func TestRestoreEndTxnBatch(t *testing.T) {
	for _, commit := range []bool{false, true} {
		marker := AppendEndTxnBatch(nil, 1234, 5, EndTxnMarker{Commit: commit, CoordinatorEpoch: 6}, 1_700_000_000_000)
		if _, ok := RestoreEndTxnBatch(marker); ok || len(marker) != EndTxnBatchSize {
			t.Fatalf("an intact marker of %d bytes was changed: %t", len(marker), ok)
		}
		for pos := posLength; pos < len(marker); pos++ {
			if posLeaderEpoch <= pos && pos < posMagic {
				continue
			}
			for _, flip := range []byte{0x01, 0x80, 0xff} {
				b := slices.Clone(marker)
				b[pos] ^= flip
				if at, ok := RestoreEndTxnBatch(b); !ok || at != pos || !bytes.Equal(b, marker) {
					t.Errorf("byte %d ^ %#x: restored %t, at byte %d", pos, flip, ok, at)
				}
			}
			b := slices.Clone(marker)
			b[pos] ^= 1
			b[posAttributes+(pos+7)%50] ^= 0x10
			corrupt := slices.Clone(b)
			if _, ok := RestoreEndTxnBatch(b); ok && !bytes.Equal(b, marker) || !ok && !bytes.Equal(b, corrupt) {
				t.Errorf("two corrupt bytes, one at %d, gave other bytes", pos)
			}
		}
	}
}
