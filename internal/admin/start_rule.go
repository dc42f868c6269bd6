package admin

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A StartRule says where in each partition to begin to read.
type StartRule struct {
	// Kind is "start" or "end", from which N counts; "at" for the offset N; or "time" for the first
	// record at or after N, in milliseconds since 1970.
	Kind string
	N    int64
}

// From returns the first offset to read of a partition that holds records from start to end. For a
// rule with a time, after is the offset of the first record at or after it, or end.
func (s StartRule) From(start, end, after int64) int64 {
	at := s.N
	switch s.Kind {
	case "start":
		at = start + s.N
	case "end":
		at = end + s.N
	case "time":
		at = after
	}
	return min(max(at, start), end)
}

// Landmarks are the offsets of partitions that a StartRule goes by.
type Landmarks struct {
	Start, End kadm.ListedOffsets
	After      kadm.ListedOffsets // of the rule's time; the end where nothing is that young
}

// FindLandmarks asks for the landmarks that a rule needs in all partitions of the topics.
func FindLandmarks(ctx context.Context, adm *kadm.Client, topics []string, rule StartRule) (l Landmarks, err error) {
	if l.Start, err = adm.ListStartOffsets(ctx, topics...); err == nil {
		l.End, err = adm.ListEndOffsets(ctx, topics...)
	}
	if err == nil && rule.Kind == "time" {
		l.After, err = adm.ListOffsetsAfterMilli(ctx, rule.N, topics...)
	}
	return l, Failed("find offsets of "+strings.Join(topics, ", "), err, "", "")
}
