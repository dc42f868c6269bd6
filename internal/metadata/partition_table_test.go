package metadata

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// Each version of a table equals a map, also after later versions were made from it.
func TestPartitionTable(t *testing.T) {
	const ids = 3*tableChunk + 5
	r := rand.New(rand.NewPCG(1, 1))
	tables, models := []partitionTable{{}}, []map[int32]*Partition{{}}
	for range 100 {
		changed := map[int32]*Partition{}
		for range r.IntN(40) {
			changed[r.Int32N(ids)] = new(Partition)
		}
		base := r.IntN(len(tables))
		model := maps.Clone(models[base])
		maps.Copy(model, changed)
		tables, models = append(tables, tables[base].with(changed)), append(models, model)
	}
	for version, table := range tables {
		model := models[version]
		for id := int32(-1); id <= ids+tableChunk; id++ {
			if table.get(id) != model[id] {
				t.Fatalf("version %d has a wrong partition %d", version, id)
			}
		}
		first := r.Int32N(ids+1) - 1
		var got []int32
		table.from(first, func(id int32, _ *Partition) bool {
			got = append(got, id)
			return true
		})
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(id int32) bool { return id < first })
		if table.count != len(model) || !slices.Equal(got, want) {
			t.Fatalf("version %d counts %d and yields %v from %d on, want %d and %v", version, table.count, got, first, len(model), want)
		}
	}
}
