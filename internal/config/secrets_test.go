package config

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestShownURLs(t *testing.T) {
	for text, want := range map[string]string{
		"https://id.example:8443/keys?tenant=a":        "https://id.example:8443/keys?tenant=a",
		"https://me:pass@id.example/keys":              "https://me:****@id.example/keys",
		"s3://key:a/b@c@bucket/prefix":                 "s3://key:****@bucket/prefix",
		"https://id.example/t?client_secret=x&scope=y": "https://id.example/t?client_secret=****&scope=y",
		"azblob://c/p?account=a&sig=x":                 "azblob://c/p?account=a&sig=****",
	} {
		if got := Shown("sasl.oauthbearer.token.endpoint.url", text); got != want {
			t.Errorf("%s is shown as %s, want %s", text, got, want)
		}
	}
}

// TestNoOutputHasSecrets: neither the values of unknown keys nor passwords in URLs are in a check,
// a listing, a description or an error.
func TestNoOutputHasSecrets(t *testing.T) {
	settings := []string{"rsm.config.storage.azure.account.key=CANARY", "basic.auth.user.info=u:CANARY",
		"sasl.oauthbearer.jwks.endpoint.url=https://u:CANARY@id.example", "listener.name.plaintext.sasl.oauthbearer.token.endpoint.url=https://u:CANARY@id.example"}
	c := set(t, settings...)
	outputs := []any{c.Show(), c.DescribeBroker(Describe{Synonyms: true}), c.Warnings()}
	for _, wrong := range []string{"num.partitions=1", "super.user=CANARY", "ottla.table.catalog.url=https://u:CANARY@c.example", "num.partitions=https://u:CANARY@c.example"} {
		s := Sources{Set: append([]string{wrong}, settings...)}
		report, _ := Check(s) // there is no file to read
		_, err := Parse(s)
		outputs = append(outputs, report, fmt.Sprint(err))
	}
	for _, output := range outputs {
		if text, err := json.Marshal(output); err != nil || strings.Contains(string(text), "CANARY") {
			t.Errorf("%.2000s, %v", text, err)
		}
	}
}
