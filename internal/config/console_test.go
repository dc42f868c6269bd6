package config

import (
	"strings"
	"testing"
)

func TestConsoleSettings(t *testing.T) {
	complete := " oidc.client.id=console oidc.allowed.domains=example.test session.secret=" + strings.Repeat("s", minSessionSecret)
	for settings, want := range map[string]string{
		"hosts=kafka.example.test trusted.proxies=10.0.0.0/8,::1":                         "",
		"oidc.issuer=https://id.example.test/realm" + complete:                            "",
		"hosts=https://kafka.example.test":                                                "not a host name",
		"trusted.proxies=ingress":                                                         "neither an IP address",
		"oidc.client.id=console":                                                          "needs ottla.console.oidc.issuer",
		"oidc.issuer=http://id.example.test" + complete:                                   "must be an https URL",
		"oidc.issuer=https://id.example.test oidc.client.id=console session.secret=short": "at least 32 characters",
	} {
		var set []string
		for setting := range strings.FieldsSeq(settings) {
			set = append(set, "ottla.console."+setting)
		}
		if _, err := Parse(Sources{Set: set}); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", settings, err, want)
		}
	}
}
