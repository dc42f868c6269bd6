package admin

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestTrimPoints(t *testing.T) {
	held := Partition{Topic: "t", Start: 10, End: 20}
	atTime := func(offset int64, err error) kadm.ListedOffsets {
		return kadm.ListedOffsets{"t": {0: {Topic: "t", Offset: offset, Err: err}}}
	}
	to := func(offset int64) []Trimmed { return []Trimmed{{"t", 0, 10, offset}} }
	for _, test := range []struct {
		name      string
		partition Partition
		keep      StartRule
		byTime    kadm.ListedOffsets
		want      []Trimmed
		unknown   bool
	}{
		{name: "all", partition: held, keep: StartRule{Kind: "end"}, want: to(20)},
		{name: "an offset", partition: held, keep: StartRule{"at", 15}, want: to(15)},
		{name: "an offset past the end", partition: held, keep: StartRule{"at", 99}, want: to(20)},
		{name: "an offset before the start", partition: held, keep: StartRule{"at", 3}},
		{name: "a time", partition: held, keep: StartRule{"time", 1}, byTime: atTime(12, nil), want: to(12)},
		{name: "no response for the time", partition: held, keep: StartRule{"time", 1}, unknown: true},
		{name: "an error for the time", partition: held, keep: StartRule{"time", 1}, byTime: atTime(12, kerr.LeaderNotAvailable), unknown: true},
		{name: "no leader", partition: Partition{Topic: "t", Start: -1, End: -1}, keep: StartRule{"at", 15}, unknown: true},
	} {
		got, err := trimPoints([]Partition{test.partition}, test.keep, test.byTime)
		if diff := cmp.Diff(test.want, got); diff != "" || errors.As(err, new(*TrimOffsetsError)) != test.unknown {
			t.Errorf("%s: error %v\n%s", test.name, err, diff)
		}
	}
}
