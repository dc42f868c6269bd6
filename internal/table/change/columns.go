package change

import (
	"fmt"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// A Column is the history of a column of the source table. Partitions are read in any order, and
// connectors repeat changes. So only its moment tells whether a row without the column precedes
// its addition or follows its removal.
type Column struct {
	Name string `json:"n"`
	ID   int    `json:"i,omitempty"` // in the table; 0 until that has the column
	// The column existed at the moment "since", and did not at the later one "dropped".
	SinceMs         int64 `json:"s"`
	SincePosition   int64 `json:"sp,omitempty"`
	DroppedMs       int64 `json:"d,omitempty"`
	DroppedPosition int64 `json:"dp,omitempty"`
	// Filled says that adding the column may have given values to the existing rows. Default is
	// that value, or null if it is not known.
	Filled  bool     `json:"f,omitempty"`
	Default Constant `json:"v,omitzero"`
	// Partial says that the table has a row from before the column, with null in it.
	Partial bool `json:"p,omitempty"`
	// Form is that of the newest rows, and FormMs the time of one of them, if later than SinceMs.
	Form         Form  `json:"o,omitzero"`
	FormMs       int64 `json:"t,omitempty"`
	FormPosition int64 `json:"tp,omitempty"`
	// Converted says that a user has accepted a change of the Form.
	Converted bool `json:"c,omitempty"`
	// Added says that a statement has added the column.
	Added bool `json:"a,omitempty"`
	// Unseen says that only a statement has shown the column, so its Form is not known.
	Unseen bool `json:"u,omitempty"`
	// Ordinal is the column's place in the newest rows, from 1.
	Ordinal int `json:"x,omitempty"`
	// Former is the name that the column had up to Renamed.
	Former  string `json:"w,omitempty"`
	Renamed Moment `json:"r,omitzero"`
	// Successor says that the rename gave it the name of a dropped column.
	Successor bool `json:"z,omitempty"`
	// Replaced is a moment after an earlier column of this name was dropped.
	Replaced Moment `json:"e,omitzero"`
}

func (c Column) since() Moment   { return Moment{c.SinceMs, c.SincePosition} }
func (c Column) dropped() Moment { return Moment{c.DroppedMs, c.DroppedPosition} }
func (c Column) formed() Moment  { return later(c.since(), Moment{c.FormMs, c.FormPosition}) }
func (c Column) live() bool      { return c.ID != 0 && c.DroppedMs == 0 }

// A Form tells apart the types of a database that share a column of the table.
type Form struct {
	Kind string `json:"k,omitempty"`
	// Precision orders the types of a Kind. A lower one rounds or trims values.
	Precision int `json:"p,omitempty"`
}

// holds reports whether a column keeps its values when its form changes from old to f.
func (f Form) holds(old Form) bool { return f.Kind == old.Kind && f.Precision >= old.Precision }

// columnName bounds a name, since every snapshot repeats the State.
func columnName(name string) string { return fmt.Sprintf("%.128s", string([]rune(name))) }

func hasRows(known []Column) bool {
	return slices.ContainsFunc(known, func(c Column) bool { return c.ID != 0 })
}

func indexOf(columns []Column, name string) int {
	return slices.IndexFunc(columns, func(c Column) bool { return c.Name == name })
}

const (
	addedWithValues = "the column %q was added with values that no constant gives"
	addedAgain      = "the column %q was dropped and added again"
	retyped         = "the column %q has changed its type, and its values may have been converted"
	maybeRenamed    = "the column %q may have been renamed to %q"
)

// alter notes the first sign that the database has changed rows without sending them.
func (e *event) alter(format string, args ...any) {
	if e.altered == nil {
		e.altered = fmt.Errorf(format+": the topic lacks the new values of older rows", args...)
	}
}

// doubt notes if the order of a record is unknown. An inexact table guesses.
func (e *event) doubt(unknown bool, cause error) {
	if unknown && !e.options.Inexact {
		e.altered = cause
	}
}

// setColumn replaces or appends a column. The Batch's own State stays as it is.
func (e *event) setColumn(i int, c Column) {
	if i < len(e.State.Columns) && e.State.Columns[i] == c {
		return
	}
	e.ownColumns()
	e.State.Columns = slices.Replace(e.State.Columns, i, min(i+1, len(e.State.Columns)), c)
}

func (e *event) ownColumns() {
	if !e.ownsColumns {
		e.State.Columns, e.ownsColumns = slices.Clone(e.State.Columns), true
	}
}

// compareColumns adds the columns of the event's rows to the history. Newer columns than the
// table's migrate that, and older ones are made to conform. It reports whether they are the same.
func (e *event) compareColumns() (same bool) {
	before, l := e.State.Columns, e.layout
	c := conformation{layout: l, fields: slices.Clone(l.fields), columns: slices.Clone(l.columns)}
	e.useFormerNames(&c)
	hadRows := hasRows(before)
	if hadRows && !l.keyOnly {
		e.findReplacements(&c)
		e.findRenames(&c)
	}
	for i, seen := range c.columns {
		switch at := indexOf(e.State.Columns, seen.Name); {
		case c.fields[i].Name == "":
		case at >= 0 && e.State.Columns[at].ID != 0:
			e.withColumn(at, &c, i)
		case !l.keyOnly:
			e.withNewColumn(at, &c, i, hadRows)
		}
	}
	for at, known := range e.State.Columns {
		if !l.keyOnly && indexOf(c.columns, known.Name) < 0 {
			e.withoutColumn(at, &c)
		}
	}
	e.conform(&c)
	if !slices.Equal(before, e.State.Columns) {
		e.State.Altered = later(e.State.Altered, e.at)
		return false
	}
	return e.layout == l && !c.older
}

// late reports whether the event may be older than rows that the table has.
func (e *event) late() bool {
	return e.State.Newest.after(e.at) && (e.options.Partitions > 1 || e.origin == fromLog && e.trust != trusted)
}

// useFormerNames gives the columns of a row from before a rename their names of today.
func (e *event) useFormerNames(c *conformation) {
	for _, known := range e.State.Columns {
		from, to := -1, indexOf(c.columns, known.Name)
		if known.Former != "" {
			from = indexOf(c.columns, known.Former)
		}
		if known.Successor && from < 0 && to >= 0 && known.since().after(e.at) {
			c.drop(to) // The row is older than this column, and has the one that it replaced.
		}
		if from < 0 || e.at.after(known.Renamed) {
			continue
		}
		reused := indexOf(e.State.Columns, c.columns[from].Name)
		if to >= 0 && reused >= 0 && e.State.Columns[reused].live() {
			continue // The statement has also added a column of the former name.
		}
		if to >= 0 {
			c.drop(to)
		}
		if f, ok := e.field(known.ID); ok {
			c.rename(from, known.Name, f.Name)
		}
	}
}

// findRenames looks for a column that has taken the place of another. A database appends a new
// column unless told otherwise, so only for the last ones the old row must confirm a rename.
func (e *event) findRenames(c *conformation) {
	unknown := func(seen Column) bool { return seen.Name != "" && indexOf(e.State.Columns, seen.Name) < 0 }
	for i, seen := range c.columns {
		if !unknown(seen) {
			continue
		}
		for at, known := range e.State.Columns {
			old, ok := e.field(known.ID)
			if !ok || !known.live() || indexOf(c.columns, known.Name) >= 0 {
				continue
			}
			samePlace, sameType := known.Ordinal == i+1, old.Type.String() == c.fields[i].Type.String()
			inner := slices.ContainsFunc(c.columns[i+1:], func(next Column) bool { return !unknown(next) })
			if samePlace && sameType && !e.late() && (inner || e.confirms(i, seen.Default)) {
				e.renameColumn(at, seen.Name, c.fields[i].Name)
				break
			}
			if (samePlace || sameType || known.Ordinal == 0) && !e.disproves(i, seen) {
				e.alter(maybeRenamed, known.Name, seen.Name)
			}
		}
	}
}

// findReplacements looks for a column that has been given the name of a dropped one. That name has
// then left its own place for the other's. The old row must confirm it, as for any last column.
func (e *event) findReplacements(c *conformation) {
	if e.origin != fromLog { // Canal has the statement, and a snapshot has the values.
		return
	}
	for i, seen := range c.columns {
		taken := indexOf(e.State.Columns, seen.Name)
		if taken < 0 || !e.hasLeft(e.State.Columns[taken], c.columns[:i]) {
			continue
		}
		place := i + 1
		if e.State.Columns[taken].live() {
			place++ // The newest rows still had both.
		}
		at := slices.IndexFunc(e.State.Columns, func(known Column) bool {
			return known.live() && known.Ordinal == place && indexOf(c.columns, known.Name) < 0
		})
		if at < 0 {
			continue
		}
		next := e.State.Columns[at]
		old, ok := e.field(next.ID)
		if ok && old.Type.String() == c.fields[i].Type.String() && !e.late() && e.confirms(i, seen.Default) {
			next.Successor = true
			e.setColumn(at, next)
			e.renameColumn(at, seen.Name, c.fields[i].Name)
		} else {
			e.alter(maybeRenamed, next.Name, seen.Name)
		}
	}
}

// hasLeft reports whether a column outside the key was dropped before the event, or now follows a
// column that it used to precede.
func (e *event) hasLeft(known Column, preceding []Column) bool {
	if known.ID == 0 || known.Ordinal == 0 || slices.Contains(e.State.Key, known.ID) {
		return false
	}
	if !known.live() {
		return e.at.after(known.dropped())
	}
	return e.at.after(known.Renamed) && slices.ContainsFunc(e.State.Columns, func(other Column) bool {
		return other.live() && other.Ordinal > known.Ordinal && indexOf(preceding, other.Name) >= 0
	})
}

// confirms reports whether the event's old row will be compared, and has a value in a field that a
// new column with this default would not have. A wrong guess about the field then shows.
func (e *event) confirms(field int, fill Constant) bool {
	old := item(e.changes[0].before, len(recordFields)+field)
	return e.trust == trusted && old.Valid && constantOf(old) != fill
}

// disproves reports whether the old row has the constant default of a new column in a field.
func (e *event) disproves(field int, seen Column) bool {
	return seen.Default.Valid && constantOf(item(e.changes[0].before, len(recordFields)+field)) == seen.Default
}

// withNewColumn takes a field that the table lacks. at is its place in the history, or -1.
func (e *event) withNewColumn(at int, c *conformation, i int, hadRows bool) {
	next := c.columns[i]
	next.SinceMs, next.SincePosition, next.Ordinal = e.at.Ms, e.at.Position, i+1
	if at < 0 {
		at = len(e.State.Columns)
	} else { // A statement has announced it.
		next.Filled, next.Partial, next.Added = e.State.Columns[at].Filled, e.State.Columns[at].Partial, e.State.Columns[at].Added
	}
	// A column that is NOT NULL has got a zero from MySQL itself, or from a default that was
	// dropped at once. A function hardly gives that, so one old row shows it.
	old := item(e.changes[0].before, len(recordFields)+i)
	if hadRows && next.Filled && !next.Default.Valid && e.trust == trusted && old.Valid && isZero(old) && !rows.HasTime(c.fields[i].Type) {
		next.Default = constantOf(old)
	}
	switch {
	case !hadRows || next.Partial:
	case next.Default.Valid && !e.late():
		next.ID = e.replaceField(0, c.fields[i], step{fill: next.Default})
	case next.Filled:
		e.alter(addedWithValues, next.Name)
		fallthrough
	default:
		next.Partial = true
	}
	e.setColumn(at, next)
}

// withColumn takes a field that the table has.
func (e *event) withColumn(at int, c *conformation, i int) {
	known, seen, f := e.State.Columns[at], c.columns[i], c.fields[i]
	old, ok := e.field(known.ID)
	switch {
	case !ok: // Another engine has dropped it.
		known.ID = 0
	case c.layout.keyOnly:
		if !fits(old, f) && known.FormMs != 0 { // A tombstone has no moment in the source.
			known = e.convertRow(known, old, c, i)
		}
	case known.DroppedMs != 0 && e.at.after(known.dropped()):
		known = e.addAgain(known, c, i)
	case known.Replaced.after(e.at):
		c.set(i, old, known.Default)
	case !fits(old, f):
		if order := e.at.compare(known.formed()); order > 0 || order == 0 && known.FormMs == 0 {
			known = e.convertColumn(known, old, c, i)
		} else {
			known = e.convertRow(known, old, c, i)
		}
	case known.Unseen:
		known.Form, known.Unseen = seen.Form, false
	case known.Form != seen.Form:
		known, c.older = e.withForm(known, seen.Form), true
	}
	if c.older = c.older || known.DroppedMs != 0; !c.layout.keyOnly && !e.State.Newest.after(e.at) {
		known.Ordinal = i + 1
	}
	e.setColumn(at, known)
}

// addAgain replaces a dropped column with a new one of its name.
func (e *event) addAgain(known Column, c *conformation, i int) Column {
	next := c.columns[i]
	next.SinceMs, next.SincePosition, next.Replaced = e.at.Ms, e.at.Position, known.dropped()
	// Rows that were read out of order can look the same, so the old row must be compared.
	if e.trust != trusted || !e.changes[0].before.Valid || next.Filled && !next.Default.Valid {
		e.alter(addedAgain, known.Name)
	}
	next.ID, next.Partial = e.replaceField(known.ID, c.fields[i], step{fill: next.Default}), !next.Default.Valid
	return next
}

// convertColumn gives a column the type of a newer row.
func (e *event) convertColumn(known Column, old typed.Field, c *conformation, i int) Column {
	seen, f := c.columns[i], c.fields[i]
	convert, certain := conversion(old.Type, f.Type)
	certain = certain && (known.Form == Form{} && seen.Form == Form{} || f.Type.Kind == typed.Decimal || known.Unseen)
	s := step{from: known.ID, convert: convert}
	if convert == nil || !certain && !e.confirms(i, Constant{}) {
		e.alter(retyped, known.Name)
		s, known.Partial, known.Converted = step{}, true, true
	}
	known.Default = s.apply(known.Default)
	known.ID = e.replaceField(known.ID, f, s)
	known.Form, known.FormMs, known.FormPosition, known.Unseen = seen.Form, e.at.Ms, e.at.Position, false
	return known
}

// convertRow gives a field of an older row the column's type.
func (e *event) convertRow(known Column, old typed.Field, c *conformation, i int) Column {
	if convert, _ := conversion(c.fields[i].Type, old.Type); convert != nil {
		c.convert(i, old, convert)
		return known
	}
	if !known.Converted {
		e.alter(retyped, known.Name)
	}
	c.set(i, old, Constant{})
	known.Converted = true
	return known
}

// withForm returns c after a row that has it in another form.
func (e *event) withForm(c Column, f Form) Column {
	var converted bool
	if order := e.at.compare(c.formed()); order > 0 || order == 0 && !c.Converted && f.holds(c.Form) {
		converted, c.Form, c.FormMs, c.FormPosition = !f.holds(c.Form), f, e.at.Ms, e.at.Position
	} else {
		converted = !c.Converted && !c.Form.holds(f)
	}
	if converted {
		e.alter(retyped, c.Name)
		c.Converted = true
	}
	return c
}

// withoutColumn takes a column that the event's rows lack.
func (e *event) withoutColumn(at int, c *conformation) {
	known := e.State.Columns[at]
	f, exists := e.field(known.ID)
	switch older := !e.at.after(known.since()); {
	case older && exists && known.Default.Valid:
		c.add(f, known.Default)
	case older:
		if known.Filled && !known.Partial {
			e.alter(addedWithValues, known.Name)
		}
		known.Partial, c.older = true, c.older || known.DroppedMs == 0
	case known.DroppedMs != 0:
	case e.late() && known.ID != 0:
		e.alter(addedAgain, known.Name)
		c.older = true
	default:
		dropped := later(e.at, e.State.Newest)
		known.DroppedMs, known.DroppedPosition = dropped.Ms, dropped.Position
	}
	e.setColumn(at, known)
}

// identifyColumns gives the history the field ids of the columns that a plan has added.
func (e *event) identifyColumns(p *plan) {
	if !e.ownsColumns {
		return
	}
	for i, seen := range e.layout.columns {
		if at := indexOf(e.State.Columns, seen.Name); at >= 0 && e.State.Columns[at].ID == 0 {
			e.State.Columns[at].ID = p.schema.Fields[p.Column(len(recordFields)+i)].ID
		}
	}
}

// fits reports whether a column takes the values of a field, perhaps by widening.
func fits(column, f typed.Field) bool {
	evolved, _, err := rows.Evolve(structOf(column), structOf(f), column.ID)
	return err == nil && len(evolved.Fields) == 1
}

func structOf(fields ...typed.Field) typed.Type {
	return typed.Type{Kind: typed.Struct, Fields: fields}
}
