package cli

import (
	"cmp"
	"strconv"
	"time"

	"ottla/internal/base/humanize"
)

// How results show ids, lists and missing values. Package humanize formats quantities.

func number[N humanize.Integer](n N) string { return strconv.FormatInt(int64(n), 10) }

// ids formats node ids as 1,2,3, or as - if there are none.
func ids(list []int32) string { return orDash(humanize.JoinIDs(list, ",")) }

// few names the first five and counts the rest.
func few(names []string) string { return humanize.Few(names, 5) }

func orDash(s string) string {
	return cmp.Or(s, "-")
}

func sizeOrDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return humanize.Bytes(n)
}

func offset(n int64) string {
	if n < 0 {
		return "-"
	}
	return humanize.Count(n)
}

// committedOffset is offset for that of a group. Clients may commit negative ones, and only -1
// stands for none.
func committedOffset(n int64) string {
	if n == -1 {
		return "-"
	}
	return humanize.Count(n)
}

func moment(t *time.Time) string {
	if t == nil {
		return "-"
	}
	return t.Format(time.RFC3339)
}
