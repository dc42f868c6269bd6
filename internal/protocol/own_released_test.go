package protocol

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestReleasedMessages: ottla's own messages are written and read byte for byte as by the release
// that a rolling upgrade starts from.
//
// Each line of own_messages.txt has a message's type, its body in hex, and its fields as JSON. The
// codec of commit f02459cb wrote them: each message once with all fields zero, and once filled by
// [filler]. A line never changes, since an added field that is zero takes no bytes.
func TestReleasedMessages(t *testing.T) {
	types := map[string]reflect.Type{}
	for _, api := range ownAPIs {
		for _, m := range []any{api.request(), api.request().ResponseKind()} {
			types[deref(m).Type().Name()] = deref(m).Type()
		}
	}
	text, err := os.ReadFile("testdata/own_messages.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		columns := strings.Split(line, "\t")
		name, fields := columns[0], columns[2]
		body, err := hex.DecodeString(columns[1])
		if err != nil {
			t.Fatal(err)
		}
		t.Run(name, func(t *testing.T) {
			type message interface {
				AppendTo([]byte) []byte
				ReadFrom([]byte) error
			}
			sent, read := reflect.New(types[name]).Interface().(message), reflect.New(types[name]).Interface().(message)
			if err := json.Unmarshal([]byte(fields), sent); err != nil {
				t.Fatal(err)
			}
			if got := sent.AppendTo(nil); !bytes.Equal(got, body) {
				t.Errorf("%+v is written as\n%x, want\n%x", sent, got, body)
			}
			// Compare the encodings, because an empty array is not read as nil.
			if err := read.ReadFrom(body); err != nil || !bytes.Equal(read.AppendTo(nil), body) {
				t.Errorf("%x is read as %+v, %v; want %+v", body, read, err, sent)
			}
			if req, isRequest := sent.(kmsg.Request); isRequest {
				if _, err := Decode(RequestHeader{Key: req.Key()}, body); err != nil {
					t.Errorf("%x is refused: %v", body, err)
				}
			}
		})
	}
}
