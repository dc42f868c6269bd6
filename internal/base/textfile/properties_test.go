package textfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ottla/internal/base/textfile"
)

func TestParseProperties(t *testing.T) {
	one := func(value string) []textfile.Property { return []textfile.Property{{Key: "a", Value: value, Line: 1}} }
	for text, want := range map[string][]textfile.Property{
		"":                                nil,
		"\ufeffa=1":                       one("1"),
		"\xff\xfea\x00=\x00\xfc\x00":      one("ü"),
		"\xfe\xff\x00a\x00=\x001":         one("1"),
		"a = 1 \t\r\n":                    one("1"),
		"a:1":                             one("1"),
		"a 1":                             one("1"),
		"a":                               one(""),
		"a==1":                            one("=1"),
		"a=1,\\\r\n   2":                  one("1,2"),
		"a=1,\\  \r\n   2":                one("1,2"),
		"a=1\\":                           one("1"),
		"a=1\\\n#2":                       one("1#2"),
		`a=c:\\d\\`:                       one(`c:\d\`),
		`a=\t\u00fc\ud83d\ude00\q`:        one("\tü😀q"),
		"a=\xfc":                          one("ü"),
		"\ufeffa=ü":                       one("ü"),
		"a=ü":                             {{Key: "a", Value: "Ã¼", LooksLikeUTF8: true, Line: 1}},
		"a=1\\ \nb=2":                     {{Key: "a", Value: "1 ", Line: 1}, {Key: "b", Value: "2", Line: 2}},
		"# \xfc\\\r! c\r\ra=1\r\ufeffa=2": {{Key: "a", Value: "1", Line: 4}, {Key: "a", Value: "2", Line: 5}},
		"a\\\n  b\\ c=1":                  {{Key: "ab c", Value: "1", Line: 1}},
	} {
		got, err := textfile.ParseProperties("f", []byte(text), textfile.Latin1)
		if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(textfile.Property{}, "LastLine")); err != nil || diff != "" {
			t.Errorf("%q: %v\n%s", text, err, diff)
		}
	}
}

func TestParsePropertiesRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"a=1\n\u200bb=2":                  "f: line 2: the key has the character U+00E2",
		"a\u00a0=1":                       "f: line 1: the key has the character U+00A0",
		"a\xa0=1":                         "f: line 1: the key has the character U+00A0",
		"ï»¿a=1":                          "f: line 1: the key has the character U+00C3",
		"a=1\n\xff\xfeb\x00=\x002\x00":    "f: line 2: a NUL byte is not text",
		"\xff\xfea\x00\n\x00appended=1":   "f: line 2: the key has the character U+7061",
		"\xff\xfea\x00\n\x00b":            "f: line 2: the text begins as UTF-16, but is not valid",
		"\xff\xfea\x00=\x00\x00\xd8a\x00": "f: line 1: the text begins as UTF-16, but is not valid",
		"\xff\xfe\x00\x00a\x00\x00\x00":   "f: line 1: a NUL byte is not text",
		"\x00a\x00=\x001":                 "f: line 1: a NUL byte is not text",
		"\ufeff\u200bb=2":                 "f: line 1: the key has the character U+200B",
		"\ufeff\na=\xfc":                  "f: line 2: the text is not valid UTF-8",
		"\n\na=c:\\users":                 `f: line 3: \u needs four hexadecimal digits`,
	} {
		if _, err := textfile.ParseProperties("f", []byte(text), textfile.Latin1); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestFormatPropertyIsReadBack(t *testing.T) {
	const key, value = "a b=c:d", " =c:\\ü 😀\n# "
	got, err := textfile.ParseProperties("f", []byte(textfile.FormatProperty(key, value)), textfile.Latin1)
	if diff := cmp.Diff([]textfile.Property{{Key: key, Value: value, Line: 1, LastLine: 1}}, got); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func TestEditProperties(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	for text, want := range map[string]string{
		"a = 1\nb:2":                         "",
		"# f\xfcr\na=0\nb=x,\\\n  y\nc=\xfc": "# f\xfcr\na=1\nb=2\nc=\xfc\n",
		"a=1\nb=2\nb=3\n":                    "a=1\nb=2\nb=2\n",
		"a=1\nc=3\\":                         "a=1\nc=3\\\n\nb=2\n",
		"\ufeffa=0\nb=2\nc=ü":                "\ufeffa=1\nb=2\nc=ü\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := textfile.EditProperties(path, map[string]string{"a": "1", "b": "2"}); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}
