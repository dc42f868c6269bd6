package config

import "regexp"

// Hidden stands for a secret in any output.
const Hidden = "****"

// IsSecret reports whether the whole value of a broker key must be hidden. That holds for keys of
// type PASSWORD, and for unknown keys: a plug-in may keep a credential under any name.
func IsSecret(name string) bool {
	k, known := Lookup(name)
	return known && k.Sensitive() || !known && name != loginFile
}

// Shown returns the value of a broker key as any output may have it: hidden if [IsSecret], and
// otherwise without the credentials of URLs.
func Shown(name, text string) string {
	if IsSecret(name) {
		return Hidden
	}
	return withoutURLSecrets(text)
}

// These are not left to net/url, because the URL that an error repeats is often malformed. For
// example, a password may have a slash or an @ that is not escaped.
var (
	urlPassword  = regexp.MustCompile(`(://[^/:\s]*:)\S*@`)
	urlParameter = regexp.MustCompile(`(?i)([?&](?:[\w.-]*(?:password|secret|token|key|signature)|sig)=)[^&\s]+`)
)

// withoutURLSecrets hides the password of a URL in text, and parameters that are named as secrets.
func withoutURLSecrets(text string) string {
	return urlParameter.ReplaceAllString(urlPassword.ReplaceAllString(text, "${1}"+Hidden+"@"), "${1}"+Hidden)
}
