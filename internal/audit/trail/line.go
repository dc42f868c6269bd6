package trail

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"time"
)

// Files and requests have a line for each entry: the CRC-32C of its JSON in 8 hexadecimal digits, a
// space, and the JSON. See docs/reference/format/audit.md.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(text []byte) string { return fmt.Sprintf("%08x", crc32.Checksum(text, castagnoli)) }

func appendLine(dst []byte, it *item) []byte {
	text, err := json.Marshal(it.value)
	if err != nil { // only a time that is not plausible could cause it
		panic(fmt.Sprintf("trail: encode an entry: %v", err))
	}
	return fmt.Appendf(dst, "%s %s\n", checksum(text), text)
}

func encode(items []*item) (lines []byte) {
	for _, it := range items {
		lines = appendLine(lines, it)
	}
	return lines
}

// measured sets the size of a new item, and returns it.
func (it *item) measured() *item {
	it.bytes = int64(len(appendLine(nil, it)))
	return it
}

// A parser returns the item of a line's JSON, without its size. It keeps no reference to text.
type parser func(text []byte) (*item, error)

// decode returns the items of all intact lines, and the number of the other lines. A last line
// without its line feed is left by an interrupted write, and counts as neither.
func decode(lines []byte, parse parser) (items []*item, corrupt int) {
	for line := range bytes.Lines(lines) {
		content, ended := bytes.CutSuffix(line, []byte("\n"))
		if !ended {
			break
		}
		sum, text, _ := bytes.Cut(content, []byte(" "))
		it, err := parse(text)
		if string(sum) != checksum(text) || err != nil || !isPlausible(it.time) {
			corrupt++
			continue
		}
		it.bytes = int64(len(line))
		items = append(items, it)
	}
	return items, corrupt
}

// isPlausible reports whether a time fits an id, and can be encoded again.
func isPlausible(t time.Time) bool { return time.Unix(0, t.UnixNano()).Equal(t) }
