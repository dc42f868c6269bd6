package metadata

import (
	"slices"
	"time"
)

// A Reversal records that an administrator has had a partition truncated, so that it can follow a
// mirror. Health tells that from a loss by it. It outlasts the mirror, as the quarantine does.
type Reversal struct {
	Mirror string `json:"mirror"`
	Cut    int64  `json:"cut"`   // the log end that was confirmed
	Epoch  int32  `json:"epoch"` // a leader epoch above those of all truncated records
	// The phase truncating lasted from BeganMs to EndedMs, ms since 1970. EndedMs is 0 until then.
	BeganMs int64 `json:"beganMs"`
	EndedMs int64 `json:"endedMs,omitempty"`
}

const (
	// maxReversals has room for a daily drill during the week for which a truncation is reported.
	maxReversals = 8
	// reversalSkew is how far a broker's clock may be from the controller's. Beyond it, a confirmed
	// truncation is reported as a loss.
	reversalSkew = time.Minute
)

// WithReversal returns a partition's latest reversals, followed by r. m may be nil.
func (m *Mirrored) WithReversal(r Reversal) []Reversal {
	if m == nil {
		return []Reversal{r}
	}
	return append(slices.Clone(m.Reversals[max(0, len(m.Reversals)+1-maxReversals):]), r)
}

// EndReversal ends the reversal that is under way, if any. m must not be part of an image.
func (m *Mirrored) EndReversal(now time.Time) {
	if last := len(m.Reversals) - 1; last >= 0 && m.Reversals[last].EndedMs == 0 {
		m.Reversals = slices.Clone(m.Reversals)
		m.Reversals[last].EndedMs = now.UnixMilli()
	}
}

// ReversedBy returns the mirror whose reversal explains why a replica has truncated records at a
// time, or "". They ended before the offset end, in a leader epoch. Where they began does not
// matter: the mirror copies those before the cut again. m may be nil.
func (m *Mirrored) ReversedBy(end int64, epoch int32, at time.Time) string {
	if m == nil {
		return ""
	}
	for _, r := range m.Reversals {
		during := at.Add(reversalSkew).UnixMilli() >= r.BeganMs && (r.EndedMs == 0 || at.Add(-reversalSkew).UnixMilli() <= r.EndedMs)
		if during && end > r.Cut && epoch < r.Epoch {
			return r.Mirror
		}
	}
	return ""
}
