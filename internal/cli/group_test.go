package cli

import (
	"testing"
	"time"

	"ottla/internal/admin"
)

func TestBehind(t *testing.T) {
	for want, seconds := range map[string]float64{
		"0 s": 0, "2.1 s": 2.12, "42 s": 42.4, "3m20s": 200, "2h5m": 7500, "3d4h": 273_600,
	} {
		if got := behind(&seconds, false); got != want {
			t.Errorf("%v is printed as %q, want %q", seconds, got, want)
		}
		if got := behind(&seconds, true); got != "~"+want {
			t.Errorf("an estimated %v is printed as %q", seconds, got)
		}
	}
	if got := behind(nil, false); got != "-" {
		t.Errorf("an unknown age is printed as %q", got)
	}
}

// TestTooFarBehind: what is not known has not passed.
func TestTooFarBehind(t *testing.T) {
	seconds := 3.0
	known := admin.GroupPartition{Topic: "t", Backlog: admin.Backlog{Lag: 5, LagSeconds: &seconds}}
	uncommitted := admin.GroupPartition{Topic: "t", Partition: 1, Committed: -1, End: 100, Backlog: admin.Backlog{Lag: -1}}
	unattended := uncommitted
	unattended.Unattended = true
	for _, test := range []struct {
		group admin.GroupDetail
		flags describeFlags
		fails bool
	}{
		{admin.GroupDetail{Backlog: admin.Backlog{Lag: 5, LagSeconds: &seconds}, Partitions: []admin.GroupPartition{known}}, describeFlags{maxLag: 5, maxBehind: 3 * time.Second}, false},
		{admin.GroupDetail{Backlog: admin.Backlog{Lag: 5}, Partitions: []admin.GroupPartition{known}}, describeFlags{maxLag: 4, maxBehind: -1}, true},
		{admin.GroupDetail{Backlog: admin.Backlog{Lag: 5, LagSeconds: &seconds}, Partitions: []admin.GroupPartition{known}}, describeFlags{maxLag: -1, maxBehind: time.Second}, true},
		{admin.GroupDetail{Backlog: admin.Backlog{Lag: 5}, Partitions: []admin.GroupPartition{known, {Topic: "t", Partition: 1, Backlog: admin.Backlog{Lag: -1}}}}, describeFlags{maxLag: 5, maxBehind: -1}, true},
		{admin.GroupDetail{Backlog: admin.Backlog{Lag: 5}, Partitions: []admin.GroupPartition{{Topic: "t", Backlog: admin.Backlog{Lag: 5}}}}, describeFlags{maxLag: 5, maxBehind: time.Second}, true},
		{admin.GroupDetail{Backlog: admin.Backlog{Lag: -1}}, describeFlags{maxLag: 0, maxBehind: -1}, true},
		{admin.GroupDetail{Backlog: known.Backlog, Partitions: []admin.GroupPartition{known, uncommitted}}, describeFlags{maxLag: 5, maxBehind: time.Minute}, false},
		{admin.GroupDetail{Backlog: known.Backlog, Partitions: []admin.GroupPartition{known, unattended}}, describeFlags{maxLag: 5, maxBehind: -1}, true},
		{admin.GroupDetail{Backlog: uncommitted.Backlog, Partitions: []admin.GroupPartition{uncommitted}}, describeFlags{maxLag: 5, maxBehind: -1}, true},
		{admin.GroupDetail{Backlog: admin.Backlog{Lag: -1}}, describeFlags{maxLag: -1, maxBehind: -1}, false},
	} {
		if err := tooFarBehind([]admin.GroupDetail{test.group}, test.flags); (err != nil) != test.fails {
			t.Errorf("%+v with %+v: %v", test.group, test.flags, err)
		}
	}
}
