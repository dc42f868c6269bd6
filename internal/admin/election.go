package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// An Election is the result of a leader election for one partition.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Result    string `json:"result" doc:"elected, not needed, or the name of Kafka's error; in a dry run, would elect"`
}

const notNeeded, wouldElect = "not needed", "would elect"

// ElectPreferred makes the first replica the leader of each partition in set; nil is all
// partitions. The results are sorted by topic and partition. They are nil if the request failed.
// Otherwise the error joins the errors of single partitions.
func ElectPreferred(ctx context.Context, c *Cluster, set kadm.TopicsSet) ([]Election, error) {
	return elect(ctx, c, set, kadm.ElectPreferredReplica)
}

func elect(ctx context.Context, c *Cluster, set kadm.TopicsSet, how kadm.ElectLeadersHow) ([]Election, error) {
	results, err := c.admin.ElectLeaders(ctx, how, set)
	if err != nil {
		return nil, Failed("elect leaders", err, "", "")
	}
	rows := []Election{}
	var errs []error
	for _, partitions := range results {
		for _, r := range partitions {
			e := Election{r.Topic, r.Partition, "elected"}
			switch {
			case errors.Is(r.Err, kerr.ElectionNotNeeded):
				e.Result = notNeeded
			case r.Err != nil:
				e.Result = ErrorName(r.Err)
				errs = append(errs, Failed(fmt.Sprintf("elect a leader of %s-%d", r.Topic, r.Partition), r.Err, r.ErrMessage, ""))
			}
			rows = append(rows, e)
		}
	}
	return sortElections(rows), errors.Join(errs...)
}

// sortElections sorts rows by topic and partition, and returns them.
func sortElections(rows []Election) []Election {
	slices.SortFunc(rows, func(a, b Election) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return rows
}
