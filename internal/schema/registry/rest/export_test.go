package rest

import "strings"

// WritingRoutes returns the endpoints that may change the registry, such as "PUT /config/*".
func WritingRoutes() (patterns []string) {
	for _, r := range routes {
		if r.writes || r.method == "PUT" || r.method == "DELETE" {
			patterns = append(patterns, r.method+" /"+strings.Join(r.path, "/"))
		}
	}
	return patterns
}
