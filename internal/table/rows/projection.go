package rows

import (
	"fmt"

	"ottla/internal/schema/typed"
)

// A Projection arranges the values of one type by a table's schema. It is immutable.
type Projection struct {
	identity  bool         // values stay as they are
	parts     []Projection // one for each field of the incoming type
	positions []int        // in a struct, the column of each field; else nil
	columns   int          // of a struct
}

// Project returns the projection of incoming onto a table that [Evolve] has
// prepared for it. It is valid until the table's schema changes.
func Project(table, incoming typed.Type) (*Projection, error) {
	p, ok := project(table, incoming)
	if !ok {
		return nil, fmt.Errorf("the table's schema does not hold values of %s", incoming)
	}
	return &p, nil
}

func project(column, incoming typed.Type) (p Projection, ok bool) {
	if !incoming.Kind.Nested() || column.Kind != incoming.Kind {
		return Projection{identity: true}, holds(column, incoming)
	}
	p = Projection{identity: len(column.Fields) == len(incoming.Fields), parts: make([]Projection, len(incoming.Fields))}
	if incoming.Kind == typed.Struct {
		p.positions, p.columns = match(column.Fields, incoming.Fields), len(column.Fields)
	}
	for i, f := range incoming.Fields {
		at := p.Column(i)
		if at < 0 {
			return p, false
		}
		if p.parts[i], ok = project(column.Fields[at].Type, f.Type); !ok {
			return p, false
		}
		p.identity = p.identity && at == i && p.parts[i].identity
	}
	return p, true
}

// Column returns the position in the table of the incoming type's field i.
func (p *Projection) Column(i int) int {
	if p.positions == nil {
		return i
	}
	return p.positions[i]
}

// Apply returns v as a value of the table's type, with null in the columns that
// v lacks. The result lives in a, and may alias v. The only error is [typed.ErrTooLarge].
func (p *Projection) Apply(v typed.Value, a *typed.Arena) (typed.Value, error) {
	if !p.apply(&v, a.Quota()) {
		return typed.Value{}, typed.ErrTooLarge
	}
	return v, nil
}

// apply replaces v.Items, whose elements it does not modify.
func (p *Projection) apply(v *typed.Value, q typed.Quota) bool {
	if p.identity || !v.Valid {
		return true
	}
	items, ok := q.Extend(nil, max(p.columns, len(v.Items)))
	for i := 0; ok && i < len(v.Items); i++ {
		item := &items[p.Column(i)]
		*item = v.Items[i]
		ok = p.parts[i%len(p.parts)].apply(item, q)
	}
	v.Items = items
	return ok
}
