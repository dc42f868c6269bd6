package quote

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"orders":                 "orders",
		`größe 注文 C:\new "a" �`:  `größe 注文 C:\new "a" �`,
		"a\nb\r\tc\x00":          `a\nb\r\tc\x00`,
		"\x1b[2J\x1b]0;title\a":  `\x1b[2J\x1b]0;title\a`,
		"\x7f\u009b\u202e\u2028": `\x7f\u009b\u202e\u2028`,
		"\x9b\xff":               `\x9b\xff`,
	} {
		if got := Text(text); got != want || Text(got) != want {
			t.Errorf("Text(%q) = %s, want %s", text, got, want)
		}
	}
}

func TestLines(t *testing.T) {
	var b strings.Builder
	w := Lines(&b)
	fmt.Fprintf(w, "group %s\n", "a\nb\n")
	fmt.Fprint(w, "delete \x1b? ")
	if want := "group a\\nb\\n\ndelete \\x1b? "; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

func TestCommand(t *testing.T) {
	for _, test := range []struct{ got, want string }{
		{Command("ottla group describe", "", "billing"), "ottla group describe billing"},
		{Command("ottla group seek", "--to-earliest", "my group", "t"), "ottla group seek 'my group' t --to-earliest"},
		{Command("ottla group seek", "--to-earliest", "--yes", "t"), "ottla group seek --to-earliest -- --yes t"},
		{Command("ottla group describe", "", "a\nb\x1b`"), `ottla group describe $'a\nb\033\140'`},
	} {
		if test.got != test.want {
			t.Errorf("got %s, want %s", test.got, test.want)
		}
	}
}

// TestShellReadsWordsBack has bash split what Words wrote.
func TestShellReadsWordsBack(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("bash is not installed")
	}
	words := []string{"", "a b", "it's", "$(echo x)", "`echo x`", "a;b", "*", "~", "#", "=a", "{a,b}", `\n`, "\\\n'", "größe\u202e", "\x1b7"}
	for b := 1; b < 256; b++ {
		words = append(words, string([]byte{byte(b), '1'}))
	}
	line := Words(words...)
	if hasControl(line) || strings.Contains(line, "`") {
		t.Errorf("not safe in a sentence: %q", line)
	}
	out, err := exec.Command(bash, "-c", `printf '%s\0' `+line).Output()
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); err != nil || !slices.Equal(got, words) {
		t.Errorf("bash read %q, %v; want %q", got, err, words)
	}
}

func TestGlob(t *testing.T) {
	for name, want := range map[string]string{"a.b": "a.b", `a\b`: `a\b`, "*": `\*`, `[a]\?`: `\[a]\\\?`} {
		if got := Glob(name); got != want {
			t.Errorf("Glob(%s) = %s, want %s", name, got, want)
		}
	}
}
