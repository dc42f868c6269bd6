package formats

import (
	"encoding/base64"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"ottla/internal/schema"
)

// A schema that was taken over is served in each format, although ottla would not register it.
func TestConvertInvalidStoredSchema(t *testing.T) {
	source := schema.Source{Type: schema.Protobuf, Text: `syntax = "proto3"; package shop;
		message Order {
			enum Payment { NONE = 0; CARD = 1; }
			enum Delivery { NONE = 0; }
			Payment payment = 1 [deprecated = true, (audit) = "yes"];
			Delivery delivery = 2 [json_name = "how"];
		}`}
	if _, err := convert(source); err == nil {
		t.Error("it is accepted as a new schema")
	}
	var got, want descriptorpb.FileDescriptorProto
	if err := prototext.Unmarshal([]byte(`name: "default" package: "shop" syntax: "proto3" message_type {
		name: "Order"
		field { name: "payment" number: 1 label: LABEL_OPTIONAL type_name: "Payment" options { deprecated: true } }
		field { name: "delivery" number: 2 label: LABEL_OPTIONAL type_name: "Delivery" json_name: "how" }
		enum_type { name: "Payment" value { name: "NONE" number: 0 } value { name: "CARD" number: 1 } }
		enum_type { name: "Delivery" value { name: "NONE" number: 0 } } }`), &want); err != nil {
		t.Fatal(err)
	}
	source.Stored = true
	for range 2 { // the text, and its descriptor
		text, err := convert(source)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := base64.StdEncoding.DecodeString(text); err != nil || proto.Unmarshal(b, &got) != nil || !proto.Equal(&got, &want) {
			t.Errorf("%s is\n%v\nwant\n%v", text, &got, &want)
		}
		source.Text = text
	}
	const avro = `{"type":"record","name":"A","fields":[{"name":"a","type":"Undefined"}]}`
	if text, err := convert(schema.Source{Type: schema.Avro, Text: avro, Stored: true}); text != avro {
		t.Errorf("Avro without references is resolved as %q, %v", text, err)
	}
	if _, err := convert(schema.Source{Type: schema.Protobuf, Text: "message {", Stored: true}); err == nil {
		t.Error("a syntax error is converted")
	}
}
