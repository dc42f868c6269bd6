package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
)

func TestParseTime(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000).UTC()
	for text, want := range map[string]int64{
		"2026-01-02T03:04:05Z": 1_767_323_045_000, "7d": now.UnixMilli() - 7*86_400_000, "-90s": now.UnixMilli() - 90_000,
		"1767323045000": 1_767_323_045_000, "2026-01-02T03:04:05.678": 1_767_323_045_678, "2026-01-02T03:04:05+01:00": 1_767_319_445_000,
		"1969-12-31T23:59:59.999Z": 0, "9999w": 0, // to a broker, -1 is the end of the log
	} {
		if got, err := parseTime(text, now); err != nil || got != want {
			t.Errorf("%s: %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "30", "-30", "0", "2026", "20260102", "1767323045", "202601020304", "20260102030405", "1767323045000000"} {
		if got, err := parseTime(text, now); err == nil {
			t.Errorf("%q is taken for %s", text, time.UnixMilli(got).UTC())
		}
	}
}

func TestParseSpan(t *testing.T) {
	for text, want := range map[string]int64{
		"P7D": 7 * 86_400_000, "PT2H": 7_200_000, "P1DT2H3M4.5S": 93_784_500, "pt0s": 0, "PT1.05S": 1050, "90s": 90_000, "7d": 7 * 86_400_000,
	} {
		if got, err := parseSpan(text); err != nil || got != want {
			t.Errorf("%s: %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"P", "PT", "30", "P1Y", "PT1D", "soon", "", "P99999999999D"} {
		if got, err := parseSpan(text); err == nil {
			t.Errorf("%q is taken for %d ms", text, got)
		}
	}
}

// TestTimeZones: a time without a zone is local, and a change takes it only where that is UTC.
func TestTimeZones(t *testing.T) {
	utc := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	east := utc.In(time.FixedZone("", 2*3600))
	for _, test := range []struct {
		text, inUTC, inEast string
		refused             bool
	}{
		{"03:10", "01-05 03:10:00", "01-05 01:10:00", true},
		{"3:10:07", "01-05 03:10:07", "01-05 01:10:07", true},
		{"13:00", "01-04 13:00:00", "01-05 11:00:00", true},
		{"2027-01-05T03:10", "01-05 03:10:00", "01-05 01:10:00", true},
		{"2027-01-05 03:10:00.000", "01-05 03:10:00", "01-05 01:10:00", true},
		{"2027-01-05", "01-05 00:00:00", "01-04 22:00:00", true},
		{"03:10Z", "01-05 03:10:00", "01-05 03:10:00", false},
		{"01:00+14:00", "01-05 11:00:00", "01-05 11:00:00", false},
		{"2027-01-05T03:10-0500", "01-05 08:10:00", "01-05 08:10:00", false},
		{"2h", "01-05 10:00:00", "01-05 10:00:00", false},
	} {
		check := func(parse timeParser, now time.Time, want string) {
			ms, err := parse(test.text, now)
			if got := time.UnixMilli(ms).UTC().Format("01-02 15:04:05"); err != nil || got != want {
				t.Errorf("%s at %s: %s, %v; want %s", test.text, now, got, err, want)
			}
		}
		check(parseTime, utc, test.inUTC)
		check(parseTimeOfChange, utc, test.inUTC)
		check(parseTime, east, test.inEast)
		if !test.refused {
			check(parseTimeOfChange, east, test.inEast)
		} else if _, err := parseTimeOfChange(test.text, east); err == nil {
			t.Errorf("a change takes %s", test.text)
		}
	}
	for _, text := range []string{"25:00", "03:10+", "2027-13-01", "2027-01-05T03"} {
		if _, err := parseTime(text, utc); err == nil {
			t.Errorf("%q is taken for a time", text)
		}
	}
}

// TestCommandsRefuseTimeWithoutZone covers the flags that check their time before they connect.
func TestCommandsRefuseTimeWithoutZone(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.FixedZone("", -5*3600))
	none := pflag.NewFlagSet("", pflag.ContinueOnError)
	_, seek := (&seekFlags{set: none, toDatetime: "03:10"}).goal(now, nil)
	consume := (&consumeFlags{group: "g", offsets: []string{"@03:10"}}).completeQuery(now)
	produce := (&produceFlags{headers: []string{"ottla-deliver-at=2027-01-05T03:10"}}).resolveDeliverAt(now)
	for _, err := range []error{seek, consume, produce} {
		if err == nil || !strings.Contains(err.Error(), "2027-01-05T03:10:00-05:00 for local time, or 2027-01-05T03:10:00Z") {
			t.Errorf("got %v, want both ways to write the time", err)
		}
	}
}
