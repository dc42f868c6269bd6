package cli

import (
	"strconv"
	"strings"
	"time"

	"ottla/internal/admin"
)

// parseOffset parses the value of a flag such as --offset.
func parseOffset(flag, text string, read timeParser, now time.Time) (admin.StartRule, error) {
	bad := usagef("%s %s: write start, end, 42, -10, +10, @2h or @2026-12-24", flag, text)
	switch {
	case text == "start" || text == "earliest":
		return admin.StartRule{Kind: "start"}, nil
	case text == "end" || text == "latest":
		return admin.StartRule{Kind: "end"}, nil
	case strings.HasPrefix(text, "@"):
		ms, err := read(text[1:], now)
		return admin.StartRule{Kind: "time", N: ms}, err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return admin.StartRule{}, bad
	case text[0] == '+':
		return admin.StartRule{Kind: "start", N: n}, nil
	case text[0] == '-':
		return admin.StartRule{Kind: "end", N: n}, nil
	}
	return admin.StartRule{Kind: "at", N: n}, nil
}
