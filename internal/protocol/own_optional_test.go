package protocol

import (
	"bytes"
	"slices"
	"testing"
)

// A message with an optional field is that of the earlier release, followed by the field.
func TestOptionalField(t *testing.T) {
	req := &ReportMirrorRequest{Mirror: "m"}
	released := req.AppendTo(nil)
	req.ReplicationFactors = []int16{3}
	extended := req.AppendTo(nil)
	if len(released) != 36 || !bytes.Equal(extended, slices.Concat(released, []byte{0, 0, 0, 1, 0, 3})) {
		t.Fatalf("without the field %x, and with it %x", released, extended)
	}
	header := RequestHeader{Key: ReportMirrorKey}
	for body, want := range map[string][]int16{string(released): nil, string(extended): {3}} {
		got, err := Decode(header, []byte(body))
		if err != nil || !slices.Equal(got.(*ReportMirrorRequest).ReplicationFactors, want) {
			t.Errorf("%x: %+v, %v", body, got, err)
		}
	}
	if _, err := Decode(header, slices.Concat(released, []byte{0x7f, 0, 0, 0, 0, 3})); err == nil {
		t.Error("an array that is longer than the request is accepted")
	}
}
