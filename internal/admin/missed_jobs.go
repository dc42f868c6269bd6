package admin

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/protocol"
)

// MissedJobs are the records of a partition that were removed before a share group had finished
// them.
type MissedJobs struct {
	Topic       string    `json:"topic"`
	Partition   int32     `json:"partition"`
	FirstOffset int64     `json:"first_offset"`
	LastOffset  int64     `json:"last_offset"`
	Records     int64     `json:"records" doc:"at most so many, between the two offsets"`
	Reported    time.Time `json:"reported" doc:"when the latest of them were noticed"`
}

// String returns the object of a sentence: "up to 3 jobs at offsets 0 to 2 of jobs-0".
func (m MissedJobs) String() string {
	miss := protocol.Miss{From: m.FirstOffset, To: m.LastOffset + 1, Records: m.Records}
	return protocol.MissedJobs{Topic: m.Topic, Partition: m.Partition, Miss: miss}.String()
}

// addMissed adds a leader's response about the group.
func (g *GroupDetail) addMissed(missed []protocol.MissedJobs) {
	for _, m := range missed {
		g.Missed = append(g.Missed, MissedJobs{
			Topic: m.Topic, Partition: m.Partition, FirstOffset: m.From, LastOffset: m.To - 1, Records: m.Records, Reported: time.UnixMilli(m.AtMs).UTC(),
		})
	}
	slices.SortFunc(g.Missed, func(a, b MissedJobs) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}
