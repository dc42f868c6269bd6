package console

import (
	_ "embed"
	"net/http"
)

// The pages are one document, whose script asks /api/v1 for what the address names. There is no
// build step: these files are served as they are.
var (
	//go:embed index.html
	indexHTML []byte
	//go:embed console.js
	consoleJS []byte
	//go:embed records.js
	recordsJS []byte
	//go:embed access.js
	accessJS []byte
	//go:embed transactions.js
	transactionsJS []byte
	//go:embed usage.js
	usageJS []byte
	//go:embed policies.js
	policiesJS []byte
	//go:embed schemas.js
	schemasJS []byte
	//go:embed mirrors.js
	mirrorsJS []byte
	//go:embed tables.js
	tablesJS []byte
	//go:embed audit.js
	auditJS []byte
	//go:embed changes.js
	changesJS []byte
	//go:embed changes.css
	changesCSS []byte
	//go:embed console.css
	consoleCSS []byte
	//go:embed icon.svg
	iconSVG []byte
)

// files returns what answers with the pages, and with what they need, by path.
func files() map[string]http.Handler {
	out := map[string]http.Handler{
		"/console.js":      file("text/javascript; charset=utf-8", consoleJS),
		"/records.js":      file("text/javascript; charset=utf-8", recordsJS),
		"/access.js":       file("text/javascript; charset=utf-8", accessJS),
		"/transactions.js": file("text/javascript; charset=utf-8", transactionsJS),
		"/usage.js":        file("text/javascript; charset=utf-8", usageJS),
		"/policies.js":     file("text/javascript; charset=utf-8", policiesJS),
		"/schemas.js":      file("text/javascript; charset=utf-8", schemasJS),
		"/mirrors.js":      file("text/javascript; charset=utf-8", mirrorsJS),
		"/tables.js":       file("text/javascript; charset=utf-8", tablesJS),
		"/audit.js":        file("text/javascript; charset=utf-8", auditJS),
		"/changes.js":      file("text/javascript; charset=utf-8", changesJS),
		"/console.css":     file("text/css; charset=utf-8", consoleCSS),
		"/changes.css":     file("text/css; charset=utf-8", changesCSS),
		"/icon.svg":        file("image/svg+xml", iconSVG),
	}
	for _, address := range []string{"/{$}", "/topics", "/topics/{topic}", "/topics/{topic}/records", "/groups", "/groups/{group}", "/schemas", "/schemas/subject", "/transactions", "/tables", "/tables/{table}", "/mirrors", "/mirrors/{mirror}", "/brokers", "/usage", "/policies", "/settings", "/access", "/audit"} {
		out[address] = file("text/html; charset=utf-8", indexHTML)
	}
	return out
}

func file(contentType string, body []byte) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { send(w, r, contentType, body) })
}
