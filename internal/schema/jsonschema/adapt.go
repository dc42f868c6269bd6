package jsonschema

import (
	"cmp"
	"encoding/json"
	"math"
	"net/url"
	"strconv"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"ottla/internal/base/lists"
)

// A document is the root schema or one of its imports, in the copy that the library compiles.
type document struct {
	name  string // of the import; "" for the root
	url   string // by which the library loads it
	value any

	draft *lib.Draft
	base  *url.URL        // of its relative references
	ids   map[string]bool // of its subschemas, resolved
}

// adapt rewrites documents so that the library accepts what Confluent accepts, which does not check
// schemas against their metaschema. It also points each $ref to an import at that import's URL.
// docs[0] is the root.
func adapt(docs []*document) {
	root := docs[0]
	root.identify(lib.Draft7, &url.URL{Scheme: "mem", Host: "root", Path: "/"})
	imports := importIndex{}
	for _, d := range docs[1:] {
		named := resolve(root.base, d.name)
		d.identify(root.draft, named)
		imports[d.base.String()], imports[named.String()] = d, d
	}
	for _, d := range docs[1:] {
		imports[strings.TrimPrefix(d.name, "./")] = d // a name takes precedence over an id
	}
	for _, d := range docs {
		d.adaptSchema(d.value, nil, imports)
	}
}

// An importIndex finds an import by its name, by its name as an absolute URL, and by its id.
type importIndex map[string]*document

// identify sets the draft and the base URL, to the arguments unless the document states its own.
func (d *document) identify(draft *lib.Draft, base *url.URL) {
	o, _ := d.value.(map[string]any)
	d.draft, d.base, d.ids = cmp.Or(draftOf(o), draft), base, map[string]bool{}
	if id, ok := o[d.idKeyword()].(string); ok {
		d.base = resolve(base, withoutFragment(id))
	}
}

func (d *document) idKeyword() string {
	if d.draft == lib.Draft4 {
		return "id"
	}
	return "$id"
}

var drafts = map[string]*lib.Draft{
	"json-schema.org/schema":               lib.Draft4, // as in Confluent
	"json-schema.org/draft-04/schema":      lib.Draft4,
	"json-schema.org/draft-06/schema":      lib.Draft6,
	"json-schema.org/draft-07/schema":      lib.Draft7,
	"json-schema.org/draft/2019-09/schema": lib.Draft2019,
	"json-schema.org/draft/2020-12/schema": lib.Draft2020,
}

// draftOf returns the draft that $schema names, or nil.
func draftOf(o map[string]any) *lib.Draft {
	uri, _ := o["$schema"].(string)
	_, address, _ := strings.Cut(withoutFragment(uri), "://")
	return drafts[address]
}

// adaptSchema adapts a schema, or an array of them. base is nil at the top of the document. It also
// descends into unknown keywords, since a $ref may point there.
func (d *document) adaptSchema(v any, base *url.URL, imports importIndex) {
	if items, ok := v.([]any); ok {
		for _, item := range items {
			d.adaptSchema(item, base, imports)
		}
	}
	o, ok := v.(map[string]any)
	if !ok {
		return
	}
	base = d.adaptID(o, base)
	if ref, ok := o["$ref"].(string); ok {
		o["$ref"] = d.adaptRef(ref, base, imports)
	}
	for _, keyword := range sortedKeys(o) {
		switch members, _ := o[keyword].(map[string]any); keyword {
		case "const", "default": // data
		case "enum", "examples":
			adaptKeyword(o, keyword)
		case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas", "dependentRequired":
			for _, name := range sortedKeys(members) {
				d.adaptSchema(members[name], base, imports)
			}
		default:
			d.adaptSchema(o[keyword], base, imports)
			adaptKeyword(o, keyword)
		}
	}
}

// adaptID removes an id that the library would refuse, and returns the base URL inside o.
func (d *document) adaptID(o map[string]any, outer *url.URL) *url.URL {
	keyword := d.idKeyword()
	id, ok := o[keyword].(string)
	if !ok {
		return cmp.Or(outer, d.base)
	}
	base := d.base
	if outer != nil {
		base = resolve(outer, withoutFragment(id))
	}
	_, anchor, _ := strings.Cut(id, "#")
	full := base.String() + "#" + anchor
	anchorsInID := d.draft != lib.Draft2019 && d.draft != lib.Draft2020
	if d.ids[full] || anchor != "" && !anchorsInID {
		delete(o, keyword)
		return cmp.Or(outer, &url.URL{})
	}
	d.ids[full] = true
	return base
}

func (d *document) adaptRef(ref string, base *url.URL, imports importIndex) string {
	address, fragment, _ := strings.Cut(ref, "#")
	target := d
	if address != "" {
		absolute := resolve(base, address).String()
		target = cmp.Or(imports[strings.TrimPrefix(address, "./")], imports[absolute])
		if target == nil {
			return ref
		}
		address = target.url
	}
	// Confluent finds #/$defs/X among the definitions, too.
	if rest, ok := strings.CutPrefix(fragment, "/$defs/"); ok {
		name, _, _ := strings.Cut(rest, "/")
		if !target.defines("$defs", name) && target.defines("definitions", name) {
			fragment = "/definitions/" + rest
		}
	}
	return address + "#" + fragment
}

func (d *document) defines(keyword, name string) bool {
	o, _ := d.value.(map[string]any)
	definitions, _ := o[keyword].(map[string]any)
	return definitions[name] != nil
}

// adaptKeyword repairs a value that the metaschemas forbid although its meaning is clear.
func adaptKeyword(o map[string]any, keyword string) {
	switch list, isList := o[keyword].([]any); keyword {
	case "$schema":
		if draft := draftOf(o); draft != nil {
			o[keyword] = draft.String()
		} else {
			delete(o, keyword)
		}
	case "title", "description", "$comment":
		if o[keyword] == nil {
			delete(o, keyword)
		}
	case "examples", "deprecated":
		if _, mayBeSchema := o[keyword].(map[string]any); !mayBeSchema || keyword == "examples" {
			delete(o, keyword)
		}
	case "required", "enum", "type":
		if len(list) > 0 {
			o[keyword] = distinct(list)
		} else if isList && keyword == "required" {
			delete(o, keyword)
		}
	case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains", "maxContains":
		// The library would let the count overflow.
		if count, ok := o[keyword].(json.Number); ok {
			if f, _ := count.Float64(); f > math.MaxInt32 { // infinite if out of range
				o[keyword] = json.Number(strconv.Itoa(math.MaxInt32))
			}
		}
	}
}

func distinct(values []any) []any { return lists.DistinctFunc(values, keyOf) }

// resolve resolves a reference against base. The library reports one that is malformed.
func resolve(base *url.URL, ref string) *url.URL {
	u, err := base.Parse(ref)
	if err != nil {
		return &url.URL{Opaque: ref}
	}
	return u
}

func withoutFragment(uri string) string {
	address, _, _ := strings.Cut(uri, "#")
	return address
}
