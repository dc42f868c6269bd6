package change

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// Canal is the format of Canal's flat JSON. It skips the changes of all tables but source, which is
// database.table. If source is empty, the topic must have the changes of only one table.
// Source: Canal's FlatMessage and MQMessageUtils.
func Canal(source string) Format {
	return &canal{source: source, tables: map[string]*canalTable{}}
}

type canal struct {
	source string
	parser fastjson.Parser
	tables map[string]*canalTable // by the JSON of mysqlType and pkNames
	buffer []byte
}

// A canalTable is one version of the source table's definition.
type canalTable struct {
	layout
	types  []mysqlType // one for each field
	byName map[string]int
}

const onePartition = "let Canal write the table to a topic with one partition"

var (
	errNotFlat = errors.New("the value is not Canal's flat JSON; set canal.mq.flatMessage=true")
	// Canal sends such an update only to the partition of the new key.
	errMoved = errors.New("a row's primary key was changed, which has no order across partitions; " + onePartition)
)

// A Move is a change of a key in several partitions, which the [State] of an older table may have.
// Unless it is Done, the row of the old key may still be unread.
type Move struct {
	Done bool `json:"d,omitempty"`
}

func (f *canal) decode(_ context.Context, r *rows.Record, e *event) error {
	message, err := parseJSON(&f.parser, r.Value)
	if err != nil || !message.Exists("isDdl") || !message.Exists("type") {
		return errNotFlat
	}
	e.ms = cmp.Or(message.GetInt64("es"), e.ms)
	e.at, e.origin = Moment{Ms: e.ms}, fromSeconds
	source := string(message.GetStringBytes("database")) + "." + string(message.GetStringBytes("table"))
	ours := source == cmp.Or(f.source, e.State.Source, source)
	switch {
	case message.GetBool("isDdl"), string(message.GetStringBytes("type")) == "QUERY": // as for DROP DATABASE
		return canalDDL(message, e, ours)
	case len(message.GetArray("data")) == 0, !ours && f.source != "":
		return nil
	case !ours:
		return fmt.Errorf("the topic has changes of both %.200q and %.200q; create a table for each, and name its source table", e.State.Source, source)
	case e.ms < e.State.ClearedMs:
		return errCleared
	}
	e.State.Source = source
	t, err := f.table(message)
	if err != nil {
		return err
	}
	e.layout = &t.layout
	return t.decodeRows(message, e)
}

func (f *canal) table(message *fastjson.Value) (*canalTable, error) {
	if message.GetObject("mysqlType") == nil {
		return nil, errNotFlat
	}
	if len(message.GetArray("pkNames")) == 0 {
		return nil, errors.New("the source table has no primary key; add one, or use an append table")
	}
	f.buffer = message.Get("pkNames").MarshalTo(message.Get("mysqlType").MarshalTo(f.buffer[:0]))
	if t := f.tables[string(f.buffer)]; t != nil {
		return t, nil
	}
	t := &canalTable{byName: map[string]int{}}
	message.GetObject("mysqlType").Visit(func(name []byte, v *fastjson.Value) {
		column := parseMySQLType(string(v.GetStringBytes()))
		t.columns = append(t.columns, Column{Name: canalName(string(name)), Form: column.form})
		t.byName[string(name)] = len(t.fields)
		t.fields, t.types = append(t.fields, typed.Field{Name: string(name), Type: column.typ}), append(t.types, column)
	})
	for _, name := range message.GetArray("pkNames") {
		i, ok := t.byName[string(name.GetStringBytes())]
		if !ok {
			return nil, fmt.Errorf("the key's column %.100q is not in mysqlType", name.GetStringBytes())
		}
		t.key = append(t.key, i)
	}
	remember(f.tables, string(f.buffer), t)
	return t, nil
}

func (t *canalTable) decodeRows(message *fastjson.Value, e *event) error {
	data, kind, op := message.GetArray("data"), message.GetStringBytes("type"), opUpsert
	var old []*fastjson.Value
	switch string(kind) {
	case "INSERT":
	case "UPDATE":
		old = message.GetArray("old")
	case "DELETE":
		op = opDelete
	default:
		return fmt.Errorf("the type %.20q is unknown", kind)
	}
	if len(old) > 0 && len(old) != len(data) {
		return fmt.Errorf(`"data" has %d rows, but "old" has %d`, len(data), len(old))
	}
	for i, row := range data {
		after := e.add(op)
		if err := t.decodeColumns(row, after, &e.arena); err != nil {
			return err
		}
		switch e.last().isNew = string(kind) == "INSERT"; {
		case op == opDelete:
			copy(e.addBefore(), after)
		case len(old) > 0:
			if err := t.decodeOld(old[i], row, after, e); err != nil {
				return err
			}
		}
		if e.arena.Size() > maxEventBytes {
			return errLargeEvent
		}
	}
	return nil
}

// decodeOld takes the changed columns of the last change, which has set a row to after.
func (t *canalTable) decodeOld(old, row *fastjson.Value, after []typed.Value, e *event) error {
	if !t.keyChanged(old, row) {
		before := e.addBefore()
		copy(before, after)
		return t.decodeColumns(old, before, &e.arena)
	}
	e.last().isNew = true
	e.doubt(e.options.Partitions > 1, errMoved)
	before := e.add(opDelete)
	copy(before, after)
	err := t.decodeColumns(old, before, &e.arena)
	copy(e.addBefore(), before)
	return err
}

// keyChanged compares the values, since old also has the columns that changed in an earlier row.
func (t *canalTable) keyChanged(old, row *fastjson.Value) bool {
	return slices.ContainsFunc(t.key, func(i int) bool {
		name := t.fields[i].Name
		return old.Exists(name) && !bytes.Equal(old.GetStringBytes(name), row.GetStringBytes(name))
	})
}

// decodeColumns sets the items of the columns that row has.
func (t *canalTable) decodeColumns(row *fastjson.Value, items []typed.Value, a *typed.Arena) error {
	err := eachMember(row, func(name []byte, v *fastjson.Value) error {
		i, ok := t.byName[string(name)]
		if !ok {
			return fmt.Errorf("the column %.100q is not in mysqlType", name)
		}
		if isNull(v) {
			items[i] = typed.Value{}
		} else if items[i], ok = t.types[i].parse(v.GetStringBytes(), a); !ok || v.Type() != fastjson.TypeString {
			return fmt.Errorf("the value of the column %.100q is not of its type, %.100q", name, t.types[i].declaration)
		}
		return nil
	})
	for _, i := range t.key {
		if err == nil && !items[i].Valid {
			err = fmt.Errorf("the key's column %.100q is missing, null or an invalid date; binlog_row_image must be FULL", t.fields[i].Name)
		}
	}
	return err
}
