package textfile_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/textfile"
)

func TestParseProperties(t *testing.T) {
	one := func(value string) []textfile.Property { return []textfile.Property{{Key: "a", Value: value, Line: 1}} }
	for text, want := range map[string][]textfile.Property{
		"":                                nil,
		"\ufeffa=1":                       one("1"),
		"\xff\xfea\x00=\x00\xfc\x00":      one("ü"),
		"\x00a\x00=\x001":                 one("1"),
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
		"a=ü":                             {{Key: "a", Value: "Ã¼", AsUTF8: "ü", Line: 1}},
		"a=1\\ \nb=2":                     {{Key: "a", Value: "1 ", Line: 1}, {Key: "b", Value: "2", Line: 2}},
		"# \xfc\\\r! c\r\ra=1\r\ufeffa=2": {{Key: "a", Value: "1", Line: 4}, {Key: "a", Value: "2", Line: 5}},
		"a\\\n  b\\ c=1":                  {{Key: "ab c", Value: "1", Line: 1}},
	} {
		got, err := textfile.ParseProperties("f", []byte(text))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%q: %v\n%s", text, err, diff)
		}
	}
}

func TestParsePropertiesRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"a=1\n\u200bb=2":                  "f: line 2: the key has the character U+200B",
		"a\u00a0=1":                       "f: line 1: the key has the character U+00A0",
		"a\xa0=1":                         "f: line 1: the key has the character U+00A0",
		"ï»¿a=1":                          "f: line 1: the key has the character U+00EF",
		"a=1\n\xff\xfeb\x00=\x002\x00":    "f: line 2: a NUL byte is not text",
		"\xff\xfea\x00\n\x00appended=1":   "f: line 2: the key has the character U+7061",
		"\xff\xfea\x00\n\x00b":            "f: line 2: the text begins as UTF-16, but is not valid",
		"\xff\xfea\x00=\x00\x00\xd8a\x00": "f: line 1: the text begins as UTF-16, but is not valid",
		"\xff\xfe\x00\x00a\x00\x00\x00":   "f: line 1: the text is UTF-32",
		"\ufeff\na=\xfc":                  "f: line 2: the text is not valid UTF-8",
		"\n\na=c:\\users":                 `f: line 3: \u needs four hexadecimal digits`,
	} {
		if _, err := textfile.ParseProperties("f", []byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
