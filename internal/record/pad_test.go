package record

import (
	"bytes"
	"testing"
)

// A padding is never a whole batch, and is the same in whichever steps it is written.
func TestPad(t *testing.T) {
	for _, size := range []int{1, 12, HeaderSize - 1, HeaderSize, HeaderSize + 1, 1000} {
		whole := bytes.Repeat([]byte{0xff}, size)
		Pad(whole, 0, size)
		if h, err := ParseHeader(whole); size >= HeaderSize && (err != nil || h.Size() <= size) {
			t.Errorf("a padding of %d bytes begins a batch of %d, error %v", size, h.Size(), err)
		}
		inSteps := bytes.Repeat([]byte{0xff}, size)
		for at := 0; at < size; at += 7 {
			Pad(inSteps[at:min(at+7, size)], at, size)
		}
		if !bytes.Equal(inSteps, whole) {
			t.Errorf("a padding of %d bytes is %x in steps, and %x at once", size, inSteps, whole)
		}
	}
}
