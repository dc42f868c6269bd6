package cli

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ottla/internal/base/humanize"
	"ottla/internal/config"
)

// parseTime reads a moment: RFC 3339, a date, milliseconds since 1970, or how long ago it was. A
// moment without a time zone is in that of now. The result is never negative, since ListOffsets
// gives negative times other meanings.
func parseTime(text string, now time.Time) (int64, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02"} {
		if t, err := time.ParseInLocation(layout, humanize.StandardTime(text), now.Location()); err == nil {
			return max(t.UnixMilli(), 0), nil
		}
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && 1e12 <= n && n < 1e13 { // 2001 to 2286
		return n, nil
	}
	ms, err := config.ParseMilliseconds(strings.TrimPrefix(text, "-"))
	if err != nil || lacksUnit(text) {
		return 0, usagef("%q is not a time (write 2006-01-02T15:04:05Z, 7d for seven days ago, or milliseconds since 1970)", text)
	}
	return max(now.UnixMilli()-ms, 0), nil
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
