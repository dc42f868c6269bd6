package recordfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/textfile"
)

// describe reads all records, and returns them and the error that ends them as one text.
func describe(r Reader) string {
	quote := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return "<" + string(b) + ">"
	}
	var all []string
	for {
		record, err := r.ReadRecord()
		if err != nil {
			return strings.Join(append(all, err.Error()), " | ")
		}
		text := quote(record.Key) + "=" + quote(record.Value)
		for _, h := range record.Headers {
			text += " " + h.Key + ":" + quote(h.Value)
		}
		if record.Topic != "" || record.Partition != 0 {
			text += fmt.Sprintf(" %s-%d", record.Topic, record.Partition)
		}
		if !record.Timestamp.IsZero() {
			text += fmt.Sprintf(" @%d", record.Timestamp.UnixMilli())
		}
		all = append(all, text)
	}
}

// check compares the start of what r gives, so that a test need not repeat a whole message.
func check(t *testing.T, in string, r Reader, want string) {
	t.Helper()
	if got := describe(r); !strings.HasPrefix(got, want) {
		t.Errorf("%q\n got %q\nwant %q", in, got, want)
	}
}

func TestLines(t *testing.T) {
	for _, test := range []struct {
		format, in, want string
		raw, tombstone   bool
	}{
		{in: "\ufeff a \r\n\r\nb\rc", want: "null=< a > | null=<> | null=<b> | null=<c> | EOF"},
		{in: "2\tBob\t\n\t\t\n", want: "null=<2\tBob\t> | null=<\t\t> | EOF"},
		{in: "\xff\xfeo\x00\r\x00\n\x00", want: "null=<o> | EOF"},
		{in: "caf\xe9\n", want: "null=<caf\xe9> | EOF"},
		{in: "a\n\x00\x01\n", want: "null=<a> | in: line 2: a NUL byte is not text; -i raw"},
		{in: "\r\n", tombstone: true, want: "null=<> | EOF"},
		{in: "\xff\xfe\x00 \r\n\nb", raw: true, want: "null=<\xff\xfe\x00 \r> | null=<> | null=<b> | EOF"},
		{format: `%k %v\n`, in: "k1 v 1\nk2 v2", want: "<k1>=<v 1> | <k2>=<v2> | EOF"},
		{format: `%k %v\n`, in: "k1   \r\n\nk2 \n", want: "<k1>=<  > | <k2>=<> | EOF"},
		{format: `%k\n`, in: "k\n", want: "<k>=null | EOF"},
		{format: `%k %v\n`, in: "k1 v \r\n", raw: true, want: "<k1>=<v \r> | EOF"},
		{format: `%k %v\n`, in: "k1 v1\nnokey\nk2 v2\n", want: `<k1>=<v1> | in: line 2: the line does not match -f '%k %v\n'`},
		{format: "%k\t%v\n", in: "k\tv\nnokey\n", raw: true, want: "<k>=<v> | in: line 2: the line does not match -f '%k\t%v\\n'"},
		{format: `%k{hex},%v\n`, in: "\ufeff61,\r\n", want: "<a>=<> | EOF"},
		{format: `%k,%v\r\n`, in: "k,v\r\n", want: "<k>=<v> | EOF"},
		{format: `%V{ascii} %v\n`, in: "4 a\r\nb\n", want: "null=<a\r\nb> | EOF"},
		{format: `%V{ascii} %v\n`, in: "9 a\n", want: "unexpected EOF"},
	} {
		open := NewLines
		if test.raw {
			open = NewRaw
		}
		r, err := open(strings.NewReader(test.in), test.format, Options{Name: "in", Tombstone: test.tombstone})
		if err != nil {
			t.Fatal(err)
		}
		check(t, test.in, r, test.want)
	}
}

func TestAssumptionsAreNotedOnce(t *testing.T) {
	var notes []string
	o := Options{Note: func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }}
	for want, r := range map[string]Reader{
		"its first row is a record": NewCSV(strings.NewReader("1,a\n2,b\n"), CSVOptions{}, o),
		"the header is on line 2":   NewCSV(strings.NewReader("Title\nkey,value\n1,a\n"), CSVOptions{}, o),
		"--tombstone":               NewCSV(strings.NewReader("key,value\n1,\n2,\n"), CSVOptions{}, o),
	} {
		notes = nil
		if describe(r); len(notes) != 1 || !strings.Contains(notes[0], want) {
			t.Errorf("got %q, want one note with %q", notes, want)
		}
	}
}

var jsonCases = map[string]string{
	`{"key":4711,"value":{"a": [1, "x y"], "n": 12345678901234567890}}`:                      `<4711>=<{"a":[1,"x y"],"n":12345678901234567890}> | EOF`,
	`{"Key":"","value":null} {"value":""}`:                                                   "<>=null | null=<> | EOF",
	`{"value":"\ud83d\ude00\\ud800\ufffd"}`:                                                  "null=<😀\\ud800\ufffd> | EOF",
	`{"key":null,"key_base64":"/w==","value_base64":""}`:                                     "<\xff>=<> | EOF",
	"[{\"value\":1},\n{\"value\":true}\n]\n[]":                                               "null=<1> | null=<true> | EOF",
	`{"value":"v","timestamp":"1970-01-01T01:00:01+01:00"}`:                                  "null=<v> @1000 | EOF",
	`{"value":"v","headers":[{"name":"a","value_base64":"/w=="},{"name":"a","value":null}]}`: "null=<v> a:<\xff> a:null | EOF",
	`{"value_base64":"AA==","value_schema":{"id":2,"error":"unknown"}}`:                      "null=<\x00> | EOF",

	// rpk, and kcat -J with both forms of headers.
	"{\n \"topic\": \"t\",\n \"value\": \"b\",\n \"headers\": [\n{\"key\": \"h\", \"value\": \"1\"}\n],\n \"timestamp\": 1700000000000,\n \"partition\": 2,\n \"offset\": 7\n}": "null=<b> h:<1> t-2 @1700000000000 | EOF",
	`{"topic":"t","partition":1,"offset":0,"tstype":"create","ts":1700000000000,"broker":1,"headers":["h","1","n",null],"key":"a","payload":null}`:                              "<a>=null h:<1> n:null t-1 @1700000000000 | EOF",
	`{"headers":{"h":["1","2"],"i":"3"},"payload":"b"}`: "null=<b> h:<1> h:<2> i:<3> | EOF",

	"{\"value\":\"a\"}\n\nnonsense":          "null=<a> | in: line 3: invalid JSON",
	"{\"value\":\"a\"\n{\"value\":\"b\"}":    "in: line 2: invalid JSON: invalid character '{' after object value (expecting ',' or '}'), in the value that begins on line 1",
	"\n{\"value\":\n":                        "in: line 2: invalid JSON: the input ends",
	`[{"value":1}`:                           "null=<1> | in: line 1: invalid JSON: the input ends",
	`{"value":1}]`:                           "null=<1> | in: line 1: invalid JSON",
	"{\"value\":1}\n{\"key\":\"\xfc\"}":      "null=<1> | in: line 2: the text is not valid UTF-8",
	"\n{\n\"key\":\"4711\"\n}":               "in: line 2: the record has no value",
	`null`:                                   "in: line 1: the value is not a JSON object",
	`{"user":1}`:                             `in: line 1: the field "user" is unknown`,
	`{"key":"\ud800","value":1}`:             `in: line 1: key: a \u escape is half`,
	`{"value":1,"payload":2}`:                "in: line 1: the field value is given twice",
	`{"value":"a","value_base64":"YQ=="}`:    "in: line 1: value and value_base64 are both set",
	`{"value_base64":"*"}`:                   "in: line 1: value_base64 is not a string in base64",
	`{"value":1,"timestamp":1700000000}`:     "in: line 1: timestamp: 1700000000 seems to have another unit",
	`{"value":1,"timestamp":"01/02/2024"}`:   `in: line 1: timestamp: "01/02/2024" is not a time`,
	`{"value":1,"partition":1.5}`:            `in: line 1: "1.5" is not a partition number`,
	`{"value":1,"headers":["a"]}`:            "in: line 1: headers: write",
	`{"value":"{}","value_schema":{"id":1}}`: "in: line 1: the value was decoded",
	`{"key":{},"key_schema_id":1}`:           "in: line 1: the key was decoded",
	`{"payload":null,"payload_error":"x"}`:   "in: line 1: kcat could not decode the value",
	`{"value_size":3}`:                       "in: line 1: the record has the size of its value",
}

func TestJSON(t *testing.T) {
	for in, want := range jsonCases {
		check(t, in, NewJSON(strings.NewReader(in), Options{Name: "in"}), want)
	}
	const bare = `{"key":"k"}`
	check(t, bare, NewJSON(strings.NewReader(bare), Options{Tombstone: true}), "<k>=null | EOF")
	check(t, bare, NewJSON(strings.NewReader(bare), Options{Name: "in", Tombstone: true, NeedPartition: true}), "in: line 1: the record has no partition")
}

var csvCases = []struct {
	in      string
	columns CSVOptions
	want    string
}{
	{in: "", want: "EOF"},
	{in: "\ufeff4711,paid\r\n4712,\r\n,,\r\n,x\r\n", want: "<4711>=<paid> | <4712>=<> | null=<x> | EOF"},
	{in: "a;1,5\nb;2\n", want: "<a>=<1,5> | <b>=<2> | EOF"},
	{in: "sep=;\na;1,5\n", want: "<a>=<1,5> | EOF"},
	{in: "a\t\"{\"\"x\"\":1,\"\"y\"\":2}\"\n\t b \n", want: `<a>=<{"x":1,"y":2}> | null=<b> | EOF`},
	{in: "key , value\nk  ,  v\n", want: "<k>=<v> | EOF"},
	{in: "a, \" x\r\n\r\n\"\"y\"\" \" \n", want: "<a>=< x\n\n\"y\" > | EOF"},
	{in: "Orders \"new;;\n\n;Value;KEY\n;v;k;;\n;value;key\n;w;l", want: "<k>=<v> | <l>=<w> | EOF"},
	{in: "value\nx;y\n", want: "null=<x;y> | EOF"},
	{in: "topic,partition,offset,timestamp,value\nt,1,9,1700000000000,v\n", want: "null=<v> t-1 @1700000000000 | EOF"},
	{in: "Id,timestamp,State\n1,today,paid\n", columns: CSVOptions{KeyColumn: "ID", ValueColumn: "state"}, want: "<1>=<paid> | EOF"},
	{in: "topic,value\nnews,v\n", columns: CSVOptions{KeyColumn: "topic"}, want: "<news>=<v> | EOF"},
	{in: "key,value\n", columns: CSVOptions{NoHeader: true}, want: "<key>=<value> | EOF"},

	{in: "a;1,5\n", want: "in: line 1: the delimiter may be a comma or a semicolon"},
	{in: "\norder,status\n4711,paid\n", want: "in: line 2: the row may be a header or a record"},
	{in: "Export 2030,\nuserId,city\nann,Rome\n", want: "in: line 1: the row may be a header or a record"},
	{in: "a,b\nkey,value\n", want: "in: line 1: the line may be a title or a row"},
	{in: "key,value,city\n", want: `in: line 1: the column "city" is not one of`},
	{in: "value,Value\n", want: `in: line 1: the header has two columns named "value"`},
	{in: "key,,value\nk,x,v\n", want: "in: line 2: column 2 has no name"},
	{in: "key,value\nk\n", want: "in: line 2: the row has 1 cell"},
	{in: "key,value\n\"k\nl\",v\nk,a,b\n", want: "<k\nl>=<v> | in: line 4: the row has 3 cells"},
	{in: "key,value\nk,\"v\nl,w\n", want: "in: line 2: a quote is misplaced or not closed"},
	{in: "key,value\nk,\"v\"w\n", want: "in: line 2: a quote is misplaced or not closed"},
	{in: "key,value\nk,5\" disk\nl,3\" disk\n", want: "in: line 2: a quote is misplaced or not closed"},
	{in: "a\t{\"x\":1}\n", want: "in: line 1: a quote is misplaced or not closed"},
	{in: "1,a\n2,\xfc\n", want: "in: line 2: the text is not valid UTF-8"},
	{in: "1,a\n", columns: CSVOptions{ValueColumn: "state"}, want: "in: line 1: the table needs a header that names state"},
}

func TestCSV(t *testing.T) {
	for _, test := range csvCases {
		check(t, test.in, NewCSV(strings.NewReader(test.in), test.columns, Options{Name: "in"}), test.want)
	}
}

func TestCSVObjects(t *testing.T) {
	for _, test := range []struct {
		in, key, json, want string
		encodesKey          bool
	}{
		{in: "", want: "EOF"},
		{in: "\ufeffId,Zip,Note\r\n1,01234,\"<a> \"\"b\"\"\r\nc\"\r\n2,,\\\r\n", want: `null=<{"Id":"1","Zip":"01234","Note":"<a> \"b\"\nc"}> | null=<{"Id":"2","Zip":"","Note":"\\"}> | EOF`},
		{in: "Export, March;;\n\n;name;price;\n;ann;1,5;\n;name;price\n;bob;2,5", want: `null=<{"name":"ann","price":"1,5"}> | null=<{"name":"bob","price":"2,5"}> | EOF`},
		{in: "name\nann\n", want: `null=<{"name":"ann"}> | EOF`},
		{in: "Title\nID\t2030\n7\tx\n", key: "id", want: `<7>=<{"ID":"7","2030":"x"}> | EOF`},
		{in: "id,n\n7,1.50\n8,\n9,\"[1, true]\"\n", key: "id", json: "N", want: `<7>=<{"id":"7","n":1.50}> | <8>=<{"id":"8","n":null}> | <9>=<{"id":"9","n":[1,true]}> | EOF`},
		{in: "id,n\n7,1\n", key: "id", encodesKey: true, want: `<"7">=<{"id":"7","n":"1"}> | EOF`},

		{in: "4711,paid\n", want: `in: line 1: the line may be a header or a row, since "4711" is no word; add a header`},
		{in: "a,b;c\nd,e;f\n", want: "in: line 1: the delimiter may be a comma or a semicolon"},
		{in: "a,A\n1,2\n", want: `in: line 1: the header has two columns named "a"`},
		{in: "a,b\n1,2\n3\n", want: `null=<{"a":"1","b":"2"}> | in: line 3: the row has 1 cell`},
		{in: "a,b\n1,2\n", key: "id", want: "in: line 1: the table needs a header that names id"},
		{in: "id,b\n1,2\n,3\n", key: "id", want: `<1>=<{"id":"1","b":"2"}> | in: line 3: the column "id" is empty`},
		{in: "id;n\n1;1,5\n", json: "n", want: `in: line 2: "1,5" in the column "n" is not JSON`},
	} {
		check(t, test.in, NewCSVObjects(strings.NewReader(test.in), strings.Fields(test.json), Options{Name: "in", KeyField: test.key, EncodesKey: test.encodesKey}), test.want)
	}
}

func TestKeyFromField(t *testing.T) {
	for _, test := range []struct {
		field, in, want string
		encodesKey      bool
	}{
		{field: "id", in: "{\"id\": 12345678901234567890}\r\n \n{\"id\":1.50}", want: `<12345678901234567890>=<{"id": 12345678901234567890}> | <1.50>=<{"id":1.50}> | EOF`},
		{field: "id", in: `{"a":{"id":1},"\u0069d":"\u00fc\""}`, want: `<ü">=`},
		{field: "id", in: `{"a":"\\","b":"\",\"id\":0}","c":[{"id":1},"]"] , "id" : true }`, want: "<true>="},
		{field: "a.b.c", in: `{"a":{"b":{"c":3}}}`, want: "<3>="},
		{field: "id", in: `{"id":""}`, want: "<>="},
		{field: "id", in: `{"id":{"a": [true]}}`, want: `<{"a":[true]}>=`},
		{field: "id", in: `{"id":"a"}`, encodesKey: true, want: `<"a">=`},
		{field: "user.id", in: `{"user":{"id":"a"}}`, want: "<a>="},
		{field: "user.id", in: `{"user":{"id":"a"},"user.id":"b"}`, want: "<b>="},

		{field: "id", in: "{\"id\":1}\n\n{\"ID\":2}", want: `<1>=<{"id":1}> | in: line 3: the value has no field "id"`},
		{field: "user.id", in: `{"user":7}`, want: `in: line 1: the value has no field "user.id"`},
		{field: "id", in: `{"id":null}`, want: `in: line 1: the field "id" is null`},
		{field: "id", in: `{"id":1,"id":2}`, want: `in: line 1: the value has the field "id" twice`},
		{field: "id", in: `{"id":"\ud800"}`, want: `in: line 1: the field "id": a \u escape is half`},
		{field: "id", in: `{"id":1,"a":"cut`, want: "in: line 1: the value is not a JSON object"},
		{field: "id", in: `{"id":01}`, want: "in: line 1: the value is not a JSON object"},
		{field: "id", in: `[{"id":1}]`, want: "in: line 1: the value is not a JSON object"},
		{field: "id", in: `{"id":1}{"id":2}`, want: "in: line 1: the value is not a JSON object"},
		{field: "id", in: "{\n\"id\":1}", want: "in: line 1: the value is not a JSON object"},
	} {
		o := Options{Name: "in", KeyField: test.field, EncodesKey: test.encodesKey}
		lines, _ := NewLines(strings.NewReader(test.in), "", o) // only a format can be invalid
		check(t, test.in, KeyFromField(lines, o), test.want)
	}
}

// FuzzKeyFromField compares the field that is found with that of encoding/json.
func FuzzKeyFromField(f *testing.F) {
	f.Add(`{"a":["\\",{"id":1}],"id": {"b":"\""}}`)
	f.Fuzz(func(t *testing.T, text string) {
		key, err := (&keyFromField{o: Options{KeyField: "id", EncodesKey: true}}).keyOf([]byte(text))
		var fields map[string]json.RawMessage
		if json.Unmarshal([]byte(text), &fields) != nil || err != nil && strings.Contains(err.Error(), "twice") {
			return
		}
		if want := jsonValue(fields["id"]); (err != nil) != want.isNull() || err == nil && string(key) != string(want) {
			t.Errorf("got %q, %v; want %q", key, err, want)
		}
	})
}

// FuzzReaders checks that every reader ends with EOF or with an error that has a line, and that
// the sizes of the reads do not change the result.
func FuzzReaders(f *testing.F) {
	for in := range jsonCases {
		f.Add(in)
	}
	for _, test := range csvCases {
		f.Add(test.in)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for name, open := range map[string]func(io.Reader) Reader{
			"jsonl":   func(in io.Reader) Reader { return NewJSON(in, Options{}) },
			"csv":     func(in io.Reader) Reader { return NewCSV(in, CSVOptions{}, Options{}) },
			"objects": func(in io.Reader) Reader { return NewCSVObjects(in, nil, Options{}) },
			"format":  func(in io.Reader) Reader { r, _ := NewLines(in, `%k %v\n`, Options{}); return r },
		} {
			last := &lastError{Reader: open(strings.NewReader(text))}
			whole := describe(last)
			if e, ok := errors.AsType[*textfile.Error](last.err); last.err != io.EOF && (!ok || e.Line < 1) {
				t.Errorf("%s: the error has no line: %v", name, last.err)
			}
			if bytewise := describe(open(iotest.OneByteReader(strings.NewReader(text)))); bytewise != whole {
				t.Errorf("%s: %q, but byte by byte %q", name, whole, bytewise)
			}
		}
	})
}

type lastError struct {
	Reader
	err error
}

func (l *lastError) ReadRecord() (r *kgo.Record, _ error) {
	r, l.err = l.Reader.ReadRecord()
	return r, l.err
}

func TestValueAtTheEndOfALineIsReadAsFranzGoReadsIt(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	for _, format := range []string{`%v\n`, `%k %v\n`, `%k::%v\n`, `%p\t%k{hex}\t%v\n`, `> %v\n`, `%k%%%v\n`, `%k %%v\n`, "%t,%k,%v\n"} {
		for _, line := range []string{"", " ", "k", "k ", " v", "k v w", "k::", "k:v", "a::b::c", "7\t6b\tv", "7\tzz\tv", "7\t", "> v", ">", "k%v", "k %v", "t,k,v,w", "t,k", long + " " + long} {
			reference, err := kgo.NewRecordReader(strings.NewReader(line+"\n"), format)
			if err != nil {
				t.Fatal(err)
			}
			want, wantErr := readFormatted(reference, format)
			parser, err := newLineParser(format)
			if err != nil {
				t.Fatalf("%q: %v", format, err)
			}
			if got, ok := parser.parse([]byte(line)); ok != (wantErr == nil) || ok && !reflect.DeepEqual(got, want) {
				t.Errorf("%q of %.20q: %.100v, %t; want %.100v, %v", format, line, got, ok, want, wantErr)
			}
		}
	}
}
