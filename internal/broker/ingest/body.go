package ingest

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/klauspost/compress/gzip"

	"ottla/internal/base/jsonfield"
	"ottla/internal/base/textfile"
	"ottla/internal/record"
)

// A format is how a body holds its records.
type format int8

const (
	plain       format = iota // the body is one value
	jsonLines                 // each line is a value
	proxyJSON                 // {"records": […]} of the REST Proxy, with keys and values in JSON
	proxyBinary               // the same, with keys and values in base64
)

func (f format) isProxy() bool { return f >= proxyJSON }

// formats has the media types that are not plain.
var formats = map[string]format{
	"application/vnd.kafka.json.v2+json": proxyJSON, "application/vnd.kafka.binary.v2+json": proxyBinary, "application/vnd.kafka.v2+json": proxyBinary,
	"application/x-ndjson": jsonLines, "application/ndjson": jsonLines, "application/jsonl": jsonLines,
	"application/jsonlines": jsonLines, "application/x-jsonlines": jsonLines, "application/json-lines": jsonLines,
}

// A body is the records of a request.
type body struct {
	format   format
	key      []byte // of all records; nil for none
	keyField string // of each value, which has its key
	headers  []record.RecordHeader

	text    bytes.Buffer
	decoded []byte // keys and values that are not in text as they are
	decoder *jsontext.Decoder
	entries []entry
	// size bounds the bytes that the records take in batches, and headerSize those of one's
	// headers.
	size, headerSize int
}

// An entry is a record, and what has become of it.
type entry struct {
	key, value []byte
	partition  int32
	next       int32 // the index of the next entry of that partition; 0 after the last
	offset     int64
	failure    *failure // nil if it is stored
}

const (
	anyPartition = -1
	entryBytes   = int(unsafe.Sizeof(entry{}))
	// maxRecords bounds the entries of a request, which take more memory than short lines do.
	maxRecords = 100_000
	// recordOverhead bounds what a record, or a header, takes in a batch beside its bytes.
	recordOverhead = 20
)

// anyNames leaves the names in a user's objects unchecked. To find one that is repeated, package
// jsontext would keep them all, in ten times the memory of their text.
var anyNames = jsontext.AllowDuplicateNames(true)

// read reads and parses the whole body.
func (q *request) read(w http.ResponseWriter, r *http.Request) *failure {
	mediaType, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	mediaType = strings.ToLower(strings.TrimSpace(mediaType))
	if q.format = formats[mediaType]; q.format == plain && strings.HasPrefix(mediaType, "application/vnd.kafka.") {
		return fail(unsupportedBody, "Of the REST Proxy's formats, only application/vnd.kafka.json.v2+json and application/vnd.kafka.binary.v2+json are supported.")
	}
	if f := q.parseQuery(r); f != nil {
		return f
	}
	if f := q.receive(w, r); f != nil {
		return f
	}
	return q.parse()
}

// parseQuery takes the key and the headers of the records. A sender of webhooks may only have a URL
// to say them by.
func (b *body) parseQuery(r *http.Request) *failure {
	if r.URL.RawQuery == "" {
		return nil
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return fail(badRequest, "The query is malformed: %v.", err)
	}
	if keys := len(query["key"]) + len(query["key-field"]); keys > 1 || keys > 0 && b.format.isProxy() {
		return fail(badRequest, "Give one of key and key-field, once. In the REST Proxy's formats each record has its own key.")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		for _, value := range query[name] {
			header, text, hasText := strings.Cut(value, "=")
			switch {
			case name == "key":
				b.key = []byte(value)
			case name == "key-field" && value != "":
				b.keyField = value
			case name == "header" && hasText && utf8.ValidString(header):
				b.addHeader(header, text)
			case name == "copy-header":
				for _, text := range r.Header.Values(value) {
					b.addHeader(value, text)
				}
			default:
				return fail(badRequest, "The parameter %.40q is unknown or malformed. There are key=TEXT, key-field=NAME, header=NAME=TEXT and copy-header=NAME.", name)
			}
			if b.headerSize > maxPooled { // a parameter may copy a long header again and again
				return fail(tooLarge, "The headers of a record have more than %d bytes.", maxPooled)
			}
		}
	}
	return nil
}

func (b *body) addHeader(name, value string) {
	b.headers = append(b.headers, record.RecordHeader{Key: []byte(name), Value: []byte(value)})
	b.headerSize += len(name) + len(value) + recordOverhead
}

// receive reads the body into text. It believes no announced size, and reserves memory as the bytes
// arrive.
func (q *request) receive(w http.ResponseWriter, r *http.Request) *failure {
	var err error
	in := r.Body
	switch encoding := strings.ToLower(r.Header.Get("Content-Encoding")); {
	case r.ContentLength > int64(q.o.MaxBytes):
		return q.failTooLarge()
	case encoding == "gzip":
		in, err = gzip.NewReader(in)
	case encoding != "" && encoding != "identity":
		return fail(unsupportedBody, "The Content-Encoding %.40q is not supported. Use gzip, or none.", encoding)
	}
	in = http.MaxBytesReader(w, in, int64(q.o.MaxBytes))
	if f := q.reserve(2 * q.headerSize); f != nil {
		return f
	}
	for err == nil {
		q.text.Grow(bytes.MinRead)
		room, n := q.text.AvailableBuffer(), 0
		n, err = in.Read(room[:cap(room)])
		q.text.Write(room[:n])
		if f := q.reserve(2 * n); f != nil { // the buffer doubles
			return f
		}
		if err == io.EOF { //nolint:errorlint // a reader returns it as it is
			return nil
		}
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return q.failTooLarge()
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fail(slowBody, "The body has not arrived within %s. Send smaller ones.", Timeout)
	}
	return fail(badRequest, "The body cannot be read: %v.", err)
}

func (q *request) failTooLarge() *failure {
	return fail(tooLarge, "A request may have %d records and %d bytes (socket.request.max.bytes, or a 16th of the broker's memory). Split it.", maxRecords, q.o.MaxBytes)
}

// parse makes the entries of text.
func (q *request) parse() (f *failure) {
	if q.format == plain {
		return q.addValue(q.text.Bytes())
	}
	text := q.text.Bytes()
	if len(text) > 0 && text[0] >= 0xef { // a byte order mark, as Windows writes it
		if text, f = q.toUTF8(text); f != nil {
			return f
		}
	}
	if q.decoder == nil {
		q.decoder = new(jsontext.Decoder)
	}
	if q.format == jsonLines {
		f = q.parseLines(text)
	} else {
		f = q.parseProxyBody(text)
	}
	if f == nil && len(q.entries) == 0 {
		return fail(invalidBody, "The body has no records.")
	}
	return f
}

// toUTF8 returns a copy of text in UTF-8, without byte order marks.
func (q *request) toUTF8(text []byte) ([]byte, *failure) {
	size := len(text) + len(text)/2 // two bytes of UTF-16 may become three
	if f := q.reserve(size); f != nil {
		return nil, f
	}
	out, lines := make([]byte, 0, size), textfile.NewLines("the body", bytes.NewReader(text))
	for {
		switch line, err := lines.Next(); {
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, fail(invalidBody, "%v.", err)
		default:
			out = append(append(out, line...), '\n')
		}
	}
}

// parseLines takes each JSON value as it is written. One may span several lines.
func (q *request) parseLines(text []byte) *failure {
	q.decoder.Reset(bytes.NewBuffer(text), anyNames, jsontext.AllowInvalidUTF8(true))
	for end := 0; ; {
		value, err := q.decoder.ReadValue()
		if err == io.EOF { //nolint:errorlint // it comes as it is, and only between values
			return nil
		}
		gap := text[end : len(text)-len(bytes.TrimLeft(text[end:], " \t\r\n"))]
		begin := end + len(gap)
		var f *failure
		switch {
		case err != nil:
			f = fail(invalidBody, "The value is not JSON: %v. Send other text as a plain body.", syntax(err))
		case end > 0 && !bytes.ContainsAny(gap, "\r\n"):
			f = fail(invalidBody, "The line goes on after its JSON value. With curl, use --data-binary: -d drops the line breaks.")
		default:
			end = begin + len(value)
			f = q.addValue(text[begin:end])
		}
		if f != nil {
			return f.at("Line", 1+bytes.Count(text[:begin], []byte("\n")))
		}
	}
}

// syntax returns an error of package jsontext without the name of that.
func syntax(err error) error {
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return e.Err
	}
	return err
}

// addValue adds a record with the key that the query asks for.
func (q *request) addValue(value []byte) *failure {
	if q.keyField == "" {
		return q.add(q.key, value, q.partition)
	}
	field, count, isObject := jsonfield.Find(bytes.TrimSpace(value), q.keyField)
	if !isObject || count != 1 || !jsontext.Value(field).IsValid(anyNames) || field[0] == 'n' {
		return fail(invalidBody, "key-field needs a JSON object that has the field %.100q once, and not as null.", q.keyField)
	}
	key, err := jsonfield.Text(field)
	if err != nil {
		return fail(invalidBody, "The field %.100q: %v.", q.keyField, err)
	}
	return q.add(key, value, q.partition)
}

// add adds a record.
func (q *request) add(key, value []byte, partition int32) *failure {
	q.size += len(key) + len(value) + q.headerSize + recordOverhead
	switch n := len(q.entries); {
	case n == maxRecords || q.size > q.o.MaxBytes:
		return q.failTooLarge()
	case int(partition) >= q.topic.PartitionCount():
		return fail(unknownPartition, "The topic %s has no partition %d.", q.topic.Name, partition)
	case n >= 64 && n&(n-1) == 0: // the slice doubles
		if f := q.reserve(n * entryBytes); f != nil {
			return f
		}
	}
	q.entries = append(q.entries, entry{key: key, value: value, partition: partition})
	return nil
}
