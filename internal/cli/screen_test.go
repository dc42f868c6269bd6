package cli

import (
	"strings"
	"testing"
)

// TestScreenJoinsCharacters: the result does not depend on where the writes split the text.
func TestScreenJoinsCharacters(t *testing.T) {
	const text, want = "注文😀\t\x1b[2J\u009b\xff\n\xe6\xb3", "注文😀\t" + `\x1b[2J\u009b\xff` + "\n" + `\xe6\xb3`
	for size := 1; size <= len(text); size++ {
		var terminal strings.Builder
		s := &screen{terminal: &terminal}
		for i := 0; i < len(text); i += size {
			if _, err := s.Write([]byte(text[i:min(i+size, len(text))])); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.close(); err != nil || terminal.String() != want {
			t.Errorf("in writes of %d bytes: %q, %v", size, &terminal, err)
		}
	}
}
