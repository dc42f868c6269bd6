package console

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
)

// dotNames are the segments by which a page names a group or user . or .., with their escapes. A
// browser resolves those names in a path, also if they are escaped.
var dotNames = map[string]string{",.": "%2E", ",..": "%2E%2E"}

// withDotNames has next see the names for which dotNames stand. An escaped comma is part of a name.
func withDotNames(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := r.URL.EscapedPath(); strings.Contains(path, "/,.") {
			segments := strings.Split(path, "/")
			for i, s := range segments {
				segments[i] = cmp.Or(dotNames[s], s)
			}
			r = r.Clone(r.Context())
			r.URL.RawPath = strings.Join(segments, "/")
			r.URL.Path, _ = url.PathUnescape(r.URL.RawPath) // EscapedPath is valid
		}
		next.ServeHTTP(w, r)
	})
}
