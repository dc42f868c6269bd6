package rebinding

import (
	"net/http"
	"testing"
)

func TestSuspects(t *testing.T) {
	page := http.Header{"Accept-Language": {"*"}, "User-Agent": {"set by a script"}}
	for name, c := range map[string]struct {
		host   string
		header http.Header
		want   bool
	}{
		"a page at its own name":  {"page.example:8081", page, true},
		"a page over TLS":         {"page.example", http.Header{"Accept-Language": {"*"}, "Sec-Fetch-Mode": {"cors"}, "Sec-Fetch-Site": {"same-origin"}}, true},
		"a browser by its agent":  {"page.example", http.Header{"User-Agent": {"Mozilla/5.0"}}, true},
		"a browser at the node":   {"Kafka.Example:8081", page, false},
		"a browser at an address": {"[::1]:8081", page, false},
		"a browser at localhost":  {"localhost:8081", page, false},
		"a program at a service":  {"schema-registry:8081", http.Header{"User-Agent": {"Java/21"}}, false},
		"fetch of Node.js":        {"schema-registry:8081", http.Header{"Accept-Language": {"*"}, "Sec-Fetch-Mode": {"cors"}, "User-Agent": {"node"}}, false},
	} {
		if got := Suspects([]string{"kafka.example"}, &http.Request{Host: c.host, Header: c.header}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
