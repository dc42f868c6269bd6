//go:build slow

package system

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/schemas"
	"ottla/internal/record"
	"ottla/internal/schema"
	"ottla/internal/schema/serde"
)

// The other clients of the registry use one trivial schema. These follow values through the
// commands, the registry and the broker's validation. They expect a cluster without faults.

// A schemaUser does what `ottla schema`, `ottla produce` and `ottla consume` do.
type schemaUser struct {
	*client
	kafka    *kgo.Client
	registry *schemas.Registry
}

func (r *run) newSchemaUser() *schemaUser {
	kafka := r.commandClient(r.net.dialer(clientHost))
	return &schemaUser{r.newClient(), kafka, schemas.BuiltIn(kafka, registryTimeout)}
}

func (u *schemaUser) close() {
	u.kafka.Close()
	u.client.close()
}

// expect fails the run if something has failed that must not.
func (u *schemaUser) expect(what string, err error) {
	if err != nil {
		u.fail("schema-data", "%s: %v", what, err)
	}
}

func (u *schemaUser) register(subject string, t schema.Type, text string, references ...schemas.Reference) schemas.Version {
	v, err := u.registry.Register(u.ctx, subject, schemas.Content{Type: t, Text: text, References: references}, false)
	u.expect("register "+subject, err)
	return v
}

// encode returns a value as `ottla produce` writes it.
func (u *schemaUser) encode(v schemas.Version, text string) (value []byte) {
	encoder, err := u.registry.Encoder(u.ctx, v, "")
	if err == nil {
		value, err = encoder.Encode([]byte(text))
	}
	u.expect(fmt.Sprintf("encode %s by %v", text, v), err)
	return value
}

// expectPrinted fails the run unless `ottla consume` prints a record's value as want.
func (u *schemaUser) expectPrinted(r *kgo.Record, want string) {
	got, by := serde.Over(schemas.Transport(u.kafka)).Readable(u.ctx, r)
	if string(got.Value) != want {
		u.fail("schema-data", "the value %s in topic %s is printed as %q. %s", want, r.Topic, got.Value, by.Value.Problem())
	}
}

// createValidated creates a topic that checks the content of values.
func (u *schemaUser) createValidated(name string) *partition {
	resp, err := callAny[*kmsg.CreateTopicsResponse](u.client, &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "ottla.value.schema.content.validation", Value: new("true")}},
	}}})
	if u.expect("create topic "+name, err); err != nil {
		return &partition{}
	}
	return &partition{partitionID: partitionID{name, resp.Topics[0].TopicID, 0}}
}

// expectVerdict fails the run unless a partition accepts a value exactly if it is valid.
func (u *schemaUser) expectVerdict(p *partition, value []byte, valid bool) {
	b := record.NewBuilder(nil, record.BatchOptions{})
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: value})
	err := u.retry(fmt.Sprint("produce to ", p), func() error {
		_, err := u.sendOnce(&batch{partition: p, bytes: b.Bytes()}, nil, -1)
		return err
	})
	if valid && err != nil || !valid && !errors.Is(err, kerr.InvalidRecord) {
		u.fail("validation", "the value %q for %v is valid: %t, but the error is %v", value, p, valid, err)
	}
}

const ipv4OrIPv6 = `{"properties":{"a":{"type":"string","format":"ipv4"}}},{"properties":{"a":{"type":"string","format":"ipv6"}}}`

// schemaSamples are values that a schema allows. Property tests in the packages of the formats
// cover far more.
var schemaSamples = []struct {
	kind    schema.Type
	text    string
	value   string // as `ottla consume` prints it
	payload string // of another serializer than `ottla produce`; may be empty
	invalid string // a payload that the schema does not allow; may be empty
	next    string // a version that does not allow the value; may be empty
}{
	{kind: schema.Avro, text: `{"type":"int","logicalType":"time-millis"}`, value: `86400000`},
	{kind: schema.Avro, text: `["float","double"]`, value: `16777217`, next: `"float"`},
	{kind: schema.Protobuf, text: `syntax = "proto3"; message M { N n = 1; message N { int32 a = 1; int32 b = 2; } }`,
		value: `{"n":{"a":1,"b":2}}`, payload: "\x00\x0a\x02\x08\x01\x0a\x02\x10\x02"},
	{kind: schema.Protobuf, text: `syntax = "proto3"; message M { map<int32, int32> m = 1; message A { string a = 1; } message B { int32 b = 1; } }`,
		value: `{"a":"x"}`, payload: "\x04\x00\x02\x0a\x01x"},
	{kind: schema.JSON, text: `{"type":"string","not":{"format":"email"}}`, value: `"ada"`, payload: `"ada"`, invalid: `"ada@example.com"`, next: `{"type":"integer"}`},
	{kind: schema.JSON, text: `{"type":"object","oneOf":[` + ipv4OrIPv6 + `]}`, value: `{"a":"::1"}`, invalid: `{}`,
		next: `{"type":"object","oneOf":[` + ipv4OrIPv6 + `,{"properties":{"a":{"type":"string"}}}]}`},
	{kind: schema.JSON, text: `{"$schema":"https://json-schema.org/draft/2020-12/schema","properties":{"a":{"pattern":"(?=a)"}},"unevaluatedProperties":false}`,
		value: `{"a":"a"}`, invalid: `{"b":1}`},
}

// checkSchemaData produces each of schemaSamples to a topic of its own. The broker has to accept
// it, a consumer to print it unaltered, and the registry to refuse a version that cannot read it.
func checkSchemaData(r *run, _ step) {
	u := r.newSchemaUser()
	defer u.close()
	for i, sample := range schemaSamples {
		topic := fmt.Sprint("sample-", i)
		p, v := u.createValidated(topic), u.register(topic+"-value", sample.kind, sample.text)
		value := append(schema.AppendNumber(nil, v.ID), sample.payload...)
		if sample.payload == "" {
			value = u.encode(v, sample.value)
		}
		u.expectVerdict(p, value, true)
		u.expectPrinted(&kgo.Record{Topic: topic, Value: value}, sample.value)
		if sample.invalid != "" {
			u.expectVerdict(p, append(schema.AppendNumber(nil, v.ID), sample.invalid...), false)
		}
		if sample.next == "" {
			continue
		}
		verdict, err := u.registry.Check(u.ctx, v.Subject, v.Number, schemas.Content{Type: sample.kind, Text: sample.next}, false)
		if u.expect("check "+sample.next, err); verdict.Compatible {
			u.fail("schema-data", "%s cannot read the value %s of %s, but is called compatible", sample.next, sample.value, sample.text)
		}
	}
}
