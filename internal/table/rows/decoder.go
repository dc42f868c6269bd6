package rows

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
	"ottla/internal/schema/typedjson"
	"ottla/internal/table"
)

var (
	// ErrUnavailable says that a schema cannot be looked up now. The record is
	// not at fault, and must be tried again.
	ErrUnavailable = errors.New("waiting for the schema registry")

	errNoRegistry = fmt.Errorf("%w: it is off; set ottla.schema.registry.listener on every broker", ErrUnavailable)
)

// A Datum is a decoded key or value.
type Datum struct {
	// Type is nil if there is no schema. Value then is null, or has the bytes.
	// The pointer stays the same while the Decoder caches the schema, so it can
	// be the key of what is derived from the type.
	Type  *typed.Type
	Value typed.Value
}

// Values says which values [Decoder.Value] decodes.
type Values int

// Each choice but the last includes those before it.
const (
	Registered Values = iota // those with a schema id, and JSON if there is a subject
	Connect                  // JSON with a schema of Kafka Connect
	JSON                     // all others, as JSON objects whose types are inferred
	None
)

// A Decoder decodes the keys and values of one topic. It remembers which ids
// are unknown and which version of a subject is the last, so use a new one for
// each batch of work. It is not safe for concurrent use. Set its fields before its first use.
type Decoder struct {
	Values Values
	// Untyped says that no record of the topic is known to have had a schema id. If the registry is
	// off, data that begins like one then has none.
	Untyped bool
	// Table is the table's schema. JSON without a schema keeps the types of its columns.
	Table typed.Type

	registry             table.Schemas
	key, value, envelope part
	schemas              cache[schemaKey, foundSchema]
	decoders             cache[decoderKey, *compiled]
	reader               typedjson.Reader
	envelopes            envelopes
}

// A part is the keys or the values of a topic.
type part struct {
	header       string // that may have the schema id
	subject      string // by the topic's name
	plainSubject string // that types data without an id, or ""
	strict       bool   // JSON must fit its schema, and gets no ExtraColumn from that
	connect      connectParser
	inference    *inference // nil until it is needed
}

type schemaKey struct {
	part *part
	id   schema.ID // zero for the part's plainSubject
}

type foundSchema struct {
	schema schema.Schema
	encode bool  // the data is plain JSON, and the schema is of another format
	err    error // wraps table.ErrNoSchema
}

type decoderKey struct {
	schema  schema.Schema
	message string
}

// compiled is what was compiled for the values of one type.
type compiled struct {
	typed.Decoder
	typ typed.Type
	err error // why there is no Decoder

	plan     *typedjson.Plan              // for JSON; in another format it is nil until it is needed
	isJSON   bool                         // plan is the Decoder
	extended typed.Type                   // see extendedType
	declared map[string]typed.Declaration // see declarations
}

func newCompiled(d typed.Decoder) *compiled {
	c := &compiled{Decoder: d, typ: d.Type()}
	c.plan, c.isJSON = d.(*typedjson.Plan)
	return c
}

// declarations returns those of the fields; nil in Protobuf and JSON Schema.
func (c *compiled) declarations() map[string]typed.Declaration {
	if declarer, ok := c.Decoder.(typed.Declarer); ok && c.declared == nil {
		c.declared = declarer.Declaration().Fields
	}
	return c.declared
}

// NewDecoder returns a decoder. registry is nil if it is off. Unless subject is
// "", values without a schema id are JSON, typed by the subject's last version.
func NewDecoder(registry table.Schemas, topic, subject string) *Decoder {
	return &Decoder{
		registry: registry,
		key:      part{header: schema.KeyHeader, subject: topic + "-key", strict: true},
		envelope: part{header: schema.ValueHeader, subject: topic + "-value", strict: true},
		value:    part{header: schema.ValueHeader, subject: topic + "-value", plainSubject: subject},
	}
}

// Value decodes a record's value into a, and sets a.Omitted. The result is zero for a tombstone,
// and for JSON whose payload is null. An error either wraps [ErrUnavailable], or says why the value
// does not decode.
func (d *Decoder) Value(ctx context.Context, r *Record, a *typed.Arena) (Datum, error) {
	if a.Omitted = false; r.Value == nil || d.Values == None {
		return Datum{Value: nullable(r.Value)}, nil
	}
	p := &d.value
	id, payload, hasID := split(r.Value, r.header(p.header), a)
	switch {
	case hasID && (d.registry != nil || !d.Untyped || p.plainSubject != ""):
		return d.decodeByID(ctx, p, id, payload, a)
	case p.plainSubject == "":
		return d.decodeJSON(r.Value, a)
	}
	datum, err := d.decodePayload(ctx, schemaKey{part: p}, payload, a)
	if err != nil {
		return Datum{}, fmt.Errorf("subject %q: %w", p.plainSubject, err)
	}
	return datum, nil
}

func (d *Decoder) decodeByID(ctx context.Context, p *part, id schema.ID, payload []byte, a *typed.Arena) (Datum, error) {
	datum, err := d.decodePayload(ctx, schemaKey{p, id}, payload, a)
	if err != nil {
		return Datum{}, fmt.Errorf("schema %v: %w", id, err)
	}
	return datum, nil
}

// split is [schema.Split] without its allocation. If there is no id, the payload is data.
func split(data, header []byte, a *typed.Arena) (id schema.ID, payload []byte, ok bool) {
	if id, indexes, ok := schema.SplitHeader(header); ok && id != (schema.ID{}) {
		if len(indexes) > 0 {
			data = append(append(a.Bytes(len(indexes) + len(data))[:0], indexes...), data...)
		}
		return id, data, true
	}
	if id, payload, ok := schema.SplitNumber(data); ok {
		return id, payload, true
	}
	return schema.ID{}, data, false
}

func (d *Decoder) decodePayload(ctx context.Context, key schemaKey, payload []byte, a *typed.Arena) (Datum, error) {
	found, err := d.find(ctx, key)
	if err != nil {
		return Datum{}, err
	}
	var text []byte // JSON that is read as it is
	if found.encode {
		if encoded, err := found.schema.Encode(payload, ""); err == nil {
			payload = encoded
		} else { // As much of it as fits the type becomes columns.
			text, payload = payload, firstMessage
		}
	}
	c, err := d.compile(found.schema, payload)
	if err != nil {
		return Datum{}, err
	}
	if key.part == &d.envelope {
		d.envelopes.declared = c.declarations()
	}
	switch {
	case c.isJSON:
		text = payload
	case text == nil:
		v, err := c.Decode(payload, a)
		return Datum{&c.typ, v}, err
	case c.plan == nil:
		c.plan = typedjson.Of(c.typ)
	}
	tree, err := d.reader.Parse(text)
	if err != nil {
		return Datum{}, err
	}
	return d.readJSON(key.part, c, tree, a)
}

// firstMessage is a payload that selects the type which Encode uses, in each format.
var firstMessage = []byte{0}

func (d *Decoder) find(ctx context.Context, key schemaKey) (foundSchema, error) {
	found, ok := d.schemas.get(key)
	if ok {
		return found, found.err
	}
	if d.registry == nil {
		return found, errNoRegistry
	}
	plain := key.id == schema.ID{}
	if plain {
		var format schema.Type
		found.schema, format, found.err = d.registry.Latest(ctx, key.part.plainSubject)
		found.encode = format != schema.JSON
	} else {
		found.schema, found.err = d.registry.Schema(ctx, key.id, key.part.subject)
		if named := key.part.plainSubject; named != "" && errors.Is(found.err, table.ErrNoSchema) {
			found.schema, found.err = d.registry.Schema(ctx, key.id, named)
		}
	}
	// A missing subject is waited for. It is no fault of the records, and would spoil them all.
	if found.err != nil && (plain || !errors.Is(found.err, table.ErrNoSchema)) {
		return found, fmt.Errorf("%w: %w", ErrUnavailable, found.err)
	}
	d.schemas.put(key, found, 0)
	return found, found.err
}

func (d *Decoder) compile(s schema.Schema, payload []byte) (*compiled, error) {
	message, err := s.PayloadName(payload)
	if err != nil {
		return nil, err
	}
	key := decoderKey{s, message}
	if c, ok := d.decoders.get(key); ok {
		return c, c.err
	}
	decoder, err := s.(typed.Compiler).Compile(payload)
	c := &compiled{err: err}
	if err == nil {
		c = newCompiled(decoder)
	}
	d.decoders.put(key, c, countFields(c.typ))
	return c, c.err
}
