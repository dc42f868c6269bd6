package record

import (
	"encoding/binary"
	"testing"
)

// The key of Redpanda's fence batch is its type and a little-endian producer id. With these ids it
// reads like an abort and a commit marker's. The oldest form has a value of one byte.
func TestFenceBatchIsNoMarker(t *testing.T) {
	for _, producer := range []int64{7, 1 << 16} {
		for _, valueBytes := range []int{1, 21} {
			b := NewBuilder(nil, BatchOptions{Flags: FlagControl, Producer: &ProducerState{ID: producer, BaseSequence: NoSequence}})
			b.Append(Record{Key: binary.LittleEndian.AppendUint64([]byte{10}, uint64(producer)), Value: make([]byte, valueBytes)})
			if m, ok, err := ParseEndTxnMarker(b.Bytes()); ok || err != nil {
				t.Errorf("producer %d, value of %d bytes: got %+v, %v, %v", producer, valueBytes, m, ok, err)
			}
		}
	}
}
