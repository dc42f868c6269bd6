package certs

import (
	"strings"
	"testing"
)

// TestRules has the examples of Kafka's documentation and of KIP-371, and what Kafka makes of odd
// ones.
func TestRules(t *testing.T) {
	several := strings.Join([]string{
		"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L",
		"RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L",
		"RULE:^cn=(.*?),ou=(.*?),dc=(.*?),dc=(.*?)$/$1@$2/U",
		"RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U",
		"DEFAULT",
	}, ", ")
	for _, c := range []struct{ rules, name, want string }{
		{"DEFAULT", "CN=a,O=b", "CN=a,O=b"},
		{several, "CN=Duke,OU=ServiceUsers,O=Org,C=US", "duke"},
		{several, "CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"},
		{several, "cn=duke,ou=sme,dc=mycp,dc=com", "DUKE@SME"},
		{several, "cN=duke,OU=JavaSoft,O=Sun Microsystems", "DUKE"},
		{several, "OU=JavaSoft,O=Sun Microsystems,C=US", "OU=JavaSoft,O=Sun Microsystems,C=US"},
		{`RULE:^CN=((\\, *|\w)+)(,.*|$)/$1/,DEFAULT`, `CN=Tkac\, Adam,OU=ITZ,DC=geodis,DC=cz`, `Tkac\, Adam`},
		{"RULE:^CN=([^,DEFAULT,]+)(,.*|$)/$1/", "CN=zoo,O=x", "zoo"}, // commas and DEFAULT within a rule
		{" ,, RULE:^a$/ x /U   ,DEFAULT  ,", "a", " X "},
		{`RULE:^a\/b$/c\/d\\/`, "a/b", `c/d\`},
		{"RULE:^(a)(b)(c)$/$12-$4-$0/", "abc", "a2-$4-abc"},
		{"RULE:^(a)|(b)$/<$2>/", "a", "<>"},
		{`RULE:.*/\$1/`, "x", "$1"},
	} {
		rules, err := parseRules(c.rules)
		if err != nil {
			t.Errorf("%s: %v", c.rules, err)
			continue
		}
		if got, err := mapName(rules, c.name); err != nil || got != c.want {
			t.Errorf("%s makes %q of %s, %v; want %q", c.rules, got, c.name, err, c.want)
		}
	}
	for _, bad := range []string{
		"default", "DEFAUL", "DEFAULT/L", "DEFAULT/U", "RULE:CN=(.*?),OU=ServiceUsers.*/$1", "rule:^CN=(.*?),OU=ServiceUsers.*$/$1/",
		"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L/U", "RULE:^CN=(.*?),OU=ServiceUsers.*$/L", "RULE:^CN=(.*?),OU=ServiceUsers.*$/LU",
		"RULE:(/x/", "RULE:a/$1/", "RULE:(a)/$x/", "RULE:(a)/$/", "RULE:a/b/ DEFAULT",
	} {
		if _, err := parseRules(bad); err == nil {
			t.Errorf("%s passes", bad)
		}
	}
	rules, err := parseRules("RULE:^CN=(a)$/$1/")
	if err != nil {
		t.Fatal(err)
	}
	if name, err := mapName(rules, "CN=b"); err == nil {
		t.Errorf("a name that no rule fits becomes %q", name)
	}
}
