//go:build linux

package main

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/test/bench/clicks"
)

// A format is the encoding and the width of events. Events have all numbers, and the first texts.
type format struct {
	avro       bool // with a schema id; else plain JSON
	texts      int
	batchBytes int32
}

var (
	jsonEvents = format{texts: len(clicks.TextFields), batchBytes: 16 << 10}
	avroEvents = format{avro: true, texts: len(clicks.TextFields), batchBytes: 16 << 10}
	// avroRows are narrow and have large batches, so that ten million are soon written.
	avroRows = format{avro: true, texts: 1, batchBytes: 1_000_000}
)

func (f format) schema() sr.Schema {
	kind, whole, field, number := sr.TypeJSON, `{"type":"object","properties":{%s}}`, `%q:{"type":%q}`, "integer"
	if f.avro {
		kind, whole, field, number = sr.TypeAvro, `{"type":"record","name":"Event","fields":[%s]}`, `{"name":%q,"type":%q}`, "long"
	}
	var fields []string
	for _, name := range clicks.NumberFields {
		fields = append(fields, fmt.Sprintf(field, name, number))
	}
	for _, name := range clicks.TextFields[:f.texts] {
		fields = append(fields, fmt.Sprintf(field, name, "string"))
	}
	return sr.Schema{Type: kind, Schema: fmt.Sprintf(whole, strings.Join(fields, ","))}
}

// value returns the nth event, which is the same in every format and run.
func (f format) value(schemaID int, n int64) []byte {
	if !f.avro {
		return clicks.JSON(n, f.texts)
	}
	numbers, texts := clicks.Event(n, f.texts)
	b := binary.BigEndian.AppendUint32(make([]byte, 1, 32+52*f.texts), uint32(schemaID))
	for _, number := range numbers {
		b = binary.AppendVarint(b, number)
	}
	for _, text := range texts {
		b = append(binary.AppendVarint(b, int64(len(text))), text...)
	}
	return b
}

// jsonBytes returns the mean size as JSON of the first events, from every hundredth.
func jsonBytes(events int64) float64 {
	var sum, count float64
	for n := int64(0); n < events; n += 100 {
		sum += float64(len(jsonEvents.value(0, n)))
		count++
	}
	return sum / count
}
