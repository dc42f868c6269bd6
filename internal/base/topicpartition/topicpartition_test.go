package topicpartition

import (
	"fmt"
	"slices"
	"testing"
)

// TestByName checks the notation, and that partitions sort as numbers and not as text.
func TestByName(t *testing.T) {
	keys := []ByName{{"b", 0}, {"a", 10}, {"a-1", 0}, {"a", 9}}
	slices.SortFunc(keys, ByName.Compare)
	if got, want := fmt.Sprint(keys), "[a-9 a-10 a-1-0 b-0]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
