package change

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

var errNoSchema = errors.New(`it has neither a schema id nor the fields "schema" and "payload", so its types are unknown; ` +
	"set key.converter.schemas.enable and value.converter.schemas.enable to true, or use a converter with a schema registry")

// connectJSON decodes what Kafka Connect's JsonConverter writes with schemas.enable=true.
type connectJSON struct {
	only    []string // the top-level fields that are wanted; nil for all
	parser  fastjson.Parser
	schemas map[string]*connectSchema // by prefix
	// The schema is most of a record and seldom changes, so it is compared instead of parsed.
	prefix []byte // what the converter writes before a payload of last
	last   *connectSchema
}

func newConnectJSON(only ...string) *connectJSON {
	return &connectJSON{only: only, schemas: map[string]*connectSchema{}}
}

// decode returns a value that is valid until the next call.
func (c *connectJSON) decode(data []byte, a *typed.Arena) (rows.Datum, error) {
	payload, err := c.parse(data)
	if err != nil || isNull(payload) {
		return rows.Datum{}, err
	}
	v, err := c.last.value(payload, a.Quota())
	return rows.Datum{Type: &c.last.typ, Value: v}, err
}

// parse returns the payload. Unless that is null, it sets c.last.
func (c *connectJSON) parse(data []byte) (*fastjson.Value, error) {
	if rest, ok := bytes.CutPrefix(data, c.prefix); ok && c.last != nil && bytes.HasSuffix(rest, []byte("}")) {
		if payload, err := parseJSON(&c.parser, rest[:len(rest)-1]); err == nil {
			return payload, nil
		}
	}
	root, err := parseJSON(&c.parser, data)
	if err != nil {
		return nil, err
	}
	schema, payload := root.Get("schema"), root.Get("payload")
	switch {
	case schema == nil || payload == nil:
		return nil, errNoSchema
	case isNull(payload):
		return payload, nil
	}
	c.prefix = append(schema.MarshalTo(append(c.prefix[:0], `{"schema":`...)), `,"payload":`...)
	if c.last = c.schemas[string(c.prefix)]; c.last == nil {
		if c.last, err = compileConnect(schema, c.only, 0); err != nil {
			return nil, err
		}
		remember(c.schemas, string(c.prefix), c.last)
	}
	return payload, nil
}

// parseJSON returns errors that do not quote the data. The cause of a pause is shown to users who
// may not read the topic.
func parseJSON(p *fastjson.Parser, data []byte) (*fastjson.Value, error) {
	v, err := p.ParseBytes(data)
	if err != nil || !utf8.Valid(data) {
		return nil, errors.New("it is not valid JSON")
	}
	return v, nil
}

func isNull(v *fastjson.Value) bool { return v == nil || v.Type() == fastjson.TypeNull }

// eachMember calls visit for each member of an object, until it returns an error.
func eachMember(v *fastjson.Value, visit func(name []byte, v *fastjson.Value) error) error {
	object, err := v.Object()
	if err != nil {
		return fmt.Errorf("found %s instead of an object", v.Type())
	}
	object.Visit(func(name []byte, v *fastjson.Value) {
		if err == nil {
			err = visit(name, v)
		}
	})
	return err
}
