package pattern

import (
	"strings"
	"testing"
)

func TestCompile(t *testing.T) {
	for _, test := range []struct {
		name, expression string
		valid            bool
	}{
		{"a prefix", `orders-.*`, true},
		{"a repetition", `[a-z]{1,249}(-[0-9]{2,}){0,9}`, true},
		{"a list of 250 topics", strings.Repeat("a-topic-with-a-name-of-some-length|", 250) + "b", true},
		{"no expression", `(`, false},
		{"many repetitions", strings.Repeat(`a{0,1000}`, 11), false},
		{"nested repetitions", `((((a{1,10}){1,10}){1,10}b){1,5}c){1,2}`, false},
		{"a Unicode class", `\pL{1,249}`, true},
		{"many Unicode classes", strings.Repeat(`\pL`, 9000), false},
		{"long text", strings.Repeat("a?", 6000), false},
	} {
		re, err := Compile(test.expression, 10_000)
		if (err == nil) != test.valid {
			t.Errorf("%s: %v", test.name, err)
		}
		if err == nil && re.MatchString("\n") {
			t.Errorf("%s: matches a part", test.name)
		}
	}
	if _, err := Compile(strings.Repeat("a?", 6000)+strings.Repeat(`\pL`, 100), 20_000); err != nil {
		t.Errorf("with a higher limit: %v", err)
	}
	if re, err := Compile("a|b", 10_000); err != nil || !re.MatchString("b") || re.MatchString("ab") {
		t.Errorf("a|b matches something else than a and b (%v)", err)
	}
}
