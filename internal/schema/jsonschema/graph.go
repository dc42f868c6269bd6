package jsonschema

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"ottla/internal/schema"
)

// maxChain limits a chain of subschemas that apply to the same value, such as a $ref to an allOf of
// a $ref. The stack of a validation is up to maxChain × schema.MaxNesting calls deep.
const maxChain = schema.MaxNesting

// A graphBuilder turns the library's compiled schemas into nodes.
type graphBuilder struct {
	compiler *lib.Compiler
	root     *lib.Schema
	nodes    map[*lib.Schema]*node
	order    []*node       // the same nodes, in a reproducible order
	chains   map[*node]int // the longest chain from each node; 0 while it is being measured
	err      error
}

func buildGraph(c *lib.Compiler, root *lib.Schema) (*node, error) {
	b := graphBuilder{compiler: c, root: root, nodes: map[*lib.Schema]*node{}, chains: map[*node]int{}}
	top := b.node(root)
	for _, n := range b.order {
		b.measureChain(n)
	}
	if b.err != nil {
		return nil, b.err
	}
	for _, n := range b.order {
		if n.anyOf == nil && differByFormat(n.oneOf) {
			// Formats are not checked, so a string would match several of these.
			n.anyOf, n.oneOf = n.oneOf, nil
		}
		n.describe()
	}
	for _, n := range b.ancestors(func(n *node) bool { return n.pattern != nil && n.pattern.unchecked() || n.hasUncheckedNames() }) {
		n.vague = true
	}
	for _, n := range b.ancestors(func(n *node) bool { return n.Format != nil }) {
		n.hasFormat = true
	}
	return top, nil
}

// node converts the value of a keyword that holds one subschema.
func (b *graphBuilder) node(value any) *node {
	s, _ := value.(*lib.Schema)
	switch {
	case value == true || s != nil && s.Bool != nil && *s.Bool:
		return anything
	case value == false || s != nil && s.Bool != nil:
		return nothing
	case s == nil || b.err != nil:
		return nil
	case b.nodes[s] != nil:
		return b.nodes[s]
	}
	n := &node{Schema: s, types: allTypes}
	b.nodes[s], b.order = n, append(b.order, n)
	if s.Ref != nil && s.DraftVersion < 2019 {
		// These drafts ignore the keywords beside $ref.
		n.Schema, n.allOf = &lib.Schema{Location: s.Location}, []*node{b.node(s.Ref)}
		return n
	}
	n.setValues()
	n.pattern, _ = s.Pattern.(*pattern)
	b.setApplicators(n)
	b.setProperties(n)
	b.setItems(n)
	return n
}

func (b *graphBuilder) list(schemas []*lib.Schema) (nodes []*node) {
	for _, s := range schemas {
		if s != nil {
			nodes = append(nodes, b.node(s))
		}
	}
	return nodes
}

// setValues sets types and values.
func (n *node) setValues() {
	if n.Types != nil {
		n.types = 0
		for _, name := range n.Types.ToStrings() {
			n.types |= typesByName[name]
		}
	}
	if n.Enum == nil && n.Const == nil {
		return
	}
	n.values, n.listed = map[string]any{}, n.listValues()
	if n.Enum != nil {
		for _, v := range n.Enum.Values {
			n.values[keyOf(v)] = v
		}
	}
	if n.Const != nil {
		key := keyOf(*n.Const)
		_, listed := n.values[key]
		if clear(n.values); listed || n.Enum == nil {
			n.values[key] = *n.Const
		}
	}
	var types typeSet
	for _, v := range n.values {
		types |= typeOf(v)
	}
	n.types &= types
}

func (b *graphBuilder) setApplicators(n *node) {
	recursive := n.RecursiveRef
	if recursive != nil && recursive.RecursiveAnchor && b.root.RecursiveAnchor {
		recursive = b.root
	}
	n.allOf = b.list(append([]*lib.Schema{n.Ref, recursive, b.dynamicTarget(n.DynamicRef)}, n.AllOf...))
	n.anyOf, n.oneOf, n.not = b.list(n.AnyOf), b.list(n.OneOf), b.node(n.Not)
	if n.If != nil {
		n.cond, n.then, n.otherwise = b.node(n.If), orAnything(b.node(n.Then)), orAnything(b.node(n.Else))
	}
}

func (b *graphBuilder) dynamicTarget(ref *lib.DynamicRef) *lib.Schema {
	if ref == nil {
		return nil
	}
	if ref.Anchor == "" || ref.Ref.DynamicAnchor != ref.Anchor {
		return ref.Ref
	}
	var absent *lib.AnchorNotFoundError
	switch s, err := b.compiler.Compile(rootURL + "#" + ref.Anchor); {
	case err == nil && s.DynamicAnchor == ref.Anchor:
		return s
	case err != nil && !errors.As(err, &absent):
		b.err = compileError(err)
	}
	return ref.Ref
}

func (b *graphBuilder) setProperties(n *node) {
	n.additional, n.unevaluatedProps = b.node(n.AdditionalProperties), b.node(n.UnevaluatedProperties)
	n.propertyNames = b.node(n.PropertyNames)
	for _, name := range sortedKeys(n.Properties) {
		put(&n.properties, name, b.node(n.Properties[name]))
	}
	for re := range n.PatternProperties {
		n.patternProperties = append(n.patternProperties, patternProperty{pattern: re.(*pattern)})
	}
	slices.SortFunc(n.patternProperties, func(a, b patternProperty) int {
		return strings.Compare(a.pattern.source, b.pattern.source)
	})
	for i, p := range n.patternProperties {
		n.patternProperties[i].schema = b.node(n.PatternProperties[p.pattern])
	}
	for _, name := range sortedKeys(n.Dependencies) {
		if required, ok := n.Dependencies[name].([]string); ok {
			put(&n.dependentRequired, name, required)
		} else {
			put(&n.dependentSchemas, name, b.node(n.Dependencies[name]))
		}
	}
	for name, required := range n.DependentRequired {
		put(&n.dependentRequired, name, required)
	}
	for _, name := range sortedKeys(n.DependentSchemas) {
		put(&n.dependentSchemas, name, b.node(n.DependentSchemas[name]))
	}
}

// put adds to a map that may be nil. Most nodes need none of their maps.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

func (b *graphBuilder) setItems(n *node) {
	n.contains, n.unevaluatedItems = b.node(n.Contains), b.node(n.UnevaluatedItems)
	if n.DraftVersion >= 2020 {
		n.prefix, n.rest = b.list(n.PrefixItems), b.node(n.Items2020)
	} else if tuple, ok := n.Items.([]*lib.Schema); ok {
		n.prefix, n.rest = b.list(tuple), b.node(n.AdditionalItems)
	} else {
		n.rest = b.node(n.Items)
	}
}

// measureChain returns the longest chain from n. It sets b.err if that is endless or too long.
func (b *graphBuilder) measureChain(n *node) int {
	length, seen := b.chains[n]
	if n == nil || b.err != nil || length > 0 {
		return length
	}
	if seen {
		b.err = fmt.Errorf("the schema at %s refers to itself without descending into a property or "+
			"an item, so validation would never end", display(n.Location))
		return 0
	}
	b.chains[n] = 0
	for _, next := range append(n.applied(), n.not) {
		length = max(length, b.measureChain(next))
	}
	if length++; length > maxChain && b.err == nil {
		b.err = fmt.Errorf("%w: more than %d references and combinations apply to one value", schema.ErrTooLarge, maxChain)
	}
	b.chains[n] = length
	return length
}

// differByFormat reports whether one of several alternatives for a string has a format.
func differByFormat(branches []*node) bool {
	candidates, format := 0, false
	for _, n := range branches {
		for n.Format == nil && n.types == allTypes && len(n.allOf) == 1 {
			n = n.allOf[0]
		}
		if n.types&stringType != 0 {
			candidates, format = candidates+1, format || n.Format != nil
		}
	}
	return candidates > 1 && format
}

// ancestors returns the nodes that pass a test, and those that have such a descendant.
func (b *graphBuilder) ancestors(test func(*node) bool) []*node {
	if !slices.ContainsFunc(b.order, test) {
		return nil
	}
	var passing []*node
	parents := map[*node][]*node{}
	for _, n := range b.order {
		if test(n) {
			passing = append(passing, n)
		}
		for _, c := range n.children {
			parents[c] = append(parents[c], n)
		}
	}
	return reachable(passing, func(n *node) []*node { return parents[n] })
}

// reachable returns some nodes and all that next leads to, each once. It appends to nodes.
func reachable(nodes []*node, next func(*node) []*node) (all []*node) {
	seen := map[*node]bool{}
	for i := 0; i < len(nodes); i++ {
		if n := nodes[i]; !seen[n] {
			seen[n], all, nodes = true, append(all, n), append(nodes, next(n)...)
		}
	}
	return all
}

func (n *node) hasUncheckedNames() bool {
	return slices.ContainsFunc(n.patternProperties, func(p patternProperty) bool { return p.pattern.unchecked() })
}
