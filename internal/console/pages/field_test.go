package pages

import (
	"strings"
	"testing"
)

func TestFieldFilter(t *testing.T) {
	const value = `{"id": 9007199254740993, "buyer":{"id":7,"city":"K\u00f6ln"}, "a.b":true, "a":{"b":null}, "items":[{"n":1},{"n":2}], "q":"x=y", "e":""}`
	for filter, want := range map[string]bool{
		"": true, "id=9007199254740993": true, "id=9007199254740992": false, "id=7": false, "buyer.id=7": true, " buyer.id = 7 ": true,
		"buyer.city=Köln": true, "buyer.city=köln": false, "buyer": true, "seller": false, "buyer.id.x": false,
		`["a.b"]=true`: true, "a.b=true": false, "a.b=null": true, "a.b=": false, "e=": true, "q=x=y": true, `q="x=y"`: true,
		"items[1].n=2": true, "items[0].n=2": false, "items[*].n=2": true, "items[2]": false, "buyer[0]": false,
	} {
		f, err := ParseFieldFilter(filter)
		if got := f.matches([]byte(value)); err != nil || got != want {
			t.Errorf("%s: %t, %v", filter, got, err)
		}
		if filter != "" && (f.matches([]byte(value[1:])) || f.matches(nil)) {
			t.Errorf("%s matches a value that is not JSON", filter)
		}
	}
	for _, filter := range []string{"=1", "a..b", "a[", "a[x]", "a[-1]", `["\x"]`, "a.", `"a"`} {
		if _, err := ParseFieldFilter(filter); err == nil {
			t.Errorf("%s is accepted", filter)
		}
	}
}

// TestFieldFilterDepth: a filter cannot make a search hold thousands of copies of a nested record.
func TestFieldFilterDepth(t *testing.T) {
	for steps, want := range map[int]bool{32: true, 33: false, 9000: false} {
		if _, err := ParseFieldFilter(strings.Repeat("[*]", steps) + "=1"); (err == nil) != want {
			t.Errorf("%d steps: %v", steps, err)
		}
	}
}
