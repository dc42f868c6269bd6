package health

import (
	"strings"
	"testing"
)

func TestStoredSchemas(t *testing.T) {
	problems := Problems(Facts{Schemas: StoredSchemas{Unparsable: strings.Fields("a b c d e f g"), Encrypted: []string{"h"}}})
	var text string
	for _, p := range problems {
		text += string(p.Severity) + ": " + p.What + ". " + p.Means + "\n"
	}
	for _, want := range []string{
		"warning: The schema registry has 7 versions that it cannot parse. Affected: a, b, c, d, e and 2 more.",
		"warning: The schema registry has 1 version with encrypted properties. Affected: h. The property __enc__",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}
