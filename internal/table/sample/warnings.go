package sample

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/valyala/fastjson"

	"ottla/internal/protocol"
	"ottla/internal/schema"
	"ottla/internal/schema/typed"
	"ottla/internal/schema/typedjson"
	"ottla/internal/table"
	"ottla/internal/table/rows"
)

// A survey counts the values of a sample by their format.
type survey struct {
	values     int // that are not null
	unknownIDs int // begin like a schema id that the registry lacks
	ids        int // begin like a schema id, while the registry is off
	objects    int // JSON objects without a schema
	envelopes  int // Debezium's, in any format
	canal      int
	// sources has the database.table of Canal's changes.
	sources map[string]bool
	// snapshotBegins says that a record is the first of one of Debezium's snapshots.
	snapshotBegins bool
}

// Warnings returns how a new table would not suit its topic, each with the flag or the connector's
// setting that fits. They are sentences. registry is nil if it is off.
func (s Sample) Warnings(ctx context.Context, t *table.Definition, registry table.Schemas) []string {
	v, d := survey{sources: map[string]bool{}}, rows.NewDecoder(registry, t.Spec.Topic, "")
	d.Values, d.Untyped = rows.Connect, true
	var arena typed.Arena
	var reader typedjson.Reader
	for i := range s.Records {
		arena.Reset()
		datum, err := d.Value(ctx, &s.Records[i], &arena)
		v.add(&s.Records[i], datum, err, &reader)
	}
	all := []string{v.ofFormat(t.Spec), v.ofSource(t.Spec), v.ofDeleted(t.Spec, s.Bounds)}
	return slices.DeleteFunc(all, func(w string) bool { return w == "" })
}

func (v *survey) add(r *rows.Record, d rows.Datum, err error, reader *typedjson.Reader) {
	if err == nil && !d.Value.Valid {
		return
	}
	v.values++
	_, _, hasID := schema.SplitNumber(r.Value)
	switch {
	case errors.Is(err, table.ErrNoSchema):
		v.unknownIDs++
	case err != nil:
	case d.Type != nil:
		v.envelopes += count(rows.IsEnvelope(d.Type))
		v.sawSnapshot(member(member(d, "source"), "snapshot").Value.Bytes)
	case hasID:
		v.ids++
	default:
		if j, err := reader.Parse(r.Value); err == nil && j.Type() == fastjson.TypeObject {
			v.addObject(j)
		}
	}
}

func (v *survey) addObject(j *fastjson.Value) {
	v.objects++
	switch {
	case rows.IsEnvelopeJSON(j):
		v.envelopes++
		v.sawSnapshot(j.GetStringBytes("source", "snapshot"))
	case j.Exists("isDdl") && j.Exists("type"):
		if v.canal++; !j.GetBool("isDdl") && len(j.GetArray("data")) > 0 {
			v.sources[string(j.GetStringBytes("database"))+"."+string(j.GetStringBytes("table"))] = true
		}
	}
}

// sawSnapshot takes source.snapshot of an envelope. Source: Debezium's SnapshotRecord.
func (v *survey) sawSnapshot(marker []byte) {
	v.snapshotBegins = v.snapshotBegins || string(marker) == "first" || string(marker) == "first_in_data_collection"
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// member returns a field of a struct, or null.
func member(d rows.Datum, name string) rows.Datum {
	if !d.Value.Valid || d.Type.Kind != typed.Struct || d.Type.Index(name) < 0 {
		return rows.Datum{}
	}
	i := d.Type.Index(name)
	return rows.Datum{Type: &d.Type.Fields[i].Type, Value: d.Value.Items[i]}
}

// ofFormat returns the most important warning about the format of the values, or "".
func (v *survey) ofFormat(spec protocol.TableSpec) string {
	say := func(n int, rest string) string { return fmt.Sprintf("%d of %d sampled values %s", n, v.values, rest) }
	mode, orBytes := spec.Mode, " If they are other bytes, use --values bytes."
	if mode == protocol.TableDebezium {
		orBytes = ""
	}
	switch {
	case v.canal > 0 && mode != protocol.TableCanal && mode != protocol.TableAppend:
		return say(v.canal, "are Canal's flat JSON. For the rows of the database table, use --mode canal.")
	case v.envelopes > 0 && mode != protocol.TableDebezium && mode != protocol.TableAppend:
		return say(v.envelopes, "are Debezium's envelopes. For the rows of the database table, use --mode debezium.")
	case mode == protocol.TableCanal && v.canal < v.values:
		return say(v.values-v.canal, "are not Canal's flat JSON. Set canal.mq.flatMessage=true in Canal, or choose another --mode.")
	case mode == protocol.TableCanal || spec.Values == protocol.BytesValues:
	case v.ids > 0:
		return say(v.ids, "begin like a schema id, but the schema registry is off. To decode them, set ottla.schema.registry.listener on every broker."+orBytes)
	case v.unknownIDs > 0:
		return say(v.unknownIDs, "begin like the id of a schema that the registry lacks. To decode them, see `ottla schema import`."+orBytes)
	case v.objects > 0 && mode == protocol.TableDebezium:
		return say(v.objects, "have no schema, so types are inferred: dates and times become numbers, and decimals become base64. "+
			"For exact types, set key.converter.schemas.enable=true and value.converter.schemas.enable=true in the connector, with a new topic.")
	case mode == protocol.TableDebezium || spec.Subject != "" || spec.Values == protocol.JSONValues:
	case v.objects > 0:
		return say(v.objects, "are JSON without a schema, and stay bytes in the column _raw. For typed columns, use --values json.")
	}
	return ""
}

// ofSource returns a warning about the tables in a topic of Canal, or "".
func (v *survey) ofSource(spec protocol.TableSpec) string {
	const listed = 10
	names := slices.Sorted(maps.Keys(v.sources))
	list := fmt.Sprintf("%.1000s", strings.Join(names[:min(len(names), listed)], ", "))
	if len(names) > listed {
		list += fmt.Sprintf(" and %d more", len(names)-listed)
	}
	switch {
	case spec.Mode != protocol.TableCanal || v.sources[spec.SourceTable]:
	case spec.SourceTable == "" && len(names) > 1:
		return fmt.Sprintf("The topic has changes of several tables: %s. Choose one with --source-table.", list)
	case spec.SourceTable != "" && len(names) > 0:
		return fmt.Sprintf("No sampled record is of the table %s. --source-table takes one exact name, and no pattern. The sample has %s.", spec.SourceTable, list)
	case strings.ContainsAny(spec.SourceTable, `*?\[|`):
		return fmt.Sprintf("--source-table takes one exact name, and %s looks like a pattern.", spec.SourceTable)
	}
	return ""
}

// ofDeleted returns a warning about records that a current-state table needs and the topic has
// deleted, or "".
func (v *survey) ofDeleted(spec protocol.TableSpec, bounds []table.Bounds) string {
	var deleted int64
	for _, b := range bounds {
		deleted += b.Start
	}
	if deleted == 0 || spec.Mode == protocol.TableAppend || v.snapshotBegins {
		return ""
	}
	cause := fmt.Sprintf("Retention or a trim has deleted the first %d offsets of the topic", deleted)
	switch spec.Mode {
	case protocol.TableDebezium:
		return cause + ". If they had Debezium's snapshot, the table lacks each row that has not changed since. " +
			"Have the connector send all rows again, by the signal execute-snapshot or a restart with snapshot.mode=always. cleanup.policy=compact keeps a snapshot."
	case protocol.TableCanal:
		return cause + ", so the table lacks each row that has not changed since. Canal takes no snapshots."
	}
	return cause + ", so the table lacks each key that has had no record since. cleanup.policy=compact keeps the last record of each key."
}
