package bootstrap

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/config/configtest"
	"ottla/internal/quorum"
)

func TestMetadataLogSettings(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for _, test := range []struct {
		settings map[string]string
		want     quorum.LogOptions
	}{
		{nil, quorum.LogOptions{SegmentBytes: 1 << 30, SegmentAge: week, MaxBytes: 100 << 20, MaxAge: week, QuarantineAge: week}},
		{
			map[string]string{"metadata.log.segment.bytes": "8388608", "metadata.log.segment.ms": "1000", "metadata.max.retention.bytes": "5", "metadata.max.retention.ms": "6", "ottla.quarantine.retention.ms": "7"},
			quorum.LogOptions{SegmentBytes: 8 << 20, SegmentAge: time.Second, MaxBytes: 5, MaxAge: 6 * time.Millisecond, QuarantineAge: 7 * time.Millisecond},
		},
		{
			map[string]string{"metadata.max.retention.bytes": "-1", "metadata.max.retention.ms": "-1", "internal.metadata.log.segment.bytes": "100"},
			quorum.LogOptions{SegmentBytes: 100, SegmentAge: week, MaxBytes: -1, MaxAge: -time.Millisecond, QuarantineAge: week},
		},
		{ // nothing, which differs from the default
			map[string]string{"metadata.max.retention.bytes": "0", "metadata.max.retention.ms": "0", "ottla.quarantine.retention.ms": "0"},
			quorum.LogOptions{SegmentBytes: 1 << 30, SegmentAge: week, MaxBytes: 1, MaxAge: 1, QuarantineAge: 1},
		},
	} {
		if diff := cmp.Diff(test.want, LogOptions(configtest.Parse(t, test.settings))); diff != "" {
			t.Errorf("%v (-want +got):\n%s", test.settings, diff)
		}
	}
}

func TestElectionTimeout(t *testing.T) {
	const election, fetch = "controller.quorum.election.timeout.ms", "controller.quorum.fetch.timeout.ms"
	for want, settings := range map[time.Duration]map[string]string{
		time.Second: nil, 3 * time.Second: {election: "3000"}, 10 * time.Second: {fetch: "10000"},
		500 * time.Millisecond: {fetch: "500"}, 5 * time.Second: {election: "5000", fetch: "2000"},
	} {
		if got := ElectionTimeout(configtest.Parse(t, settings)); got != want {
			t.Errorf("%v: %s, want %s", settings, got, want)
		}
	}
}
