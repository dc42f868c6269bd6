package admin

import (
	"slices"
	"testing"
)

// TestCancellationDoesNotPromiseTheTargetsOrder: a move from 1,2 to 2,1,3 is cancelled.
func TestCancellationDoesNotPromiseTheTargetsOrder(t *testing.T) {
	var plan Preview
	explainMoves(&plan, []move{{Reassignment{Topic: "t", From: []int32{2, 1, 3}}, &RunningReassignment{Adding: []int32{3}}}}, ReassignOptions{})
	if want := []string{"cancels the reassignment of t:0; the replicas stay on brokers 1, 2"}; !slices.Equal(plan.Effects, want) {
		t.Errorf("the effects are %q, want %q", plan.Effects, want)
	}
}
