package console

import (
	"embed"
	"net/http"
	"path"
)

// The pages are one document, whose script asks /api/v1 for what the address names. There is no
// build step: these files are served as they are.
//
//go:embed index.html icon.svg *.js *.css
var assets embed.FS

// contentTypes is by a file's extension. With package mime, the system's tables could change them.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
}

// files returns what answers with the pages, and with what they need, by path.
func files() map[string]http.Handler {
	out := map[string]http.Handler{}
	entries, _ := assets.ReadDir(".") // embedded files can be read
	for _, e := range entries {
		out["/"+e.Name()] = file(e.Name())
	}
	for _, address := range []string{"/{$}", "/topics", "/topics/{topic}", "/topics/{topic}/records", "/groups", "/groups/{group}", "/schemas", "/schemas/subject", "/transactions", "/tables", "/tables/{table}", "/mirrors", "/mirrors/{mirror}", "/brokers", "/usage", "/policies", "/settings", "/access", "/audit", "/events"} {
		out[address] = file("index.html")
	}
	return out
}

func file(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := assets.ReadFile(name)
		send(w, r, contentTypes[path.Ext(name)], body)
	})
}
