package query

import (
	"ottla/internal/admin"
	"ottla/internal/base/topicpartition"
)

// A Passage says whether a group has passed a record.
type Passage struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset" doc:"of the record"`
	Group     string `json:"group"`
	Passed    bool   `json:"passed" doc:"the group has committed a later offset; a share group has finished this record and all before it"`
	Committed int64  `json:"committed" doc:"offset of the first record that the group has yet to read; negative if it has committed none"`
}

// Passages returns one for each of the groups that read the topic of a record.
func Passages(groups []admin.GroupDetail, tp topicpartition.ByName, offset int64) []Passage {
	passages := []Passage{}
	for _, g := range groups {
		for _, p := range g.Partitions {
			if p.Topic == tp.Topic && p.Partition == tp.Partition {
				passages = append(passages, Passage{tp.Topic, tp.Partition, offset, g.Name, p.Committed > offset, p.Committed})
			}
		}
	}
	return passages
}
