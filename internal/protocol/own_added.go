package protocol

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
)

// A field with the tag `own:"added"` was added to a released message, at any depth. It has no place
// among the other fields. Unless it is zero it follows the message, where earlier releases ignore
// it. So zero must mean what those releases mean.

// An addition is an added field on the wire.
type addition struct {
	Path  string // such as .Tables.3.Status.StoredBytes
	Value []byte // JSON
}

func isAdded(f reflect.StructField) bool { return f.Tag.Get("own") == "added" }

// typesWithAdded caches hasAdded.
var typesWithAdded sync.Map

// hasAdded reports whether values of a type can have added fields.
func hasAdded(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return t.Kind() == reflect.Slice && hasAdded(t.Elem())
	}
	if known, ok := typesWithAdded.Load(t); ok {
		return known.(bool)
	}
	has := false
	for i := range t.NumField() {
		has = has || isAdded(t.Field(i)) || hasAdded(t.Field(i).Type)
	}
	typesWithAdded.Store(t, has)
	return has
}

// addedFields returns the schema of what follows the other fields of a message.
func addedFields(message reflect.Type) []field {
	if !hasAdded(message) {
		return nil
	}
	const decoderBytes = 512 // about what encoding/json allocates for a value
	f := ownField("added fields", reflect.TypeFor[[]addition]())
	f.optional, f.memory = true, decoderBytes
	return []field{f}
}

// eachAdded calls visit with each added field of v, which is at path.
func eachAdded(v reflect.Value, path string, visit func(path string, field reflect.Value)) {
	switch {
	case !hasAdded(v.Type()):
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			eachAdded(v.Index(i), path+"."+strconv.Itoa(i), visit)
		}
	default:
		for i := range v.NumField() {
			if f := v.Type().Field(i); isAdded(f) {
				visit(path+"."+f.Name, v.Field(i))
			} else if hasAdded(f.Type) {
				eachAdded(v.Field(i), path+"."+f.Name, visit)
			}
		}
	}
}

// additions returns the added fields of a message that are not zero.
func additions(message reflect.Value) (all []addition) {
	eachAdded(message, "", func(path string, field reflect.Value) {
		if field.IsZero() {
			return
		}
		value, err := json.Marshal(field.Interface())
		if err != nil {
			panic(fmt.Sprintf("protocol: the field %s of %s is not JSON: %v", path, message.Type(), err))
		}
		all = append(all, addition{path, value})
	})
	return all
}

// readAdded reads what follows the other fields of a message. It ignores a field that it does not
// know, or whose value has another type.
func readAdded(b *kbin.Reader, message reflect.Value) {
	if len(b.Src) == 0 || !hasAdded(message.Type()) {
		return
	}
	fields := map[string]reflect.Value{}
	eachAdded(message, "", func(path string, field reflect.Value) { fields[path] = field })
	for n := b.ArrayLen(); n > 0 && b.Ok(); n-- {
		path, value := b.String(), b.Bytes()
		if field, ok := fields[path]; ok && json.Unmarshal(value, field.Addr().Interface()) != nil {
			field.SetZero()
		}
	}
}
