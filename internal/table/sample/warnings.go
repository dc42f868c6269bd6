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
	rows       int // that have fields, envelopes included
	canal      int
	// sources has the database.table of Canal's changes.
	sources map[string]bool
	// snapshotBegins says that a record is the first of one of Debezium's snapshots.
	snapshotBegins bool
	// blindUpdate says that an update of Debezium has no old row.
	blindUpdate bool
}

// LacksOldRows says why a table of Debezium is inexact.
const LacksOldRows = "Updates lack their old rows, so the table cannot notice most migrations that change values. " +
	"Use REPLICA IDENTITY FULL in PostgreSQL, and do not flatten the records. Then rebuild the table."

// OfPartitions returns a warning if a topic has more partitions than suit its table.
func OfPartitions(spec protocol.TableSpec, partitions int) []string {
	if spec.Mode != protocol.TableCanal || partitions <= 1 {
		return nil
	}
	return []string{"The topic has several partitions, which Canal's records do not order. " +
		"So a TRUNCATE or a change of a primary key pauses the table. Let Canal write to a topic with one partition."}
}

// Survey adds to p how a new table would not suit its topic, each time with the flag or the
// connector's setting that fits. registry is nil if it is off.
func (s Sample) Survey(ctx context.Context, t *table.Definition, registry table.Schemas, p *protocol.TablePreview) {
	v, d := survey{sources: map[string]bool{}}, rows.NewDecoder(registry, t.Spec.Topic, "")
	d.Values, d.Untyped = rows.Connect, true
	var arena typed.Arena
	var reader typedjson.Reader
	for i := range s.Records {
		arena.Reset()
		datum, err := d.Value(ctx, &s.Records[i], &arena)
		v.add(&s.Records[i], datum, err, &reader)
	}
	warnings := []string{v.ofFormat(t.Spec), v.ofSource(t.Spec), ofDeleted(t.Spec, s.Bounds)}
	// With several partitions, another one may have lost rows of a snapshot whose first row is
	// left.
	p.HasSnapshot = t.Spec.Mode == protocol.TableDebezium && v.snapshotBegins && len(s.Bounds) == 1
	if t.Spec.Mode == protocol.TableDebezium && (v.blindUpdate || v.rows > v.envelopes) {
		p.Doubts = append(p.Doubts, LacksOldRows)
	}
	p.Warnings = slices.Concat(p.Warnings, slices.DeleteFunc(warnings, func(w string) bool { return w == "" }), OfPartitions(t.Spec, len(s.Bounds)))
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
		v.rows++
		v.envelopes += count(rows.IsEnvelope(d.Type))
		v.blindUpdate = v.blindUpdate || string(member(d, "op").Value.Bytes) == "u" && !member(d, "before").Value.Valid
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
	v.rows++
	switch {
	case rows.IsEnvelopeJSON(j):
		v.envelopes++
		v.blindUpdate = v.blindUpdate || string(j.GetStringBytes("op")) == "u" && j.GetObject("before") == nil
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

// ofDeleted returns a warning if the topic of a last-value table has deleted records, or "".
func ofDeleted(spec protocol.TableSpec, bounds []table.Bounds) string {
	deleted := table.Deleted(bounds)
	if deleted == 0 || spec.Mode != protocol.TableLastValue {
		return ""
	}
	return fmt.Sprintf("Retention or a trim has deleted the first %d offsets of the topic, so the table lacks each key that has had no record since. "+
		"cleanup.policy=compact keeps the last record of each key.", deleted)
}
