//go:build linux

package main

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// An event is a click in a shop, of about 500 bytes as JSON. These are its fields.
var (
	numberFields = [...]string{"id", "time", "user_id", "item_id", "price", "duration_ms", "status"}
	textFields   = [...]string{"event_id", "session", "type", "country", "device", "ip", "url", "referrer", "agent", "query"}
)

// A format is the encoding and the width of events. Events have all numbers, and the first texts.
type format struct {
	avro       bool // with a schema id; else plain JSON
	texts      int
	batchBytes int32
}

var (
	jsonEvents = format{texts: len(textFields), batchBytes: 16 << 10}
	avroEvents = format{avro: true, texts: len(textFields), batchBytes: 16 << 10}
	// avroRows are narrow and have large batches, so that ten million are soon written.
	avroRows = format{avro: true, texts: 1, batchBytes: 1_000_000}
)

func (f format) schema() sr.Schema {
	kind, whole, field, number := sr.TypeJSON, `{"type":"object","properties":{%s}}`, `%q:{"type":%q}`, "integer"
	if f.avro {
		kind, whole, field, number = sr.TypeAvro, `{"type":"record","name":"Event","fields":[%s]}`, `{"name":%q,"type":%q}`, "long"
	}
	var fields []string
	for _, name := range numberFields {
		fields = append(fields, fmt.Sprintf(field, name, number))
	}
	for _, name := range textFields[:f.texts] {
		fields = append(fields, fmt.Sprintf(field, name, "string"))
	}
	return sr.Schema{Type: kind, Schema: fmt.Sprintf(whole, strings.Join(fields, ","))}
}

// value returns the nth event, which is the same in every format and run.
func (f format) value(schemaID int, n int64) []byte {
	numbers, texts := event(n, f.texts)
	b := make([]byte, 0, 32+52*f.texts)
	if f.avro {
		b = binary.BigEndian.AppendUint32(append(b, 0), uint32(schemaID))
		for _, number := range numbers {
			b = binary.AppendVarint(b, number)
		}
		for _, text := range texts {
			b = append(binary.AppendVarint(b, int64(len(text))), text...)
		}
		return b
	}
	for i, number := range numbers {
		b = strconv.AppendInt(append(b, `,"`+numberFields[i]+`":`...), number, 10)
	}
	for i, text := range texts { // none needs escaping
		b = append(append(append(b, `,"`+textFields[i]+`":"`...), text...), '"')
	}
	b[0] = '{'
	return append(b, '}')
}

// event returns the numbers of the nth event, and its first texts.
func event(n int64, texts int) ([len(numberFields)]int64, []string) {
	r := rand.New(rand.NewPCG(1, uint64(n)))
	user, item := r.Int64N(1e6), r.Int64N(1e5)
	numbers := [...]int64{n, 1_800_000_000_000 + 3*n, user, item, r.Int64N(50_000), r.Int64N(3000), 200 + r.Int64N(20)/19*204}
	id := strconv.FormatUint(r.Uint64(), 16) + strconv.FormatUint(r.Uint64(), 16)
	if texts == 1 {
		return numbers, []string{id}
	}
	pick := func(s ...string) string { return s[r.IntN(len(s))] }
	word := func() string { return strconv.FormatUint(rand.NewPCG(2, r.Uint64N(2000)).Uint64()>>34, 36) }
	return numbers, []string{
		id, strconv.FormatUint(uint64(user)*0x9e3779b97f4a7c15, 16),
		pick("view", "view", "click", "search", "cart", "order"), pick("CN", "US", "DE", "BR", "IN", "JP"), pick("ios", "android", "web"),
		fmt.Sprintf("10.%d.%d.%d", user>>16, user>>8&255, user&255),
		fmt.Sprintf("https://shop.example/items/%d?from=%s", item, word()),
		"https://" + pick("search", "feed", "mail") + ".example/" + word(),
		fmt.Sprintf("Mozilla/5.0 (%s) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.0.0 Safari/537.36",
			pick("Linux; Android 15", "Windows NT 10.0; Win64; x64", "Macintosh"), 140+r.IntN(16)),
		word() + " " + word() + " " + word() + " " + word(),
	}[:texts]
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
