package change

import (
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
)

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

// parseNumber rounds floats correctly, which fastjson does not.
func parseNumber(kind typed.Kind, text []byte) (typed.Value, bool) {
	bits := 64
	if kind == typed.Int || kind == typed.Float {
		bits = 32
	}
	if kind == typed.Float || kind == typed.Double {
		f, err := strconv.ParseFloat(string(text), bits)
		return typed.FloatValue(f), err == nil
	}
	n, err := strconv.ParseInt(string(text), 10, bits)
	return typed.IntValue(n), err == nil && (kind == typed.Int || kind == typed.Long)
}
