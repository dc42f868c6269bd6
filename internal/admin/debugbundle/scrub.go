package debugbundle

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/admin"
	"ottla/internal/config"
)

// Secrets are kept out in two ways. Of settings, only values are taken that the table of keys does
// not mark as sensitive. And scrub takes out of every text what looks like a secret, since an error
// or a line of the log may repeat what somebody wrote in the wrong place.

const hidden = "****"

var (
	inURL = regexp.MustCompile(`(://)[^/@\s"]+@`)
	query = regexp.MustCompile(`(://[^\s"?]+\?)[^\s"]+`)
	// words are in the names of secrets, in small letters.
	words = [][]byte{[]byte("pass"), []byte("secret"), []byte("token"), []byte("credential"), []byte("jaas"), []byte("key")}
	// assigned matches password=…, "token": "…" and the like. A value ends at its second quote, or
	// where the next one may begin.
	assigned = regexp.MustCompile(`(?i)((?:password|passphrase|secret|token|credential|jaas|private.?key|access.?key|api.?key)[\w.-]*\\?"?\s*[=:]\s*)(?:\\?"[^"]*"|[^\s",;&]+)`)
)

// scrub returns text without what looks like a secret.
func scrub(text []byte) []byte {
	text = inURL.ReplaceAll(text, []byte("${1}"+hidden+"@"))
	text = query.ReplaceAll(text, []byte("${1}"+hidden))
	var out bytes.Buffer
	for line := range bytes.Lines(text) {
		small := bytes.ToLower(line)
		if slices.ContainsFunc(words, func(word []byte) bool { return bytes.Contains(small, word) }) { // or megabytes of metrics take minutes
			line = assigned.ReplaceAll(line, []byte("${1}"+hidden))
		}
		out.Write(line)
	}
	return out.Bytes()
}

// private reports whether the value of a broker's key is not to be shown. Of a key that nobody
// knows nothing is known about its values.
func private(key string) bool {
	return config.IsSecret(key) || strings.Contains(key, "sasl.")
}

// shown returns settings without private values, and without what the documentation says anyway.
func shown(settings []admin.Setting) []admin.Setting {
	for i := range settings {
		s := &settings[i]
		s.Doc = ""
		if s.Sensitive || private(s.Key) {
			s.Value, s.Synonyms, s.Sensitive = nil, nil, true
		}
	}
	return settings
}
