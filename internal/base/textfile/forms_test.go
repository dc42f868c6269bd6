package textfile_test

import (
	"bytes"
	"encoding/binary"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/auth/certs"
	"ottla/internal/base/textfile"
	"ottla/internal/cli/recordfile"
	"ottla/internal/config"
	"ottla/test/authority"
)

// A kind makes a random file of one kind. It returns the lines of the clean form, and what a reader
// must get from it. A line with line feeds is a unit that takes no blanks or empty lines inside.
type kind struct {
	write func(r *rand.Rand) (lines []string, want any)
	read  func(path string) (any, error)
}

// TestForms writes each kind of file in the forms of editors and spreadsheets. The clean form and
// every other one must give the values that were written.
func TestForms(t *testing.T) {
	for name, k := range map[string]kind{
		"properties":        {writeProperties, func(path string) (any, error) { return config.ReadProperties(path) }},
		"jaas":              {writeJAAS, readJAAS},
		"password file":     {writePassword, func(path string) (any, error) { return textfile.ReadValue(path) }},
		"password on stdin": {writePassword, fromStream(func(in io.Reader) (any, error) { return textfile.NewLines("in", in).NextText() })},
		"pem":               {writePEM(t), readPEM},
		"json": {writeJSON, func(path string) (any, error) {
			var v map[string]string
			err := textfile.ReadJSON(path, &v)
			return v, err
		}},
		"lines": {writeLines(false), readRecords(func(in io.Reader) (recordfile.Reader, error) {
			return recordfile.NewLines(in, "", recordfile.Options{})
		})},
		"format": {writeLines(true), readRecords(func(in io.Reader) (recordfile.Reader, error) {
			return recordfile.NewLines(in, `%k %v\n`, recordfile.Options{})
		})},
		"json lines": {writeJSONLines, readRecords(func(in io.Reader) (recordfile.Reader, error) {
			return recordfile.NewJSON(in, recordfile.Options{}), nil
		})},
		"csv": {writeCSV, readRecords(func(in io.Reader) (recordfile.Reader, error) {
			return recordfile.NewCSV(in, recordfile.CSVOptions{}, recordfile.Options{}), nil
		})},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for seed := range uint64(100) {
				r := rand.New(rand.NewPCG(seed, 0))
				lines, want := k.write(r)
				for i, data := range [][]byte{[]byte(strings.Join(lines, "\n") + "\n"), save(r, lines, name != "lines" && name != "format")} {
					path := filepath.Join(dir, fmt.Sprint(seed, "-", i))
					if err := os.WriteFile(path, data, 0o600); err != nil {
						t.Fatal(err)
					}
					got, err := k.read(path)
					if diff := cmp.Diff(want, got); err != nil || diff != "" {
						t.Fatalf("seed %d: %q: %v\n%s", seed, data, err, diff)
					}
				}
			}
		})
	}
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// save writes lines with random line endings and encoding. If padded, it adds empty lines and
// trailing blanks, which would be data in a line that is a record.
func save(r *rand.Rand, lines []string, padded bool) []byte {
	pad := func(choices ...string) string {
		if !padded {
			return ""
		}
		return pick(r, choices...)
	}
	var text string
	for _, line := range lines {
		text += pad("", "", "\n", " \t\n\n") + line + pad("", "", " ", " \t") + "\n"
	}
	text = strings.TrimSuffix(text, "\n") + pick(r, "", "\n") + pad("", "\n \n")
	text = strings.ReplaceAll(text, "\n", pick(r, "\n", "\r\n", "\r"))
	order := pick[binary.AppendByteOrder](r, nil, binary.LittleEndian, binary.BigEndian)
	if order != nil || r.IntN(2) == 0 {
		text = "\ufeff" + text
	}
	if order == nil {
		return []byte(text)
	}
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}

// word returns text that neither begins nor ends with a blank. It has the signs of all formats.
func word(r *rand.Rand, extra ...string) string {
	text := pick(r, "a", "7", "ü", "#")
	for range r.IntN(6) {
		text += pick(r, append(extra, "b", " ", "\t", ",", ";", `"`, `\`, "=", "ß", "中", "😀", "ഊ")...) // U+0D0A has the bytes of CRLF
	}
	return text + pick(r, "z", "0", "é")
}

func writeProperties(r *rand.Rand) (lines []string, _ any) {
	want := map[string]string{}
	for i := range 1 + r.IntN(4) {
		key, escaped := pick(r, "authorizer.class.name", "bootstrap.servers", fmt.Sprint("key", i)), ""
		want[key] = word(r)
		for _, unit := range utf16.Encode([]rune(want[key])) {
			if unit > '~' || unit <= ' ' || unit == '\\' {
				escaped += fmt.Sprintf(`\u%04x`, unit)
			} else {
				escaped += string(rune(unit))
			}
		}
		lines = append(lines, key+pick(r, "=", " = ", ":", " ", "=\\\n  ", "=\\ \n  ")+escaped, "# "+word(r))
	}
	return lines, want
}

func writeJAAS(r *rand.Rand) ([]string, any) {
	password := word(r)
	quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(password)
	return []string{"KafkaServer {", "// " + word(r), "PlainLoginModule required", `user_a="` + quoted + `";`, "};"}, password
}

func readJAAS(path string) (any, error) {
	c, err := config.Parse(config.Sources{Properties: map[string]string{"java.security.auth.login.config": path}})
	if err != nil {
		return nil, err
	}
	module, err := c.Login("PLAINTEXT", "PLAIN")
	return module.Options["user_a"], err
}

// writePEM writes one key with its certificate. certs.Load checks that the two match.
func writePEM(t *testing.T) func(*rand.Rand) ([]string, any) {
	lines := strings.Split(strings.TrimSpace(authority.New(t).Sign(authority.Subject{Name: "broker"})), "\n")
	return func(*rand.Rand) ([]string, any) { return lines, true }
}

func readPEM(path string) (any, error) {
	store, err := certs.Load(certs.Settings{"ssl.keystore.type": "PEM", "ssl.keystore.location": path})
	return store != nil, err
}

func writePassword(r *rand.Rand) ([]string, any) {
	password := word(r)
	return []string{password}, password
}

func writeJSON(r *rand.Rand) ([]string, any) {
	want := map[string]string{word(r): word(r, "\n", "\r")}
	text, _ := json.MarshalIndent(want, "", " ")
	return strings.Split(string(text), "\n"), want
}

// A pair is the key and the value of a record.
type pair [2]string

func writeLines(keyed bool) func(*rand.Rand) ([]string, any) {
	return func(r *rand.Rand) (lines []string, _ any) {
		var want []pair
		for i := range 1 + r.IntN(4) {
			p := pair{"", word(r)}
			line := p[1]
			if keyed {
				p = pair{fmt.Sprint("k", i), pick(r, p[1], "")}
				line = p[0] + " " + p[1]
			}
			lines, want = append(lines, line), append(want, p)
		}
		return lines, want
	}
}

func writeJSONLines(r *rand.Rand) (lines []string, _ any) {
	var want []pair
	for range 1 + r.IntN(4) {
		p := pair{word(r), word(r, "\n", "\r") + pick(r, "", " ")}
		object := map[string]string{"key": p[0], pick(r, "value", "payload"): p[1]}
		text, _ := json.MarshalIndent(object, "", " ")
		lines = append(lines, strings.Split(strings.ReplaceAll(string(text), "\n", pick(r, "\n", "")), "\n")...)
		want = append(want, p)
	}
	return lines, want
}

// writeCSV also chooses the delimiter, the header, its title, and the quotes.
func writeCSV(r *rand.Rand) (lines []string, _ any) {
	delimiter, quoteAll, header := pick(r, ',', ';', '\t'), r.IntN(2) == 0, r.IntN(2) == 0
	add := func(cells ...string) {
		var line bytes.Buffer
		w := csv.NewWriter(&line)
		w.Comma = delimiter
		_ = w.WriteAll([][]string{cells})
		if quoteAll {
			line.Reset()
			fmt.Fprintf(&line, `"%s"%c"%s"`, strings.ReplaceAll(cells[0], `"`, `""`), delimiter, strings.ReplaceAll(cells[1], `"`, `""`))
		}
		lines = append(lines, strings.TrimSuffix(line.String(), "\n"))
	}
	if header && r.IntN(2) == 0 {
		add("Orders of March", "")
	}
	if header {
		add(pick(r, "key", "Key"), pick(r, "value", "VALUE"))
	}
	var want []pair
	for i := range 1 + r.IntN(30) {
		p := pair{fmt.Sprint(i), pick(r, word(r, "\n"), "")}
		if i == 0 {
			p[1] = "plain" // in a table without a header, a single row such as a;1,5 is ambiguous
		}
		if add(p[0], p[1]); r.IntN(8) == 0 {
			add("", "")
		}
		want = append(want, p)
	}
	return lines, want
}

func fromStream(read func(io.Reader) (any, error)) func(string) (any, error) {
	return func(path string) (any, error) {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return read(f)
	}
}

func readRecords(open func(io.Reader) (recordfile.Reader, error)) func(string) (any, error) {
	return fromStream(func(in io.Reader) (any, error) {
		records, err := open(in)
		if err != nil {
			return nil, err
		}
		var all []pair
		for {
			r, err := records.ReadRecord()
			if err == io.EOF {
				return all, nil
			}
			if err != nil {
				return nil, err
			}
			all = append(all, pair{string(r.Key), string(r.Value)})
		}
	})
}
