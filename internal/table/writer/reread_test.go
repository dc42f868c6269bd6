package writer

import (
	"slices"
	"testing"

	"ottla/internal/record"
	"ottla/internal/table"
	"ottla/internal/table/rows"
)

// A cycle takes such a record if its batch is not compressed, so it must not seem to be absent.
func TestRereadReportsLargeRecord(t *testing.T) {
	const slotBytes = 4096
	b := record.NewBuilder(nil, record.BatchOptions{})
	for _, size := range []int{1, slotBytes, 1} {
		b.Append(record.Record{Value: make([]byte, size)})
	}
	r := rereader{target: newTarget(&job{budget: &budget{slotBytes: slotBytes}})}
	var gone []bool
	err := r.visitBatch(t.Context(), b.Bytes(), table.Position{}, 3, func(r *rows.Record) error {
		gone = append(gone, r == nil)
		return nil
	})
	if err != nil || !slices.Equal(gone, []bool{false, true, false}) {
		t.Errorf("got %v, %v", gone, err)
	}
}
