package change

import (
	"fmt"
	"slices"

	"ottla/internal/schema/typed"
)

// A conformation turns rows from before a migration into rows of today's columns.
type conformation struct {
	layout *layout
	// fields and columns begin as the layout's. A field without a name is left out.
	fields  []typed.Field
	columns []Column
	added   []typed.Field
	steps   map[int]step // by the position in fields, which added continues
	edited  bool
	// older says that what the rows mean depends on their moment.
	older bool
}

func (c *conformation) rename(i int, column, field string) {
	c.columns[i].Name, c.fields[i].Name, c.edited = column, field, true
}

func (c *conformation) drop(i int) { c.rename(i, "", "") }

func (c *conformation) edit(i int, s step) {
	if c.steps == nil {
		c.steps = map[int]step{}
	}
	c.steps[i], c.edited = s, true
}

// set gives a field the type of a column, and a constant.
func (c *conformation) set(i int, column typed.Field, v Constant) {
	c.fields[i].Type = column.Type
	c.edit(i, step{fill: v})
}

func (c *conformation) convert(i int, column typed.Field, convert converter) {
	c.fields[i].Type = column.Type
	c.edit(i, step{convert: convert})
}

func (c *conformation) add(column typed.Field, v Constant) {
	c.edit(len(c.fields)+len(c.added), step{fill: v})
	c.added = append(c.added, column)
}

// conform replaces the event's layout and rows. Their old rows are then not compared.
func (e *event) conform(c *conformation) {
	if !c.edited {
		return
	}
	l, all := &layout{keyOnly: c.layout.keyOnly}, slices.Concat(c.fields, c.added)
	places := make([]int, len(all)) // in l.fields, or -1
	for i, f := range all {
		if places[i] = -1; f.Name == "" {
			continue
		}
		places[i], l.fields = len(l.fields), append(l.fields, f)
		if i < len(c.columns) {
			l.columns = append(l.columns, c.columns[i])
		}
	}
	for _, i := range c.layout.key {
		if places[i] >= 0 {
			l.key = append(l.key, places[i])
		}
	}
	e.layout = c.layout.intern(l)
	for n := range e.changes {
		e.conformChange(&e.changes[n], c, places)
	}
}

func (e *event) conformChange(ch *change, c *conformation, places []int) {
	first := len(recordFields)
	items := e.arena.Values(first + len(e.layout.fields))
	copy(items, ch.row.Items[:first])
	var keep []int
	for i, place := range places {
		s, edited := c.steps[i]
		if place < 0 {
			continue
		}
		v, ok := item(ch.row, first+i), true
		if slices.Contains(ch.keep, first+i) && (!edited || s.convert != nil) {
			keep = append(keep, first+place)
		} else if edited {
			v, ok = s.value(v, &e.arena)
		}
		if items[first+place] = v; !ok {
			e.alter(retyped, e.layout.fields[place].Name)
		}
	}
	ch.row, ch.keep, ch.before = typed.ItemsValue(items), keep, typed.Value{}
}

// intern returns the same pointer for equal layouts that were made from l.
func (l *layout) intern(made *layout) *layout {
	key := fmt.Sprint(structOf(made.fields...), made.key)
	if l.conformed == nil {
		l.conformed = map[string]*layout{}
	}
	if l.conformed[key] == nil {
		remember(l.conformed, key, made)
	}
	return l.conformed[key]
}
