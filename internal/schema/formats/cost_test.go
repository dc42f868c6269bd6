package formats

import (
	"runtime"
	"strconv"
	"strings"
	"testing"

	"ottla/internal/schema"
	"ottla/test/testenv"
)

// numbered repeats an item, with a rising number in place of #.
func numbered(item string) string {
	var b strings.Builder
	for i := range 300 {
		b.WriteString(strings.ReplaceAll(item, "#", strconv.Itoa(i+1)))
	}
	return b.String()
}

// The estimates follow the parsers, also for dense schemas. The peak depends on when the collector
// runs, so this compares what is retained.
func TestCost(t *testing.T) {
	const proto3 = `syntax="proto3";`
	for format, texts := range map[schema.Type][]string{
		schema.Protobuf: {
			proto3 + `import "confluent/meta.proto"; message M{}`,
			proto3 + numbered("message M#{int32 a=1;}"),
			proto3 + numbered("message M#{}"),
			proto3 + "enum E{z=0;" + numbered("a#=#;") + "}",
			proto3 + "message M{" + numbered("map<bool,M>a#=#;") + "}",
			proto3 + "message M{" + numbered("  // as given\n  optional string customer_name_# = #;\n") + "}",
		},
		schema.Avro: {
			`{"type":"record","name":"R","fields":[` + numbered(`{"name":"a#","type":["null","int"]},`) + `{"name":"z","type":"int"}]}`,
			`{"type":"int","p":[` + numbered(`{"":1},`) + `1]}`,
		},
		schema.JSON: {
			`{"properties":{` + numbered(`"#":{},`) + `"z":{}}}`,
			`{"anyOf":[` + numbered(`{"minimum":#},`) + `{}]}`,
			`{"pattern":"` + numbered(`a{#}`) + `"}`,
			`{"pattern":"(abcdefghijklmnopqrstuvwxyz){1000}"}`,
		},
	} {
		for _, text := range texts {
			source, before := schema.Source{Type: format, Text: text}, testenv.LiveHeap()
			parsed, err := Parse(source)
			if err != nil {
				t.Fatal(err)
			}
			_ = parsed.Validate([]byte{0}) // it builds tables
			if kept, estimate := testenv.LiveHeap()-before, Footprint(source); kept > estimate*3/2 || kept < estimate/5 {
				t.Errorf("%.60s retains %d bytes, and the estimate is %d", text, kept, estimate)
			}
			runtime.KeepAlive(parsed)
		}
	}
}

func TestCacheKeepsItsSize(t *testing.T) {
	c := NewCache(100 << 10)
	parse := func(text string) schema.Schema {
		parsed, err := c.Parse(schema.Source{Type: schema.Avro, Text: text}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return parsed
	}
	large := `"int"` + strings.Repeat(" ", 100_000)
	parse(large + " ")
	first := parse(large)
	for i := range 100 {
		parse(`"int"` + strings.Repeat(" ", i))
	}
	if kept := len(c.parsed.entries); parse(large) != first || kept < 9 || kept > 10 || int(c.Evictions()) != 102-kept {
		t.Errorf("%d schemas are kept after %d evictions; want 8 or 9 small ones, and the last large one", kept, c.Evictions())
	}
}
