package serde

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
)

// asDescriptor returns a schema as a FileDescriptorProto in base64, as the serializers for Python
// and .NET register it.
func asDescriptor(t testing.TB, text string, refersTo ...imported) string {
	t.Helper()
	d, err := parseProtobuf(t.Context(), &source{text: text, imported: refersTo})
	if err != nil {
		t.Fatal(err)
	}
	descriptor := protodesc.ToFileDescriptorProto(d.(*protobufSchema).file)
	descriptor.Name = new("shop/file.proto")
	b, err := proto.Marshal(descriptor)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(b)
}

// TestStoredForms decodes the same messages by each form in which registries store their schema.
func TestStoredForms(t *testing.T) {
	const (
		head   = `syntax = "proto3"; package shop.v1; `
		nested = `message Line { string sku = 1; int32 count = 2; } message Note { string text = 1; }`
		short  = head + `message Order { map<string, string> user_labels = 1; ` + nested + `}`
		long   = head + `message Order { repeated .shop.v1.Order.UserLabelsEntry user_labels = 1;
			message UserLabelsEntry { option map_entry = true; string key = 1; string value = 2; } ` + nested + `}`
		importer = head + `import "order.proto"; import "google/protobuf/timestamp.proto"; import "google/type/date.proto";
			message Cart { Order order = 1; google.protobuf.Timestamp at = 2; google.type.Date day = 3; }`

		order, orderJSON = "\x0a\x06\x0a\x01k\x12\x01v", `{"userLabels":{"k":"v"}}`
		line, lineJSON   = "\x0a\x01a\x10\x07", `{"sku":"a","count":7}`
		note, noteJSON   = "\x0a\x01n", `{"text":"n"}`
	)
	inOrder := func(index byte) string { return string([]byte{4, 0, 2 * index}) } // zigzag: [0, index]
	type message struct{ payload, name, want string }
	check := func(form, schema string, refersTo []imported, messages ...message) {
		d, err := parse(t.Context(), &source{kind: sr.TypeProtobuf, text: schema, imported: refersTo})
		if err != nil {
			t.Errorf("%s: %v", form, err)
			return
		}
		for _, m := range messages {
			if got, name, err := d.decode([]byte(m.payload)); err != nil || name != "shop.v1."+m.name || string(got) != m.want {
				t.Errorf("%s: got %s %s, %v; want %s %s", form, name, got, err, m.name, m.want)
			}
		}
	}
	for form, c := range map[string]struct {
		schema string
		line   byte // its index in Order
	}{
		"map field":      {short, 0},
		"explicit entry": {long, 1},
		"descriptor":     {asDescriptor(t, short), 1},
	} {
		check(form, c.schema, nil, message{"\x00" + order, "Order", orderJSON},
			message{inOrder(c.line) + line, "Order.Line", lineJSON}, message{inOrder(c.line+1) + note, "Order.Note", noteJSON})
		refersTo, cart := []imported{{"order.proto", c.schema}}, message{"\x00\x0a\x08" + order, "Cart", `{"order":` + orderJSON + `}`}
		check(form+", imported by text", importer, refersTo, cart)
		check(form+", imported by a descriptor", asDescriptor(t, importer, refersTo...), refersTo, cart)
	}
	check("map field, index of the descriptor", short, nil, message{inOrder(2) + note, "Order.Note", noteJSON})
}

func TestUnusableProtobufSchemas(t *testing.T) {
	for schema, want := range map[string]string{
		"bm90IGEgZGVzY3JpcHRvcg==": "base64, but not a Protobuf descriptor",
		`syntax = "proto3"; message A { repeated MEntry m = 1; message MEntry { option map_entry = true; string key = 1; } }`: "invalid map",
		`message A { option map_entry; }`: "syntax error",
	} {
		if _, err := decode(t, sr.TypeProtobuf, schema, []byte{0}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", schema, err, want)
		}
	}
}
