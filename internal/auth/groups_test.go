package auth

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestGroupsOf(t *testing.T) {
	for _, test := range []struct{ claims, claim, want string }{
		{`{"groups":["b","a","b",""]}`, "groups", `["a" "b"]`},
		{`{"groups":"a, b"}`, "groups", `["a, b"]`},
		{`{}`, "groups", `[]`},
		{`{"realm_access":{"roles":["a"]}}`, "realm_access.roles", `["a"]`},
		{`{"https://example.test/groups":["a"]}`, "https://example.test/groups", `["a"]`},
		{`{"groups":["a",7]}`, "groups", "error"},
		{`{"groups":{"a":true}}`, "groups", "error"},
		{`{"_claim_names":{"groups":"src1"}}`, "groups", "error"},
		{`{"hasgroups":true}`, "groups", "error"},
		{`{"_claim_names":{"groups":"src1"},"hasgroups":true}`, "roles", `[]`},
	} {
		var claims map[string]any
		if err := json.Unmarshal([]byte(test.claims), &claims); err != nil {
			t.Fatal(err)
		}
		groups, err := GroupsOf(claims, test.claim)
		got := fmt.Sprintf("%q", groups)
		if err != nil {
			got = "error"
		}
		if got != test.want {
			t.Errorf("%s of %s: %s, want %s", test.claim, test.claims, got, test.want)
		}
	}
}
