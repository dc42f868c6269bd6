package ingest

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"ottla/internal/base/jsonfield"
)

// parseProxyBody reads {"records": [{"key": …, "value": …, "partition": …}, …]}. As the REST Proxy
// does, it refuses unknown fields: they would be lost.
func (q *request) parseProxyBody(text []byte) *failure {
	if f := q.reserve(len(text)); f != nil {
		return f
	}
	q.decoded = slices.Grow(q.decoded, len(text)) // so an empty value is not nil
	d := q.decoder
	d.Reset(bytes.NewBuffer(text), anyNames)
	err := q.eachField(func(name string) error {
		switch name {
		case "records":
			return q.parseProxyRecords()
		case "key_schema", "key_schema_id", "value_schema", "value_schema_id": // only for other formats
			return d.SkipValue()
		}
		return errUnknownField
	})
	if err == nil {
		if _, end := d.ReadToken(); end != io.EOF { //nolint:errorlint // it comes as it is
			err = errors.New("more follows the object")
		}
	}
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if err != nil {
		return fail(invalidBody, `The body is invalid at byte %d (%.100s): %v. Send {"records": [{"key": …, "value": …, "partition": …}]}.`,
			d.InputOffset(), d.StackPointer(), syntax(err))
	}
	return nil
}

var errUnknownField = errors.New("the field is unknown")

// eachField reads an object. read takes the name of a field, and reads its value. It knows
// only a few names, and fails for others.
func (b *body) eachField(read func(name string) error) error {
	seen := make([]string, 0, 5)
	return b.each('{', '}', func() error {
		token, err := b.decoder.ReadToken()
		if err != nil {
			return err
		}
		name := token.String()
		if slices.Contains(seen, name) {
			return jsontext.ErrDuplicateName
		}
		seen = append(seen, name)
		return read(name)
	})
}

// each reads an array or an object, by a call of read for each element.
func (b *body) each(begin, end jsontext.Kind, read func() error) error {
	token, err := b.decoder.ReadToken()
	if err == nil && token.Kind() != begin {
		return fmt.Errorf("expected %s", begin)
	}
	for err == nil && b.decoder.PeekKind() != end {
		err = read()
	}
	if err == nil {
		_, err = b.decoder.ReadToken()
	}
	return err
}

func (q *request) parseProxyRecords() error {
	return q.each('[', ']', func() error {
		var key, value []byte
		partition := q.partition
		err := q.eachField(func(name string) (err error) {
			switch name {
			case "key":
				key, err = q.readData()
			case "value":
				value, err = q.readData()
			case "partition":
				partition, err = q.readPartition()
			default:
				err = errUnknownField
			}
			return err
		})
		if err != nil {
			return err
		}
		if f := q.add(key, value, partition); f != nil {
			return f.at("Record", len(q.entries)+1)
		}
		return nil
	})
}

// readData reads a key or a value. JSON is written again without white space and needless escapes,
// as the REST Proxy does. So a key has the same partition as there.
func (b *body) readData() ([]byte, error) {
	value, err := b.decoder.ReadValue()
	if err != nil || value.Kind() == 'n' {
		return nil, err
	}
	begin := len(b.decoded)
	if b.format == proxyJSON {
		b.decoded, err = jsontext.AppendFormat(b.decoded, value, anyNames)
		return b.decoded[begin:], err
	}
	text, err := jsonfield.Text(value)
	if err == nil {
		b.decoded, err = base64.RawStdEncoding.AppendDecode(b.decoded, bytes.TrimRight(text, "=\r\n"))
	}
	if err != nil || value.Kind() != '"' {
		return nil, errors.New("it is not a string in base64; send JSON as application/vnd.kafka.json.v2+json")
	}
	return b.decoded[begin:], nil
}

func (q *request) readPartition() (int32, error) {
	value, err := q.decoder.ReadValue()
	if err != nil || value.Kind() == 'n' {
		return q.partition, err
	}
	n, err := strconv.ParseUint(string(bytes.Trim(value, `"`)), 10, 31)
	if err != nil || q.partition != anyPartition && int32(n) != q.partition {
		return 0, errors.New("it is not the number of a partition, or not that in the path")
	}
	return int32(n), nil
}
