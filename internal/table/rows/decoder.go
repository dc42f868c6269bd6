package rows

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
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

// A Decoder decodes the keys and values of one topic. It remembers which ids
// are unknown and which version of a subject is the last, so use a new one for
// each batch of work. It is not safe for concurrent use.
type Decoder struct {
	// Untyped says that no record of the topic is known to have had a schema. If the registry is
	// off, data that begins like a schema id then is bytes.
	Untyped bool

	registry   table.Schemas
	key, value part
	schemas    cache[schemaKey, foundSchema]
	decoders   cache[decoderKey, *compiled]
}

// A part is the keys or the values of a topic.
type part struct {
	header       string // that may have the schema id
	subject      string // by the topic's name
	plainSubject string // that types data without an id, or ""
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

type compiled struct {
	typed.Decoder
	typ typed.Type
	err error // why there is no Decoder
}

// NewDecoder returns a decoder. registry is nil if it is off. Unless subject is
// "", values without a schema id are JSON, typed by the subject's last version.
func NewDecoder(registry table.Schemas, topic, subject string) *Decoder {
	return &Decoder{
		registry: registry,
		key:      part{header: schema.KeyHeader, subject: topic + "-key"},
		value:    part{header: schema.ValueHeader, subject: topic + "-value", plainSubject: subject},
	}
}

// Key is like [Decoder.Value] for the record's key.
func (d *Decoder) Key(ctx context.Context, r *Record, a *typed.Arena) (Datum, error) {
	return d.decode(ctx, &d.key, r.Key, r.header(d.key.header), a)
}

// Value decodes a record's value into a. An error either wraps
// [ErrUnavailable], or says why the value does not decode.
func (d *Decoder) Value(ctx context.Context, r *Record, a *typed.Arena) (Datum, error) {
	return d.decode(ctx, &d.value, r.Value, r.header(d.value.header), a)
}

// Source returns the schema of a [Datum]'s type, or nil if the Decoder does not have it.
func (d *Decoder) Source(t *typed.Type) schema.Schema {
	for key, c := range d.decoders.entries {
		if t == &c.typ {
			return key.schema
		}
	}
	return nil
}

func (d *Decoder) decode(ctx context.Context, p *part, data, header []byte, a *typed.Arena) (Datum, error) {
	if data == nil {
		return Datum{}, nil
	}
	id, payload, hasID := split(data, header, a)
	if (!hasID || d.registry == nil && d.Untyped) && p.plainSubject == "" {
		return Datum{Value: typed.BytesValue(data)}, nil
	}
	datum, err := d.decodePayload(ctx, schemaKey{p, id}, payload, a)
	switch {
	case err == nil:
		return datum, nil
	case hasID:
		return Datum{}, fmt.Errorf("schema %v: %w", id, err)
	}
	return Datum{}, fmt.Errorf("subject %q: %w", p.plainSubject, err)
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
	if err == nil && found.encode {
		payload, err = found.schema.Encode(payload, "")
	}
	if err != nil {
		return Datum{}, err
	}
	c, err := d.compile(found.schema, payload)
	if err != nil {
		return Datum{}, err
	}
	v, err := c.Decode(payload, a)
	return Datum{&c.typ, v}, err
}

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
	c := new(compiled)
	if c.Decoder, c.err = s.(typed.Compiler).Compile(payload); c.err == nil {
		c.typ = c.Type()
	}
	d.decoders.put(key, c, countFields(c.typ))
	return c, c.err
}
