package controller

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// show prints a record or an answer: the fields that differ from their defaults.
func show(v any) string {
	var out strings.Builder
	showValue(&out, reflect.ValueOf(v))
	return out.String()
}

// hidden are fields that say nothing here.
var hidden = []string{"Version", "UnknownTags", "ThrottleMillis", "Features", "EndPoints"}

func showValue(out *strings.Builder, v reflect.Value) {
	if id, ok := asUUID(v); ok {
		fmt.Fprintf(out, "#%s", shortID(id))
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			out.WriteString("null")
			return
		}
		showValue(out, v.Elem())
	case reflect.Struct:
		showStruct(out, v)
	case reflect.Slice:
		out.WriteString("[")
		for i := range v.Len() {
			if i > 0 {
				out.WriteString(" ")
			}
			showValue(out, v.Index(i))
		}
		out.WriteString("]")
	case reflect.String:
		fmt.Fprintf(out, "%q", v.String())
	default:
		fmt.Fprintf(out, "%v", v.Interface())
	}
}

func asUUID(v reflect.Value) (uuid.UUID, bool) {
	if v.Kind() != reflect.Array || v.Len() != 16 {
		return uuid.Zero, false
	}
	return v.Convert(reflect.TypeFor[uuid.UUID]()).Interface().(uuid.UUID), true
}

// shortID prints the bytes that tell the ids of a script apart.
func shortID(id uuid.UUID) string { return fmt.Sprintf("%d.%d.%d", id[0], id[14], id[15]) }

func showStruct(out *strings.Builder, v reflect.Value) {
	name := v.Type().Name()
	if i := strings.Index(name, "Response"); i >= 0 {
		name = name[i+len("Response"):]
	}
	out.WriteString(strings.TrimSuffix(name, "Record"))
	out.WriteString("{")
	defaults := defaultsOf(v.Type())
	first := true
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if !f.IsExported() || slices.Contains(hidden, f.Name) || reflect.DeepEqual(v.Field(i).Interface(), defaults.Field(i).Interface()) {
			continue
		}
		if f.Name == "Configs" && v.Field(i).Len() == 0 {
			continue
		}
		if !first {
			out.WriteString(" ")
		}
		first = false
		out.WriteString(f.Name)
		out.WriteString(":")
		if f.Name == "Configs" && name == "Topic" {
			out.WriteString(strconv.Itoa(v.Field(i).Len()))
			continue
		}
		showValue(out, v.Field(i))
	}
	out.WriteString("}")
}

func defaultsOf(t reflect.Type) reflect.Value {
	if t == reflect.TypeFor[records.PartitionChangeRecord]() {
		return reflect.ValueOf(records.NewPartitionChangeRecord()).Elem()
	}
	v := reflect.New(t)
	if d, ok := v.Interface().(interface{ Default() }); ok {
		d.Default()
	}
	return v.Elem()
}
