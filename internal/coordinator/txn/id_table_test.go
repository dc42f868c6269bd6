package txn

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"ottla/internal/protocol/records"
)

// TestIDTableEqualsAMap draws every field of a record, so it fails for one that pack lacks.
func TestIDTableEqualsAMap(t *testing.T) {
	values, names := rapid.Make[records.TransactionLogValue](), rapid.StringMatching("[a-d]{0,2}")
	rapid.Check(t, func(t *rapid.T) {
		table, model := idTable{active: map[string]*transaction{}}, map[string]*transaction{}
		for range 100 {
			id := names.Draw(t, "name") + strings.Repeat("x", rapid.SampledFrom([]int{0, 150, 2 * blockBytes}).Draw(t, "padding"))
			got := table.use(id)
			if !reflect.DeepEqual(got, model[id]) {
				t.Fatalf("%+v, want %+v", got, model[id])
			}
			switch {
			case got == nil:
				v := values.Draw(t, "value")
				v.TransactionPartitions = rapid.SampledFrom([][]records.PartitionsSchema{nil, {}, {{Topic: "t"}}}).Draw(t, "partitions")
				model[id] = &transaction{id: id, owner: names.Draw(t, "owner"), last: &v, lastEpoch: rapid.Int16().Draw(t, "lastEpoch")}
				table.add(new(*model[id]))
			case rapid.Bool().Draw(t, "remove"):
				table.remove(id)
				delete(model, id)
			}
			if rapid.Bool().Draw(t, "settle") {
				table.settle()
			}
		}
		table.settle()
		var ids []string
		for got := range table.all() {
			if !reflect.DeepEqual(got, model[got.id]) || got.packable() != (table.active[got.id] == nil) {
				t.Fatalf("%+v, want %+v", got, model[got.id])
			}
			ids = append(ids, got.id)
		}
		if slices.Sort(ids); !slices.Equal(ids, slices.Sorted(maps.Keys(model))) {
			t.Fatalf("%d ids, want %d", len(ids), len(model))
		}
	})
}
