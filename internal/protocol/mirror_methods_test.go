package protocol

import "testing"

func TestCommittedEnd(t *testing.T) {
	for durable, want := range map[int64]int64{9: 9, -1: 9, 7: 7, 0: -1} {
		row := MirrorPartition{Start: 5, End: 9, Durable: durable}
		if got := row.CommittedEnd(); got != want {
			t.Errorf("offsets 5 to 9, durable up to %d: the end is %d, want %d", durable, got, want)
		}
	}
}
