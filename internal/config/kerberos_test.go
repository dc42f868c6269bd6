package config

import (
	"os"
	"strings"
	"testing"
)

func TestKerberosRulesAreKafkas(t *testing.T) {
	text, err := os.ReadFile("testdata/apache-kerberos-rules.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if f[0] == "#" {
			continue
		}
		at := strings.LastIndex(f[1], "@")
		user := ""
		rules, err := set(t, kerberosRulesKey+"="+f[0]).Listener("A").KerberosRules()
		if err == nil {
			user, err = rules.User(strings.Split(f[1][:at], "/"), f[1][at+1:], "A.TEST")
		}
		if (err != nil) != (f[2] == "-") || err == nil && user != f[2] {
			t.Errorf("%s turns %s into %q, %v; want %s", f[0], f[1], user, err, f[2])
		}
	}
}
