package cli

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ottla/internal/base/humanize"
	"ottla/internal/config"
)

// A timeParser is parseTime or parseTimeOfChange.
type timeParser func(text string, now time.Time) (int64, error)

// parseTime reads a moment: a date, a time of day, both, milliseconds since 1970, or how long ago
// it was. A moment without a time zone is in that of now, and a time of day is the latest that has
// passed. The result is never negative, since ListOffsets gives negative times other meanings.
func parseTime(text string, now time.Time) (int64, error) {
	if w, ok := parseWrittenTime(text, now); ok {
		return max(w.UnixMilli(), 0), nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && 1e12 <= n && n < 1e13 { // 2001 to 2286
		return n, nil
	}
	ms, err := config.ParseMilliseconds(strings.TrimPrefix(text, "-"))
	if err != nil || lacksUnit(text) {
		return 0, usagef("%q is not a time (write 2006-01-02T15:04Z, 15:04, 7d for seven days ago, or milliseconds since 1970)", text)
	}
	return max(now.UnixMilli()-ms, 0), nil
}

// parseTimeOfChange is parseTime for a command that changes something. Apache Kafka's tools take a
// time without a zone for UTC, and people for local time. So it is refused where the two differ.
func parseTimeOfChange(text string, now time.Time) (int64, error) {
	if w, ok := parseWrittenTime(text, now); ok && !w.hasZone && !isInUTC(now) {
		inUTC, _ := parseWrittenTime(text, now.UTC())
		return 0, usagef("%q has no time zone, and this command changes something (write %s for local time, or %s for UTC)",
			text, w.Format(time.RFC3339Nano), inUTC.Format(time.RFC3339Nano))
	}
	return parseTime(text, now)
}

// isInUTC reports whether the zone of t equals UTC, also in the other seasons.
func isInUTC(t time.Time) bool {
	_, offset := t.Zone()
	_, nextChange := t.ZoneBounds()
	return offset == 0 && nextChange.IsZero()
}

// A writtenTime is a moment that was given by the calendar, the clock, or both.
type writtenTime struct {
	time.Time
	hasDate, hasZone bool
}

// writtenTimeSyntax matches a date, a time of day with optional seconds, and a zone. Each may lack.
var writtenTimeSyntax = regexp.MustCompile(`^(?:(\d{4}-\d\d-\d\d)(?:[T ]|$))?(?:(\d?\d:\d\d)(:\d\d(?:\.\d+)?)?( ?(?:Z|[+-][\d:]+))?)?$`)

func parseWrittenTime(text string, now time.Time) (w writtenTime, ok bool) {
	parts := writtenTimeSyntax.FindStringSubmatch(text)
	if parts == nil || text == "" {
		return w, false
	}
	date, clock, zone := parts[1], cmp.Or(parts[2], "00:00")+cmp.Or(parts[3], ":00"), parts[4]
	if clock[1] == ':' {
		clock = "0" + clock
	}
	w.hasDate, w.hasZone = date != "", zone != ""
	layout := "2006-01-02T15:04:05"
	if w.hasZone {
		layout = time.RFC3339
	}
	on := func(date string) bool {
		var err error
		w.Time, err = time.ParseInLocation(layout, humanize.StandardTime(date+"T"+clock+zone), now.Location())
		return err == nil
	}
	if w.hasDate {
		ok = on(date)
		return w, ok
	}
	for days := 2; ; days-- { // the calendar of another zone may be ahead
		if ok = on(now.AddDate(0, 0, days).Format(time.DateOnly)); !ok || !w.After(now) {
			return w, ok
		}
	}
}

// lacksUnit reports whether a time is a bare number. 30 may mean days and 20260102 a date. Read as
// milliseconds ago, either would have `topic trim` delete nearly everything.
func lacksUnit(text string) bool { return strings.Trim(text, "+-0123456789") == "" }

// isoDuration matches the ISO 8601 durations that java.time.Duration can read.
var isoDuration = regexp.MustCompile(`(?i)^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)(?:\.(\d{1,3}))?S)?)?$`)

// parseSpan reads a time span, human or ISO 8601, in milliseconds.
func parseSpan(text string) (int64, error) {
	if lacksUnit(text) {
		return 0, usagef("--by-duration: %q has no unit (write 90s, 1h30m, 7d)", text)
	}
	parts := isoDuration.FindStringSubmatch(text)
	if parts == nil || strings.Join(parts[1:], "") == "" {
		ms, err := config.ParseMilliseconds(text)
		if err != nil {
			return 0, usagef("--by-duration: %s", err)
		}
		return ms, nil
	}
	var ms int64
	for i, unit := range []int64{86_400_000, 3_600_000, 60_000, 1000} {
		n, err := strconv.ParseInt("0"+parts[i+1], 10, 32)
		if err != nil {
			return 0, usagef("--by-duration: %q is too long", text)
		}
		ms += n * unit
	}
	if fraction := parts[5]; fraction != "" {
		n, _ := strconv.ParseInt((fraction + "00")[:3], 10, 32) // three digits
		ms += n
	}
	return ms, nil
}

// widenDuration has a flag of type duration also take what settings take and messages print, such
// as 7d, 2.1 s and 15 minutes. It leaves other flags alone.
func widenDuration(f *pflag.Flag) {
	if f.Value.Type() != "duration" {
		return
	}
	if f.Value = (wideDuration{f.Value}); f.DefValue == "0s" {
		f.DefValue = "0" // which pflag leaves out of the help for any type
	}
}

// A wideDuration wraps the value of a duration flag.
type wideDuration struct{ pflag.Value }

// Set implements [pflag.Value].
func (d wideDuration) Set(text string) error {
	err := d.Value.Set(text)
	if err == nil || lacksUnit(text) {
		return err
	}
	ms, err := config.ParseMilliseconds(text)
	if err != nil {
		return err
	}
	return d.Value.Set(strconv.FormatInt(ms, 10) + "ms")
}
