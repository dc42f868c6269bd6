package pages

import (
	"maps"
	"testing"
)

func TestPositionAsText(t *testing.T) {
	p := Position{0: 1, 1: 7, 2: 7, 2000: 0}
	for partition := range int32(1500) {
		p[partition+3] = 0
	}
	const want = "0:1,1:7,2:7,3-1502:0,2000:0"
	if parsed, err := ParsePosition(want); p.String() != want || err != nil || !maps.Equal(parsed, p) {
		t.Errorf("written as %.100s; %d partitions are parsed, %v", p, len(parsed), err)
	}
	for _, bad := range []string{"0", "-1:0", "5-4:0", "0-2147483647:0", "0-60000:0,0-60000:0", "0:x"} {
		if _, err := ParsePosition(bad); err == nil {
			t.Errorf("%s is a position", bad)
		}
	}
}
