package protocol

import (
	"errors"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
)

// ErrLongString is why [AppendRequest] has returned nil.
var ErrLongString = errors.New("the request has a string of more than 32,767 bytes, which Kafka's protocol cannot carry")

// AppendResponseBody appends a response to its header. It truncates strings that are too long for
// the protocol. A client can cause one, since an error message may quote a name of that length.
func AppendResponseBody(header []byte, resp kmsg.Response) []byte {
	if frame := resp.AppendTo(header); frame != nil {
		return frame
	}
	truncateStrings(reflect.ValueOf(resp))
	return resp.AppendTo(header)
}

func truncateStrings(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		if v.Len() > maxString {
			v.SetString(humanize.Truncate(v.String(), maxString-len("…")))
		}
	case reflect.Pointer:
		if text, ok := reflect.TypeAssert[*string](v); ok && text != nil && len(*text) > maxString {
			v.Set(reflect.ValueOf(new(*text))) // the response may share the original with its source
		}
		truncateStrings(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			truncateStrings(v.Index(i))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				truncateStrings(value)
			}
		}
	}
}
