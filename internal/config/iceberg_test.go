package config

import (
	"strings"
	"testing"
)

func TestCatalogSettings(t *testing.T) {
	for settings, want := range map[string]string{
		"url=https://localhost oauth2.client.secret=hunter2":                        "",
		"url=https://localhost/api oauth2.client.id=a oauth2.client.secret=hunter2": "",
		"url=https://localhost sigv4.region=r":                                      "",
		"url=localhost:8181":                                                        "http or https URL",
		"url=https://a:hunter2@localhost":                                           "without a password",
		"token=hunter2":                                                             "also needs ottla.table.catalog.url",
		"url=https://localhost oauth2.client.id=a":                                  "also needs",
		"url=https://localhost token=hunter2 sigv4.region=r":                        "only one",
	} {
		var set []string
		for s := range strings.FieldsSeq(settings) {
			set = append(set, "ottla.table.catalog."+s)
		}
		_, err := Parse(Sources{Set: set})
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}
