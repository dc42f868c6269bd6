package change

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/internal/table/rows"
)

// An identity is what a change from a database's log has each time that a connector sends it. It is
// zero for other records, of which nothing tells whether they are repeated.
type identity struct {
	Moment
	source string
	hash   uint64 // It is stored in tables, so it must never change.
	// alias is a second hash, which holds when another server sends the change; 0 without a GTID.
	alias uint64
}

func (*lastValue) identify(context.Context, *rows.Record, *typed.Arena) (identity, error) {
	return identity{}, nil
}

// identify leaves out "id" and "ts", which Canal sets when it sends a message, and the types, which
// it may take from today's table.
func (f *canal) identify(_ context.Context, r *rows.Record, _ *typed.Arena) (identity, error) {
	message, err := parseJSON(&f.parser, r.Value)
	if err != nil || message.GetInt64("es") <= 0 {
		return identity{}, err
	}
	f.buffer = f.buffer[:0]
	for _, name := range []string{"es", "database", "table", "type", "sql", "data", "old"} {
		if v := message.Get(name); v != nil {
			f.buffer = v.MarshalTo(f.buffer)
		}
	}
	return identity{Moment: Moment{Ms: message.GetInt64("es")}, hash: hashKey(string(f.buffer))}, nil
}

// identify takes the key, and the place in the log. For PostgreSQL and MySQL that is the position;
// other fields of their "source" differ after a restart. For other connectors it is all of
// "source". Neither that nor a GTID need tell a transaction's changes apart, so the rows count too,
// unless their types are inferred, and so depend on earlier records.
func (f *debezium) identify(ctx context.Context, r *rows.Record, a *typed.Arena) (identity, error) {
	envelope, err := f.decoder.Envelope(ctx, r, a)
	op, source := string(member(envelope, "op").Value.Bytes), member(envelope, "source")
	var e event
	if readSource(source, op == "r", &e); e.origin != fromLog {
		return identity{}, err
	}
	common := fmt.Appendln(nil, op, e.source, e.at.Ms)
	switch key, err := f.decoder.Key(ctx, r, a); {
	case errors.Is(err, rows.ErrUnavailable):
		return identity{}, err
	case err == nil && isStruct(key):
		common = appendFields(common, key)
	default:
		common = append(common, r.Key...)
	}
	withRows := func(place []byte) uint64 {
		if !f.decoder.Inferred() {
			place = appendFields(appendFields(place, member(envelope, "before")), member(envelope, "after"))
		}
		return hashKey(string(place))
	}
	id := identity{Moment: e.at, source: e.source}
	if e.at.Position == 0 {
		id.hash = withRows(appendFields(common, source))
		return id, nil
	}
	id.hash = hashKey(string(fmt.Appendln(common, e.at.Position, e.row)))
	if gtid := member(source, "gtid").Value.Bytes; len(gtid) > 0 {
		id.alias = withRows(append(common, gtid...))
	}
	return id, nil
}

// appendFields leaves out null, since an inferred type gets further fields.
func appendFields(dst []byte, d rows.Datum) []byte {
	if d.Type == nil || !isStruct(d) {
		return dst
	}
	for i, v := range d.Value.Items {
		if v.Valid {
			dst = datafile.Pack(append(dst, d.Type.Fields[i].Name...), v)
		}
	}
	return dst
}
