package record

import (
	"bytes"
	"slices"
	"testing"
)

func TestUncompressed(t *testing.T) {
	value := func(offset int64) []byte { return bytes.Repeat([]byte{byte(offset)}, 70_000) } // above a window
	for _, codec := range []Codec{None, Gzip, Snappy, LZ4, Zstd} {
		b := NewBuilder(nil, BatchOptions{BaseOffset: 10, Compression: Compression{Codec: codec}})
		for offset := int64(10); offset < 14; offset++ {
			b.Append(Record{Timestamp: offset, Value: value(offset)})
		}
		batch := b.Bytes()
		for _, c := range []struct {
			from, next int64
			limit      int
			want       []int64
		}{
			{0, 14, 1 << 20, []int64{10, 11, 12, 13}},
			{11, 13, 150_000, []int64{11, 12}},
			{12, 12, 1000, nil},
			{14, 14, 1000, nil},
		} {
			part, next, err := Uncompressed(nil, batch, c.from, c.limit)
			if err != nil {
				t.Fatal(err)
			}
			var got []int64
			err = Iterate(part, func(r Record) error {
				if got = append(got, r.Offset); r.Timestamp != r.Offset || !bytes.Equal(r.Value, value(r.Offset)) {
					t.Errorf("%v: the record at offset %d has changed", codec, r.Offset)
				}
				return nil
			})
			if err != nil || next != c.next || !slices.Equal(got, c.want) {
				t.Errorf("%v, %+v: got %v, next %d, %v", codec, c, got, next, err)
			}
		}
		batch[posCount+3]++
		if _, _, err := Uncompressed(nil, batch, 0, 1<<20); err == nil {
			t.Errorf("%v: a missing record is no error", codec)
		}
	}
}
