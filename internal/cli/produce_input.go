package cli

import (
	"io"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/quote"
	"ottla/internal/cli/recordfile"
)

// inputForms are the values of `produce -i`.
var inputForms = []string{"lines", "jsonl", "csv", "raw"}

// hasFields reports whether records of the input can name their own topic and partition.
func (p *produceFlags) hasFields() bool { return p.input == "jsonl" || p.input == "csv" && !p.asJSON }

// reader checks the flags that describe the input, and returns its reader. It reads nothing yet.
func (p *produceFlags) reader(in io.Reader, note func(string, ...any)) (recordfile.Reader, error) {
	if err := oneOf("-i", p.input, inputForms); err != nil {
		return nil, err
	}
	named := p.csv.KeyColumn != "" || p.csv.ValueColumn != ""
	switch {
	case p.topic == "" && !p.hasFields():
		return nil, usagef("produce: specify a topic, as in: ottla produce hello")
	case p.keep && !p.hasFields() && !p.asJSON:
		return nil, usagef("--keep-partitions needs -i jsonl or -i csv")
	case p.format != "" && (p.hasFields() || p.asJSON):
		return nil, usagef("produce: -f and -i %s cannot be combined", p.input)
	case (named || p.csv.NoHeader || p.asJSON) && p.input != "csv":
		return nil, usagef("produce: --as-json, --key-column, --value-column and --no-header need -i csv")
	case p.asJSON && (named || p.csv.NoHeader || p.keep || p.tombstone):
		return nil, usagef("produce: --as-json makes the whole row the value, so it excludes --key-column, --value-column, --no-header, --keep-partitions and --tombstone; --key-field names the key")
	case len(p.jsonColumns) > 0 && !p.asJSON:
		return nil, usagef("produce: --json-columns needs -i csv --as-json")
	case p.keyField != "" && (p.key != "" || p.csv.KeyColumn != ""):
		return nil, usagef("produce: --key-field cannot be combined with -k or --key-column")
	case named && p.csv.NoHeader:
		return nil, usagef("produce: --key-column and --value-column need a header; remove --no-header")
	}
	o := recordfile.Options{Name: "stdin", Tombstone: p.tombstone, NeedPartition: p.keep && p.partition < 0, Note: note, KeyField: p.keyField,
		EncodesKey: p.schemas.key.choice != "", EncodesValue: p.schemas.value.choice != ""}
	if p.asJSON {
		return recordfile.NewCSVObjects(in, p.jsonColumns, o), nil
	}
	r, err := p.open(in, o)
	switch {
	case err != nil:
		return nil, err
	case p.keyField != "":
		return recordfile.KeyFromField(r, o), nil
	case p.tombstone && p.format == "" && !p.hasFields():
		return &loneTombstone{Reader: r, hasKey: p.key != ""}, nil
	}
	return r, nil
}

// open returns the reader of the form that -i names.
func (p *produceFlags) open(in io.Reader, o recordfile.Options) (recordfile.Reader, error) {
	open := recordfile.NewLines
	switch p.input {
	case "jsonl":
		return recordfile.NewJSON(in, o), nil
	case "csv":
		return recordfile.NewCSV(in, p.csv, o), nil
	case "raw":
		open = recordfile.NewRaw
	}
	r, err := open(in, p.format, o)
	if err != nil {
		return nil, usagef("-f %s: %s", p.format, err)
	}
	return r, nil
}

// A loneTombstone reads lines that are values. It takes an input without any for one missing value.
type loneTombstone struct {
	recordfile.Reader
	hasKey, hasRead bool
}

func (l *loneTombstone) ReadRecord() (*kgo.Record, error) {
	r, err := l.Reader.ReadRecord()
	isEmpty := err == io.EOF && !l.hasRead
	switch l.hasRead = true; {
	case isEmpty && l.hasKey:
		l.Reader = endedInput{l.Reader}
		return new(kgo.Record), nil
	case isEmpty:
		return nil, usagef("it is empty, and --tombstone has no key to delete; add -k KEY")
	}
	return r, err
}

// An endedInput is not read again, since a terminal would wait for a second Ctrl-D.
type endedInput struct{ recordfile.Reader }

func (endedInput) ReadRecord() (*kgo.Record, error) { return nil, io.EOF }

// recordsAsArguments returns the error about arguments after the topic.
func recordsAsArguments(topic string, rest []string) error {
	command := quote.Command("ottla produce", "", topic)
	if info, err := os.Stat(rest[0]); err != nil || info.IsDir() {
		return usagef("produce: records come from stdin, as in: echo %s | %s; or from a file: %[2]s <FILE", quote.Words(strings.Join(rest, " ")), command)
	}
	if len(rest) > 1 {
		return usagef("produce: records come from stdin, as in: cat %s | %s", quote.Words(rest...), command)
	}
	return usagef("produce: records come from stdin, as in: %s <%s", command, quote.Words(rest[0]))
}
