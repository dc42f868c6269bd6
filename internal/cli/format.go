package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/humanize"
)

// How results show ids, lists and missing values. Package humanize formats quantities.

func number[N humanize.Integer](n N) string { return strconv.FormatInt(int64(n), 10) }

// ids formats node ids as 1,2,3, or as - if there are none.
func ids(list []int32) string {
	if len(list) == 0 {
		return "-"
	}
	var b strings.Builder
	for i, id := range list {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(strconv.Itoa(int(id)))
	}
	return b.String()
}

// few names the first five and counts the rest.
func few(names []string) string {
	if len(names) <= 5 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:5], ", "), len(names)-5)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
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
