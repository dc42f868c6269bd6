package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// The limits of a schema together with its imports. The library's compiler takes time in
// proportion to subschemas × (subschemas + links), and keeps the JSON pointer of each subschema. It
// checks the target of a $ref against the metaschema, even if it has checked parts of it already.
// Its check that the values of an enum differ takes quadratic time if they are arrays.
const (
	maxSubschemas   = 10_000    // objects and booleans, which a $ref can make schemas, and arrays in arrays
	maxLinks        = 1_000     // distinct references and ids
	maxPointerBytes = 8 << 20   // of the JSON pointers of all subschemas
	maxNestedSize   = 2_000_000 // the sum of the sizes of all objects; see [census.plain]
)

// The library knows each document by a URL. Messages leave these prefixes out.
const (
	rootURL   = "mem://root/"
	importURL = "mem://import/" // followed by the escaped name
)

// compile compiles a document from readDocument.
func compile(doc any, imports []schema.Import) (*node, error) {
	size := census{links: map[string]bool{}}
	docs := []*document{{url: rootURL, value: size.count(doc)}}
	for _, i := range imports {
		doc, err := readDocument(i.Text)
		if err != nil {
			return nil, fmt.Errorf("reference %s: %w", quote.Text(i.Name), err)
		}
		docs = append(docs, &document{name: i.Name, url: importURL + url.PathEscape(i.Name), value: size.count(doc)})
	}
	if err := size.check(); err != nil {
		return nil, err
	}
	adapt(docs)

	patterns := patternSet{compiled: map[string]*pattern{}}
	loader := importLoader{}
	for _, d := range docs {
		loader[d.url] = d.value
	}
	c := lib.NewCompiler()
	c.DefaultDraft(docs[0].draft)
	c.AssertFormat() // so that nodes know their format; the validator decides whether to check it
	c.UseLoader(loader)
	c.UseRegexpEngine(patterns.compile)
	root, err := c.Compile(rootURL)
	if patterns.size > maxPatternSize {
		return nil, fmt.Errorf("%w: its patterns are too long or repeat too much", schema.ErrTooLarge)
	}
	if err != nil {
		return nil, compileError(err)
	}
	return buildGraph(c, root)
}

// An importLoader holds documents by URL. It replaces the library's loader, which reads files.
type importLoader map[string]any

func (l importLoader) Load(url string) (any, error) {
	if doc, ok := l[url]; ok {
		return doc, nil
	}
	return nil, errors.ErrUnsupported
}

func compileError(err error) error {
	var (
		missing *lib.LoadURLError
		invalid *lib.SchemaValidationError
		cause   *lib.ValidationError
	)
	switch {
	case errors.As(err, &missing):
		return fmt.Errorf("the schema refers to %q, which is not among its references; register that "+
			"schema and add it as a reference of this name", display(missing.URL))
	case errors.As(err, &invalid) && errors.As(invalid.Err, &cause):
		location, reason := explain(cause)
		where := strings.Join(append([]string{invalid.URL}, location...), "/")
		return fmt.Errorf("the schema is invalid at %s: %s", display(where), reason)
	}
	return fmt.Errorf("the schema is invalid: %s", display(err.Error()))
}

// display prepares a text with URLs of the library for a message.
func display(text string) string {
	text = strings.NewReplacer(rootURL, "", importURL, "").Replace(text)
	if unescaped, err := url.PathUnescape(text); err == nil {
		text = unescaped
	}
	return quote.Text(clip(text))
}

// A census counts what the limits of this file apply to.
type census struct {
	subschemas   int
	pointerBytes int64
	nestedSize   int64
	links        map[string]bool
	ids          int
}

// count counts a document from readDocument, and returns a copy with maps for objects.
func (c *census) count(doc any) any { return c.plain(doc, 0, 0) }

// plain is count for a value within depth objects. It adds to the size of each: 8 for a subschema,
// and about 1 for another value. pointer is the length of the value's JSON pointer, plus that of
// the ids which its references resolve against.
func (c *census) plain(v any, pointer, depth int) any {
	size := 1
	switch v := v.(type) {
	case *jsontree.Object, bool:
		size = 8
	case json.Number:
		size += measure([]byte(v)).digits / 64
	case string:
		size += len(v) / bytesPerStep
	}
	c.nestedSize += int64(size * depth)

	switch v := v.(type) {
	case bool:
		c.subschemas++
		c.pointerBytes += int64(pointer)
	case []any:
		items := make([]any, len(v))
		for i, item := range v {
			if _, nested := item.([]any); nested {
				c.subschemas++
			}
			items[i] = c.plain(item, pointer+len("/0"), depth)
		}
		return items
	case *jsontree.Object:
		c.subschemas++
		c.pointerBytes += int64(pointer)
		for _, keyword := range []string{"$id", "id"} {
			id, _ := v.Text(keyword)
			pointer += len(withoutFragment(id))
		}
		members := make(map[string]any, len(v.Members()))
		for key, member := range v.Members() {
			members[key] = c.plain(member, pointer+1+len(key), depth+1)
			if text, ok := member.(string); ok {
				c.countLink(key, text)
			}
		}
		return members
	}
	return v
}

func (c *census) countLink(keyword, text string) {
	switch keyword {
	case "$ref", "$dynamicRef", "$recursiveRef", "$dynamicAnchor":
		c.links[text] = true
	case "$id", "id":
		// Some generators give every subschema its pointer as an id. That costs nothing.
		if !strings.HasPrefix(text, "#") {
			c.ids++
		}
	}
}

func (c *census) check() error {
	switch {
	case c.subschemas > maxSubschemas:
		return fmt.Errorf("%w: it has more than %s objects, booleans and nested arrays", schema.ErrTooLarge, humanize.Count(maxSubschemas))
	case len(c.links)+c.ids > maxLinks:
		return fmt.Errorf("%w: it has more than %s different $ref and $id", schema.ErrTooLarge, humanize.Count(maxLinks))
	case c.nestedSize > maxNestedSize:
		return fmt.Errorf("%w: it has too many values that are nested deeply; move them into definitions", schema.ErrTooLarge)
	case c.pointerBytes > maxPointerBytes:
		return fmt.Errorf("%w: the paths of its subschemas exceed %s together", schema.ErrTooLarge, humanize.ExactBytes(maxPointerBytes))
	}
	return nil
}
