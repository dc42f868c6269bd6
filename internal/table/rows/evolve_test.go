package rows

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"ottla/internal/schema/typed"
	"ottla/internal/schema/typed/typedtest"
	_ "ottla/test/rapidseed"
)

// structOf takes names and types in turn. A type may be a typed.Kind.
func structOf(fields ...any) typed.Type {
	t := typed.Type{Kind: typed.Struct}
	for f := range slices.Chunk(fields, 2) {
		typ, ok := f[1].(typed.Type)
		if !ok {
			typ.Kind = f[1].(typed.Kind)
		}
		t.Fields = append(t.Fields, typed.Field{Name: f[0].(string), Type: typ})
	}
	return t
}

func TestEvolve(t *testing.T) {
	narrow, wide := typed.Type{Kind: typed.Int}, typed.Type{Kind: typed.Long}
	a := func(types ...any) (versions []typed.Type) {
		for _, t := range types {
			versions = append(versions, structOf("a", t))
		}
		return versions
	}
	for want, versions := range map[string][]typed.Type{
		"a: long":                                     a(narrow, wide, narrow),
		"a: double":                                   a(typed.Float, typed.Double),
		"a: long, a__2: string":                       a(narrow, typed.String, wide, typed.String),
		"a: decimal(9, 2), a__2: decimal(9, 3)":       a(typed.DecimalOf(5, 2), typed.DecimalOf(9, 2), typed.DecimalOf(9, 3)),
		"a: list<struct<x: int, y: int>>":             a(typed.ListOf(structOf("x", narrow)), typed.ListOf(structOf("y", narrow))),
		"a: map<int, long>, a__2: map<long, int>":     a(typed.MapOf(narrow, narrow), typed.MapOf(narrow, wide), typed.MapOf(wide, narrow)),
		"a: int, a__2: long":                          {structOf("a", narrow, "a", wide)},
		"id: int, ID__2: long":                        {structOf("id", narrow, "ID", narrow), structOf("ID", wide)},
		"a: string, a__2: int, a__2__2: int":          append(a(typed.String, narrow), structOf("a__2", narrow)),
		"_ottla_day__2: int, $path__2: int, $id: int": {structOf("_ottla_day", narrow, "$path", narrow, "$id", narrow)},
		"log__level: int, _: int, _deleted__2: int":   {structOf("log.level", narrow, "", narrow, "_deleted", narrow)},
	} {
		var table typed.Type
		var lastID int
		for _, v := range versions {
			var err error
			if table, lastID, err = Evolve(table, v, lastID); err != nil {
				t.Fatal(err)
			}
		}
		if table.String() != "struct<"+want+">" {
			t.Errorf("got %s, want %s", table, want)
		}
	}
}

func randomType(t *rapid.T, depth int) typed.Type {
	switch rapid.IntRange(0, 1+3*min(depth, 1)).Draw(t, "shape") {
	case 2:
		return randomStruct(t, depth-1)
	case 3:
		return typed.ListOf(randomType(t, depth-1))
	case 4:
		return typed.MapOf(randomType(t, 0), randomType(t, depth-1))
	}
	return typed.Type{Kind: rapid.SampledFrom([]typed.Kind{typed.Int, typed.Long, typed.Date, typed.Timestamp}).Draw(t, "kind")}
}

func randomStruct(t *rapid.T, depth int) typed.Type {
	var fields []any
	for _, name := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "A", "a__2", "a.2", "a_", "", "_pos"}), 1, 4).Draw(t, "names") {
		fields = append(fields, name, randomType(t, depth))
	}
	return structOf(fields...)
}

// numberedValue returns a value whose leaves count up from *n.
func numberedValue(t typed.Type, n *int64) typed.Value {
	if !t.Kind.Nested() {
		*n++
		return typed.IntValue(*n)
	}
	v, fields := typed.ItemsValue(nil), t.Fields
	if t.Kind != typed.Struct {
		fields = slices.Repeat(fields, 2)
	}
	for _, f := range fields {
		v.Items = append(v.Items, numberedValue(f.Type, n))
	}
	return v
}

// columnsOfLeaves sets ids[n-1] to the field id of the leaf with the number n.
func columnsOfLeaves(f typed.Field, v typed.Value, ids []int) {
	if v.Valid && !f.Type.Kind.Nested() {
		ids[v.Int-1] = f.ID
	}
	for i, item := range v.Items {
		columnsOfLeaves(f.Type.Fields[i%len(f.Type.Fields)], item, ids)
	}
}

// checkEvolution requires that only Iceberg's changes lead from old to evolved.
func checkEvolution(t *rapid.T, old, evolved typed.Type, lastID int, ids map[int]bool) {
	widened := old.Kind == typed.Int && evolved.Kind == typed.Long
	if old.Kind != 0 && old.Kind != evolved.Kind && !widened || len(evolved.Fields) < len(old.Fields) ||
		old.Kind == typed.Map && !old.Fields[0].Type.Equal(evolved.Fields[0].Type) {
		t.Fatalf("%s became %s", old, evolved)
	}
	names := map[string]bool{}
	for i, f := range evolved.Fields {
		was := typed.Field{Name: f.Name, ID: max(f.ID, lastID+1)}
		if i < len(old.Fields) {
			was = old.Fields[i]
		}
		if f.Name != was.Name || f.ID != was.ID || ids[f.ID] || names[strings.ToLower(f.Name)] || f.Required != (evolved.Kind == typed.Map && i == 0) {
			t.Fatalf("%s became %s, with the field %+v", old, evolved, f)
		}
		ids[f.ID], names[strings.ToLower(f.Name)] = true, true
		checkEvolution(t, was.Type, f.Type, lastID, ids)
	}
}

// After any sequence of schemas, each of them still fits, and its fields keep their columns.
func TestEvolutionKeepsValuesInTheirColumns(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table typed.Type
		var lastID int
		var versions []typed.Type
		columns := map[int][]int{}
		for n := range 5 {
			versions = append(versions, randomStruct(t, 2))
			before := table.String()
			evolved, id, err := Evolve(table, versions[n], lastID)
			if err != nil || table.String() != before {
				t.Fatalf("the argument %s became %s, %v", before, table, err)
			}
			checkEvolution(t, table, evolved, lastID, map[int]bool{})
			table, lastID = evolved, id
			for i, version := range versions {
				p, err := Project(table, version)
				if again, _, _ := Evolve(table, version, lastID); err != nil || !again.Equal(table) {
					t.Fatalf("%s does not hold %s: %v", table, version, err)
				}
				var leaves int64
				row, err := p.Apply(numberedValue(version, &leaves), new(typed.Arena))
				ids := make([]int, leaves)
				columnsOfLeaves(typed.Field{Type: table}, row, ids)
				if err != nil || !typedtest.Conforms(table, row) || slices.Contains(ids, 0) || i < n && !slices.Equal(ids, columns[i]) {
					t.Fatalf("%s in %s: the columns %v became %v, %v", version, table, columns[i], ids, err)
				}
				columns[i] = ids
			}
		}
	})
}

func TestProjectionIsBounded(t *testing.T) {
	var fields []any
	for i := range 1000 {
		fields = append(fields, fmt.Sprint("f", i), typed.Int)
	}
	table, incoming := structOf("l", typed.ListOf(structOf(fields...))), structOf("l", typed.ListOf(structOf("f0", typed.Int)))
	if _, err := Project(incoming, table); err == nil {
		t.Error("a projection drops fields")
	}
	p, err := Project(table, incoming)
	if err != nil {
		t.Fatal(err)
	}
	list := typed.ItemsValue(slices.Repeat([]typed.Value{typed.ItemsValue(make([]typed.Value, 1))}, 1000))
	if _, err := p.Apply(typed.ItemsValue([]typed.Value{list}), new(typed.Arena)); !errors.Is(err, typed.ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}
