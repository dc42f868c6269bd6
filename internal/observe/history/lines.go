package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"

	"ottla/internal/base/humanize"
)

// A file has a header and then records. Each is a line with a checksum and JSON, so corruption
// costs only the lines that it touches.

const formatVersion = 1

// A header is the first line of a file.
type header struct {
	Version int `json:"version"`
	Records int `json:"records"`
	// The file of a span has its ring.
	Current int64   `json:"current,omitempty"`
	Steps   []int64 `json:"steps,omitempty"`
	// That of the topics has the times of [TopicUses].
	Blind  int64 `json:"blind,omitempty"`
	Looked int64 `json:"looked,omitempty"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func appendChecksum(dst, text []byte) []byte {
	return fmt.Appendf(dst, "%08x", crc32.Checksum(text, castagnoli))
}

func appendLine(dst []byte, v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // all records are plain data
	}
	return fmt.Appendf(appendChecksum(dst, text), " %s\n", text)
}

func readLine(line []byte, into any) bool {
	sum, text, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	return bytes.Equal(sum, appendChecksum(nil, text)) && json.Unmarshal(text, into) == nil
}

func encodeFile[R any](h header, records []R) []byte {
	h.Version, h.Records = formatVersion, len(records)
	b := appendLine(nil, h)
	for i := range records {
		b = appendLine(b, &records[i])
	}
	return b
}

// decodeFile returns the intact records of a file, and an error if any is missing.
func decodeFile[R any](b []byte) (h header, records []R, err error) {
	first, rest, _ := bytes.Cut(b, []byte("\n"))
	if !readLine(first, &h) {
		return header{}, nil, errors.New("its header is corrupt")
	}
	if h.Version != formatVersion {
		return header{}, nil, fmt.Errorf("it has the unknown format version %d", h.Version)
	}
	for line := range bytes.Lines(rest) {
		if r := new(R); readLine(line, r) {
			records = append(records, *r)
		}
	}
	if lost := h.Records - len(records); lost > 0 {
		err = fmt.Errorf("it has lost %d of %s", lost, humanize.Plural(h.Records, "record"))
	}
	return h, records, err
}
