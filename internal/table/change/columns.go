package change

import (
	"errors"
	"fmt"
	"slices"

	"ottla/internal/table/rows"
)

// ErrAltered is wrapped, beside [ErrCannotApply], by the error for a record which shows that the
// database has changed rows without sending them. See [Batch.Accept].
var ErrAltered = errors.New("the topic lacks the new values of older rows; resume with --skip-record, " +
	"which here loses no record, and then have the connector send all rows again")

// A Column is the history of a column of the source table. Partitions are read in any order, so
// only its time tells whether a row without the column precedes its addition or follows its
// removal.
type Column struct {
	Name string `json:"n"`
	ID   int    `json:"i,omitempty"` // in the table; 0 until a row has the column
	// SinceMs is a time at which the column existed, and DroppedMs a later one at which it did not.
	SinceMs   int64 `json:"s"`
	DroppedMs int64 `json:"d,omitempty"`
	// Filled says that adding the column may have given values to the existing rows.
	Filled bool `json:"f,omitempty"`
	// Partial says that the table has taken a row without the column.
	Partial bool `json:"p,omitempty"`
	// Form is that of the newest rows, and FormMs the time of one of them, if later than SinceMs.
	Form   Form  `json:"o,omitzero"`
	FormMs int64 `json:"t,omitempty"`
	// Converted says that a user has accepted a change of the Form.
	Converted bool `json:"c,omitempty"`
}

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

const (
	addedWithValues = "the column %q was added, and may have a default"
	addedAgain      = "the column %q was dropped and added again"
)

// alter notes the first reason for [ErrAltered].
func (e *event) alter(format string, args ...any) {
	if e.altered == nil {
		e.altered = fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), ErrAltered)
	}
}

// setColumn replaces or appends a column. The Batch's own State stays as it is.
func (e *event) setColumn(i int, c Column) {
	if i < len(e.state.Columns) && e.state.Columns[i] == c {
		return
	}
	if !e.ownsColumns {
		e.state.Columns, e.ownsColumns = slices.Clone(e.state.Columns), true
	}
	e.state.Columns = slices.Replace(e.state.Columns, i, min(i+1, len(e.state.Columns)), c)
}

// compareColumns adds the columns of the event's rows to the history.
func (e *event) compareColumns(p *plan) {
	known, matched, vanished := e.state.Columns, 0, ""
	hadRows := hasRows(known)
	for i, c := range known {
		if seen, ok := p.columns[c.Name]; ok {
			matched++
			e.setColumn(i, e.withColumn(c, seen))
			continue
		}
		if c.ID != 0 && c.DroppedMs == 0 {
			vanished = c.Name
		}
		e.setColumn(i, e.withoutColumn(c))
	}
	if matched == len(p.columns) {
		return
	}
	for _, c := range e.layout.columns {
		switch {
		case slices.ContainsFunc(e.state.Columns, func(k Column) bool { return k.Name == c.Name }):
			continue
		case vanished != "":
			e.alter("the column %q may have been renamed to %q", vanished, c.Name)
		case hadRows && c.Filled:
			e.alter(addedWithValues, c.Name)
		}
		c.ID, c.SinceMs, c.Partial = p.columns[c.Name].ID, e.ms, hadRows
		e.setColumn(len(e.state.Columns), c)
	}
}

// withColumn returns c after a row that has it with the ID and the Form of seen.
func (e *event) withColumn(c, seen Column) Column {
	switch {
	case c.ID == 0:
	case c.ID != seen.ID && c.Partial && e.ms <= c.SinceMs: // an older row, after the change was accepted
		return c
	case c.ID != seen.ID:
		e.alter("the column %q has changed its type, and continues under a name such as %q", c.Name, c.Name+"__2")
		if c.Partial = true; e.ms < c.SinceMs {
			return c
		}
	case c.DroppedMs != 0 && e.ms > c.DroppedMs:
		e.alter(addedAgain, c.Name)
	case c.Form != seen.Form:
		return e.withForm(c, seen.Form)
	default:
		return c
	}
	c.ID, c.Form, c.SinceMs, c.DroppedMs = seen.ID, seen.Form, e.ms, 0
	return c
}

// withForm returns c after a row that has it in another form.
func (e *event) withForm(c Column, f Form) Column {
	var converted bool
	if since := max(c.SinceMs, c.FormMs); e.ms > since || e.ms == since && !c.Converted && f.holds(c.Form) {
		converted, c.Form, c.FormMs = !f.holds(c.Form), f, e.ms
	} else {
		converted = !c.Converted && !c.Form.holds(f)
	}
	if converted {
		e.alter("the column %q has changed its type, and its values may have been converted", c.Name)
		c.Converted = true
	}
	return c
}

// withoutColumn returns c after a row that lacks it.
func (e *event) withoutColumn(c Column) Column {
	switch {
	case e.ms <= c.SinceMs:
		if c.Filled && !c.Partial {
			e.alter(addedWithValues, c.Name)
		}
		c.Partial = true
	case c.DroppedMs == 0:
		c.DroppedMs = e.ms
	}
	return c
}

// clearColumn takes a statement that adds a column without values. If an earlier row has the
// column and no row lacks it, only the statement shows that it was dropped.
func (e *event) clearColumn(name string) {
	for i, c := range e.state.Columns {
		if c.Name == name && c.ID != 0 && c.DroppedMs == 0 && c.SinceMs < e.ms {
			e.alter(addedAgain, name)
			c.SinceMs = e.ms
			e.setColumn(i, c)
		}
	}
}

// fillColumn takes a statement that adds a column with values. Later rows may have been read.
func (e *event) fillColumn(name string) {
	known := e.state.Columns
	c := Column{Name: name, SinceMs: e.ms, Partial: hasRows(known)}
	i := slices.IndexFunc(known, func(c Column) bool { return c.Name == name })
	if i < 0 {
		i = len(known)
	} else {
		c = known[i]
	}
	if c.Filled = true; c.Partial || c.ID != 0 && c.SinceMs < e.ms {
		e.alter(addedWithValues, name)
	}
	if i < rows.MaxColumns {
		e.setColumn(i, c)
	}
}
