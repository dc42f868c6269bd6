package humanize

import (
	"fmt"
	"strconv"
	"strings"
)

// Few lists the first n names and counts the others: a, b, c and 2 more.
func Few(names []string, n int) string {
	if len(names) <= n {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:n], ", "), len(names)-n)
}

// Series lists all names as a sentence has them: a, b and c.
func Series(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// JoinIDs formats node ids or partition numbers with a separator: 1,2,3.
func JoinIDs(ids []int32, separator string) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, separator)
}

// Truncate returns text if it has at most maxBytes. Otherwise it returns the valid UTF-8 in the
// first maxBytes, followed by an ellipsis.
func Truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + "…"
}

// Estimate marks a figure with "~" if it is an estimate.
func Estimate(figure string, isEstimate bool) string {
	if isEstimate {
		return "~" + figure
	}
	return figure
}
