package textfile_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"ottla/internal/base/textfile"
)

// stalled stands for a terminal or a pipe that has nothing more yet.
type stalled struct{ t *testing.T }

func (s stalled) Read([]byte) (int, error) {
	s.t.Error("the reader waits for input beyond a complete line")
	return 0, io.EOF
}

func TestNoWaitBeyondALine(t *testing.T) {
	for text, want := range map[string]string{"\n": "", "a\n": "a", "a\r": "a", "\ufeffa\r\n": "a", "\xff\xfea\x00\n\x00": "a"} {
		line, err := textfile.NewLines("in", io.MultiReader(strings.NewReader(text), stalled{t})).Next()
		if string(line) != want || err != nil {
			t.Errorf("%q: got %q, %v", text, line, err)
		}
	}
	if value, err := textfile.NewJSONLines("in", io.MultiReader(strings.NewReader("{}\n"), stalled{t})).Next(); string(value) != "{}" {
		t.Errorf("got %q, %v", value, err)
	}
}

func TestInterruptedLineIsDropped(t *testing.T) {
	broken := errors.New("broken")
	if line, err := textfile.NewLines("in", io.MultiReader(strings.NewReader("half"), iotest.ErrReader(broken))).Next(); !errors.Is(err, broken) {
		t.Errorf("got %q, %v", line, err)
	}
}

func TestFileErrorsNameTheLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	value := func() error { _, err := textfile.ReadValue(path); return err }
	object := func() error { return textfile.ReadJSON(path, new(struct{ N int })) }
	for _, test := range []struct {
		text string
		read func() error
		want string
	}{
		{"\rp\xe4ss", value, "line 2: the text is not valid UTF-8"},
		{"p\x00w\x00", value, "line 1: a NUL byte"},
		{"\xfe\xff\x00\n\xdc\x00", value, "line 2: the text begins as UTF-16, but is not valid"},
		{"a\nb\x00", value, "line 2: a NUL byte"},
		{"{\r\"N\":1,\r}", object, "line 3: invalid JSON"},
		{"{\r\"N\":\"x\"\r}", object, "line 2: N cannot be a JSON string"},
		{"", object, "line 1: invalid JSON"},
	} {
		if err := os.WriteFile(path, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := test.read(); err == nil || !strings.HasPrefix(err.Error(), path+": "+test.want) {
			t.Errorf("%q: got %v, want %s", test.text, err, test.want)
		}
	}
}

// FuzzDecode checks that decoded text is clean, and that properties are valid text with a line.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"\ufeffa=1 \r\n", "\xff\xfea\x00=\x00=\xd8\x00\xde", "\x00a\x00\r", "a=\\\r \\u00fc\\ \n#\xfc", "a=ü"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := textfile.Decode("f", data)
		if _, ok := errors.AsType[*textfile.Error](err); err != nil && !ok {
			t.Fatalf("the error has no line: %v", err)
		}
		if strings.ContainsAny(text, "\r\x00") || strings.Contains(text, " \n") {
			t.Fatalf("%q is not clean", text)
		}
		settings, err := textfile.ParseProperties("f", data, textfile.Latin1)
		if _, ok := errors.AsType[*textfile.Error](err); err != nil && !ok {
			t.Fatalf("the error has no line: %v", err)
		}
		lines := 1 + bytes.Count(data, []byte("\n")) + bytes.Count(data, []byte("\r"))
		for _, p := range settings {
			if !utf8.ValidString(p.Key) || !utf8.ValidString(p.Value) || p.Line < 1 || p.Line > lines {
				t.Fatalf("invalid setting %+v", p)
			}
		}
	})
}
