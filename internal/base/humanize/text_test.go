package humanize

import "testing"

func TestText(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Few(nil, 2), ""},
		{Few([]string{"a", "b"}, 2), "a, b"},
		{Few([]string{"a", "b", "c"}, 2), "a, b and 1 more"},
		{JoinIDs(nil, ","), ""},
		{JoinIDs([]int32{1000, -1}, ":"), "1000:-1"},
		{Truncate("aé", 3), "aé"},
		{Truncate("aé", 2), "a…"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
