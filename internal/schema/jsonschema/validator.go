package jsonschema

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// The budget of one validation, in steps. A step is about one subschema applied to one value.
// The limit is the base plus a share for each byte of the payload, up to maxSteps.
const (
	baseSteps    = 50_000
	stepsPerByte = 16
	maxSteps     = 4_000_000
	bytesPerStep = 256 // of a string or a name that is scanned or hashed
)

// A validator runs the library within a budget. It is not safe for concurrent use.
//
// The library has no limit of its own, and takes exponential time on nested alternatives that share
// a $ref. It does call the format check of each subschema before it descends. So a validator has
// its own copy of each subschema, with [validator.enter] as that check.
type validator struct {
	copies      map[*node]*lib.Schema
	steps       int  // left; once this is negative, every subschema fails at once
	unevaluated bool // a copy has unevaluatedProperties or unevaluatedItems
	hasFormats  bool // a copy has a format
	formats     bool // they are being checked
}

func newValidator() *validator { return &validator{copies: map[*node]*lib.Schema{}} }

func (v *validator) validate(n *node, payload []byte) error {
	extent := measure(payload)
	if err := extent.check(); err != nil {
		return &schema.MismatchError{Reason: "the value " + err.Error()}
	}
	if !utf8.Valid(payload) {
		return &schema.MismatchError{Reason: "the value is not valid UTF-8"}
	}
	// Long numbers make steps slower.
	budget := (baseSteps + stepsPerByte*min(len(payload), maxSteps/stepsPerByte)) / (1 + extent.digits/64)
	if provesValid(n, payload, extent, budget) {
		return nil
	}
	value, err := lib.UnmarshalJSON(bytes.NewReader(payload))
	if err != nil {
		return &schema.MismatchError{Reason: fmt.Sprint("the value is not valid JSON: ", jsontree.Check(payload))}
	}
	v.steps = budget
	if ok := v.accepts(n, value) || v.acceptsWithFormats(n, value); v.steps < 0 {
		return &schema.MismatchError{Reason: "checking the value takes too many steps; " +
			"simplify the schema's nested alternatives and patterns, or send smaller values"}
	} else if ok {
		return nil
	}

	// Only a refused value pays for the details. The library keeps the path of every failure.
	v.steps = min(budget, maxSteps/2) / (1 + extent.depth/16)
	var failure *lib.ValidationError
	if !errors.As(v.copy(n).Validate(value), &failure) || v.steps < 0 {
		return &schema.MismatchError{Reason: "the value does not match the schema"}
	}
	location, reason := explain(failure)
	return &schema.MismatchError{Field: fieldOf(value, location), Reason: reason}
}

// accepts reports whether n accepts a value. The result is meaningless if the steps run out.
func (v *validator) accepts(n *node, value any) bool {
	// Below not, the library stops at the first failure and does not describe it.
	negated := lib.Schema{Not: v.copy(n)}
	return negated.Validate(value) != nil
}

// acceptsWithFormats is accepts as a producer that checks formats decides. That accepts more where
// a match causes a refusal: below not, oneOf and if.
func (v *validator) acceptsWithFormats(n *node, value any) bool {
	v.formats = true
	defer func() { v.formats = false }()
	return v.hasFormats && v.accepts(n, value)
}

var errOutOfSteps = errors.New("out of steps")

func (v *validator) spend(steps int) bool {
	v.steps = max(v.steps-steps, -1)
	return v.steps >= 0
}

// enter pays for applying n to a value. It also checks the keywords whose cost in the library the
// budget could not bound: enum, const, uniqueItems and propertyNames.
func (v *validator) enter(n *node, value any) error {
	if !v.spend(v.cost(n, value)) {
		return errOutOfSteps
	}
	// The library's check of the format regex would add to the schema's patterns.
	if text, ok := value.(string); ok && v.formats && n.Format != nil && n.Format.Name != "regex" {
		if !v.spend(len(text) / 8) {
			return errOutOfSteps
		}
		if err := n.Format.Validate(text); err != nil {
			return err
		}
	}
	if n.values != nil {
		if _, ok := n.values[v.keyOf(value)]; !ok {
			return notListedError{n}
		}
	}
	if items, ok := value.([]any); ok && n.UniqueItems {
		seen := make(map[string]int, len(items))
		for i, item := range items {
			key := v.keyOf(item)
			if first, repeated := seen[key]; repeated {
				return fmt.Errorf("items %d and %d are equal, and must be unique", first, i)
			}
			seen[key] = i
		}
	}
	if members, ok := value.(map[string]any); ok && n.propertyNames != nil {
		for _, name := range sortedKeys(members) {
			if !v.accepts(n.propertyNames, name) {
				return fmt.Errorf("propertyNames does not allow the name %q", clip(name))
			}
		}
	}
	return nil
}

// cost counts the subschemas that n tries, since one of another type fails without being entered.
func (v *validator) cost(n *node, value any) int {
	branches := 1 + len(n.allOf) + len(n.anyOf) + len(n.oneOf) + len(n.dependentSchemas)
	lookups, elements, nameBytes := 0, 0, 0
	switch value := value.(type) {
	case string:
		return branches + len(value)/bytesPerStep
	case []any:
		elements = len(value)
	case map[string]any:
		elements, lookups = len(value), len(n.Required)
		for name := range value {
			nameBytes += len(name)
		}
		for _, required := range n.dependentRequired {
			lookups += 1 + len(required)
		}
	}
	perElement := 1 + len(n.patternProperties)
	if v.unevaluated {
		perElement += branches // each branch gets a set of the elements
	}
	return branches + n.weight + lookups/4 + product(elements+nameBytes/bytesPerStep, perElement, 1)
}

// product returns a×b/divisor, or more than any budget if that is large.
func product(a, b, divisor int) int {
	return int(min(int64(a)*int64(b)/int64(divisor), 2*maxSteps))
}

func (v *validator) keyOf(value any) string {
	key := keyOf(value)
	v.spend(len(key) / 8)
	return key
}

// A meteredPattern pays for the worst case of a match.
type meteredPattern struct {
	*pattern
	v *validator
}

func (p meteredPattern) MatchString(s string) bool {
	return p.v.spend(p.cost(len(s))) && p.pattern.MatchString(s)
}

// copy returns the validator's copy of a subschema, or nil for nil.
func (v *validator) copy(n *node) *lib.Schema {
	if n == nil {
		return nil
	}
	for n.onlyRefers() && n.Format == nil {
		n = n.allOf[0]
	}
	if n.Bool != nil {
		return n.Schema
	}
	if s := v.copies[n]; s != nil {
		return s
	}
	s := new(*n.Schema)
	v.copies[n] = s
	s.DraftVersion = max(s.DraftVersion, 7) // for DependentRequired and DependentSchemas
	s.Format = &lib.Format{Validate: func(value any) error { return v.enter(n, value) }}
	s.Enum, s.Const, s.UniqueItems, s.PropertyNames = nil, nil, false, nil
	if n.pattern != nil {
		s.Pattern = meteredPattern{n.pattern, v}
	}

	s.Ref, s.RecursiveRef, s.DynamicRef = nil, nil, nil
	s.AllOf, s.AnyOf, s.OneOf = v.copyAll(n.allOf), v.copyAll(n.anyOf), v.copyAll(n.oneOf)
	s.Not, s.If, s.Then, s.Else = v.copy(n.not), v.copy(n.cond), v.copy(n.then), v.copy(n.otherwise)

	s.Properties, s.PatternProperties, s.AdditionalProperties = v.copyMap(n.properties), nil, nil
	for _, p := range n.patternProperties {
		if s.PatternProperties == nil {
			s.PatternProperties = map[lib.Regexp]*lib.Schema{}
		}
		s.PatternProperties[meteredPattern{p.pattern, v}] = v.copy(p.schema)
	}
	if n.additional != nil {
		s.AdditionalProperties = v.copy(n.additional)
	}
	s.Dependencies, s.DependentRequired, s.DependentSchemas = nil, n.dependentRequired, v.copyMap(n.dependentSchemas)

	s.PrefixItems, s.Items2020, s.Contains = v.copyAll(n.prefix), v.copy(n.rest), v.copy(n.contains)
	s.Items, s.AdditionalItems = s.PrefixItems, nil // the same for earlier drafts
	if n.rest != nil {
		s.AdditionalItems = s.Items2020
	}
	s.UnevaluatedProperties, s.UnevaluatedItems = v.copy(n.unevaluatedProps), v.copy(n.unevaluatedItems)
	v.unevaluated = v.unevaluated || n.unevaluatedProps != nil || n.unevaluatedItems != nil
	v.hasFormats = v.hasFormats || n.Format != nil
	if n.vague {
		relax(s, n)
	}
	return s
}

func (v *validator) copyAll(nodes []*node) (copies []*lib.Schema) {
	for _, n := range nodes {
		copies = append(copies, v.copy(n))
	}
	return copies
}

func (v *validator) copyMap(nodes map[string]*node) (copies map[string]*lib.Schema) {
	for name, n := range nodes {
		put(&copies, name, v.copy(n))
	}
	return copies
}

// relax changes the copy of a vague node so that it accepts every value that the real patterns
// would. An unchecked pattern matches everything, which is wrong where a match causes a refusal.
// The copy also evaluates all that the node would, so unevaluatedProperties and unevaluatedItems
// stay.
func relax(s *lib.Schema, n *node) {
	vague := func(n *node) bool { return n != nil && n.vague }
	if vague(n.not) {
		s.Not = nil
	}
	if vague(n.contains) {
		s.MaxContains = nil
	}
	if vague(n.cond) {
		matching := &lib.Schema{AllOf: []*lib.Schema{s.If, s.Then}}
		s.AllOf, s.If = append(s.AllOf, &lib.Schema{AnyOf: []*lib.Schema{matching, s.Else}}), nil
	}
	if slices.ContainsFunc(n.oneOf, vague) {
		s.AllOf, s.OneOf = append(s.AllOf, &lib.Schema{AnyOf: s.OneOf}), nil
	}
	for p := range s.PatternProperties {
		if p.(meteredPattern).unchecked() {
			s.PatternProperties[p] = anything.Schema
		}
	}
}
