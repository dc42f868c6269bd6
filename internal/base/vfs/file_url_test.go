package vfs

import (
	"net/url"
	"testing"
)

func TestPathOfURL(t *testing.T) {
	for _, c := range []struct{ system, url, want string }{
		{"linux", "file:///etc/my%20keys.json", "/etc/my keys.json"},
		{"linux", "file:/etc/keys.json", "/etc/keys.json"},
		{"linux", "file:my%20keys.json", "my keys.json"},
		{"linux", "file:///C:/cold", "/C:/cold"},
		{"windows", "file:///C:/data/cold", `C:\data\cold`},
		{"windows", "file:C:/data/cold", `C:\data\cold`},
		{"windows", "file:///data/cold", `\data\cold`},
	} {
		u, err := url.Parse(c.url)
		ok(t, err)
		if got := pathOfURL(c.system, u); got != c.want {
			t.Errorf("%s on %s: got %s, want %s", c.url, c.system, got, c.want)
		}
	}
}
