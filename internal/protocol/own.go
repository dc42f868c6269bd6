package protocol

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OwnSoftware is the name that ottla's command line gives itself in ApiVersions (KIP-511). Broker
// listeners advertise private APIs to no other client.
const OwnSoftware = "ottla-cli"

// The keys of ottla's own APIs, far above Kafka's. For each XKey, go generate writes the methods of
// XRequest and XResponse to own_table.go.
const (
	RaftMessageKey = 10000 + iota
	DescribeLagKey
	DescribeHealthKey
	DescribeFormationKey
	DescribeReplicasKey
	ReportLoadKey
	DescribeBalanceKey
	DescribeQueuesKey
	ReportLogEndsKey
	DescribeNodeKey
	UndeleteRecordsKey
	FetchSchemasKey
	AlterSchemasKey
	CallSchemaRegistryKey
	AlterMirrorKey
	ReportMirrorKey
	DescribeMirrorsKey
	ProbeMirrorKey
	SyncMirrorKey
	FetchMirrorSourceKey
	DescribeDisksKey
	DescribeUsageKey
	DescribePrincipalsKey
	CheckNodeKey
	AlterTableKey
	WriteTableKey
	DescribeTablesKey
	ReportAuditKey
	DescribeAuditKey
	EndSessionKey
	DescribeRulesKey
	WriteHoldsKey
	CompactRecordsKey
	ReportEventsKey
	DescribeEventsKey
	DescribeHistoryKey
	DescribeTopicUseKey
	endOfOwnKeys
)

type ownAPI struct {
	request func() kmsg.Request
	schema  *schema
}

func ownRequest[T any, P interface {
	*T
	kmsg.Request
}]() ownAPI {
	t := reflect.TypeFor[T]()
	return ownAPI{func() kmsg.Request { return P(new(T)) }, &schema{flexible: none, fields: append(ownFields(t), addedFields(t)...)}}
}

// own is part of every message that Kafka does not have. Such a message has version 0 only. Its
// body is its fields in their order, in the encoding that Kafka had before KIP-482.
type own struct{ Version int16 }

func (*own) MaxVersion() int16    { return 0 }
func (o *own) SetVersion(v int16) { o.Version = v }
func (o *own) GetVersion() int16  { return o.Version }
func (*own) IsFlexible() bool     { return false }

// omittedIfEmpty names the last positional field of four messages. It is an array, and if it is
// empty and no added field follows, the message ends before it. That is part of these messages'
// layout. The list is closed: a new field gets the tag `own:"added"`.
var omittedIfEmpty = map[reflect.Type]string{
	reflect.TypeFor[RaftMessageResponse]():     "Reply",
	reflect.TypeFor[DescribeHealthResponse]():  "Duties",
	reflect.TypeFor[ReportMirrorRequest]():     "ReplicationFactors",
	reflect.TypeFor[DescribeMirrorsResponse](): "Notes",
}

// isPositional reports whether a field has a place in the body of its message.
func isPositional(f reflect.StructField) bool { return !f.Anonymous && !isAdded(f) }

// ownFields returns the schema of a message or struct.
func ownFields(t reflect.Type) (fields []field) {
	for f := range t.Fields() {
		if isPositional(f) {
			described := ownField(f.Name, f.Type)
			described.optional = f.Name == omittedIfEmpty[t]
			fields = append(fields, described)
		}
	}
	return fields
}

func ownField(name string, t reflect.Type) field {
	f := field{name: name, nullable: none, tag: -1}
	switch t.Kind() {
	case reflect.String:
		f.kind = stringKind
	case reflect.Struct:
		f.kind, f.fields = structKind, ownFields(t)
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			f.kind = bytesKind
			break
		}
		e := ownField("", t.Elem())
		f.kind, f.elem, f.wire, f.memory, f.fields = arrayKind, e.kind, e.wire, int32(t.Elem().Size()), e.fields
	default:
		f.kind, f.wire = fixedKind, int32(t.Size())
	}
	return f
}

// appendOwn appends the body of the message that m points to.
func appendOwn(dst []byte, m any) []byte {
	v := reflect.ValueOf(m).Elem()
	dst = appendValue(dst, v)
	if added := additions(v); added != nil {
		return appendValue(dst, reflect.ValueOf(added))
	}
	if name, ok := omittedIfEmpty[v.Type()]; ok && v.FieldByName(name).Len() == 0 {
		const arrayLengthBytes = 4
		return dst[:len(dst)-arrayLengthBytes]
	}
	return dst
}

func appendValue(dst []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Bool:
		return kbin.AppendBool(dst, v.Bool())
	case reflect.Int16:
		return binary.BigEndian.AppendUint16(dst, uint16(v.Int()))
	case reflect.Int32:
		return binary.BigEndian.AppendUint32(dst, uint32(v.Int()))
	case reflect.Int64:
		return binary.BigEndian.AppendUint64(dst, uint64(v.Int()))
	case reflect.Uint64:
		return binary.BigEndian.AppendUint64(dst, v.Uint())
	case reflect.Float64:
		return kbin.AppendFloat64(dst, v.Float())
	case reflect.String:
		return kbin.AppendString(dst, v.String())
	case reflect.Array: // a UUID
		return append(dst, v.Bytes()...)
	case reflect.Slice:
		dst = binary.BigEndian.AppendUint32(dst, uint32(v.Len()))
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return append(dst, v.Bytes()...)
		}
		for i := range v.Len() {
			dst = appendValue(dst, v.Index(i))
		}
		return dst
	case reflect.Struct:
		for i := range v.NumField() {
			if isPositional(v.Type().Field(i)) {
				dst = appendValue(dst, v.Field(i))
			}
		}
		return dst
	}
	panic(fmt.Sprintf("protocol: a message of ottla's own has a %s", v.Type()))
}

// readOwn reads the body of the message that m points to. Byte slices alias src.
func readOwn(src []byte, m any) error {
	b, v := kbin.Reader{Src: src}, reflect.ValueOf(m).Elem()
	readValue(&b, v)
	readAdded(&b, v)
	return b.Complete()
}

func readValue(b *kbin.Reader, v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(b.Bool())
	case reflect.Int16:
		v.SetInt(int64(b.Int16()))
	case reflect.Int32:
		v.SetInt(int64(b.Int32()))
	case reflect.Int64:
		v.SetInt(b.Int64())
	case reflect.Uint64:
		v.SetUint(uint64(b.Int64()))
	case reflect.Float64:
		v.SetFloat(b.Float64())
	case reflect.String:
		v.SetString(b.String())
	case reflect.Array:
		copy(v.Bytes(), b.Span(v.Len()))
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(b.Bytes())
			return
		}
		n := max(int(b.ArrayLen()), 0)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			readValue(b, v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			omitted := len(b.Src) == 0 && f.Name == omittedIfEmpty[v.Type()]
			if isPositional(f) && !omitted {
				readValue(b, v.Field(i))
			}
		}
	}
}
