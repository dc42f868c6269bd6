package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/admin/backup"
	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
)

// planGroups plans the offsets that the cluster does not have. A group that has committed in a
// partition since is never moved there.
func (c *clusterRestore) planGroups(ctx context.Context) (step, error) {
	listed, err := admin.Groups(ctx, kadm.NewClient(c.Client))
	if err != nil {
		return step{}, err
	}
	partitions := map[string]int{}
	for _, t := range c.backup.Topics {
		partitions[t.Name] = len(t.LeaderEpochs)
	}
	replaced := map[string]bool{}
	for _, p := range c.plan.Topics.Topics {
		replaced[p.Result.Topic] = p.Replaces
	}
	var missing []backup.Group
	for _, g := range c.backup.Groups {
		g.Offsets = slices.DeleteFunc(slices.Clone(g.Offsets), func(o backup.Offset) bool {
			return int(o.Partition) >= partitions[o.Topic] // its topic was deleted during the backup
		})
		// The offsets in a topic that is replaced are deleted with it.
		if _, exists := listed[g.Name]; exists && !slices.ContainsFunc(g.Offsets, func(o backup.Offset) bool { return replaced[o.Topic] }) {
			if g.Offsets, err = c.missingOffsets(ctx, g); err != nil {
				return step{}, err
			}
		}
		if len(g.Offsets) > 0 {
			missing = append(missing, g)
		}
	}
	return step{len(missing), len(c.backup.Groups) - len(missing), func(ctx context.Context) error { return c.restoreGroups(ctx, missing) }}, nil
}

// missingOffsets returns the saved offsets of a group in the partitions where it has none now. It
// waits until the group has a coordinator.
func (c *clusterRestore) missingOffsets(ctx context.Context, g backup.Group) ([]backup.Offset, error) {
	committed, err := c.reader.Offsets(ctx, g)
	return slices.DeleteFunc(slices.Clone(g.Offsets), func(o backup.Offset) bool {
		_, has := committed.Lookup(o.Topic, o.Partition)
		return has
	}), err
}

func (c *clusterRestore) restoreGroups(ctx context.Context, groups []backup.Group) error {
	read := map[string]bool{}
	for _, g := range groups {
		for _, o := range g.Offsets {
			read[o.Topic] = true
		}
	}
	limits := map[topicpartition.ByName]limit{}
	for _, t := range c.backup.Topics {
		if !read[t.Name] {
			continue
		}
		if err := c.findLimits(ctx, t, limits); err != nil {
			return err
		}
	}
	var errs []error
	for _, g := range groups {
		errs = append(errs, c.restoreGroup(ctx, g, limits))
	}
	return errors.Join(errs...)
}

// A limit has the lowest and the highest offset that a group may get in a partition.
type limit struct {
	// start is the log start offset. A consumer below it resets, by default to the end.
	start int64
	// end is where the restored records end, or start if that is higher. Records from there on are
	// lost, and new ones get their offsets: a group that went on beyond it would skip those.
	end int64
	// recreated says that the topic is not the one of the backup, whose offsets mean nothing in it.
	recreated bool
}

// findLimits adds those of a topic's partitions to limits.
//
// The end of the log will not do, since producers may have returned. The restored records end with
// the backup's leader epoch, as in KIP-320: a restored partition continues at a higher one. A topic
// that was recreated has none.
func (c *clusterRestore) findLimits(ctx context.Context, t backup.Topic, limits map[topicpartition.ByName]limit) error {
	starts, _, err := c.await(ctx, t.Name)
	if err != nil {
		return err
	}
	adm := kadm.NewClient(c.Client)
	topics, err := adm.ListTopics(ctx, t.Name)
	if err = cmp.Or(err, topics[t.Name].Err); err != nil {
		return admin.Failed("describe topic "+t.Name, err, "", "")
	}
	var ends kadm.OffsetsForLeaderEpochs
	recreated := admin.ID(topics[t.Name].ID) != t.ID
	if !recreated {
		var req kadm.OffsetForLeaderEpochRequest
		for i, epoch := range t.LeaderEpochs[:min(len(t.LeaderEpochs), len(topics[t.Name].Partitions))] {
			req.Add(t.Name, int32(i), epoch)
		}
		ends, err = adm.OffsetForLeaderEpoch(ctx, req)
	}
	for partition, start := range starts[t.Name] {
		end := ends[t.Name][partition] // its offset is 0 or -1 if there are no such records
		err = cmp.Or(err, end.Err)
		limits[topicpartition.ByName{Topic: t.Name, Partition: partition}] = limit{start.Offset, max(start.Offset, end.EndOffset), recreated}
	}
	return admin.Failed("find the end of the restored records of "+t.Name, err, "", "")
}

// restoreGroup commits the offsets of a group, each within its limit. They have no leader epoch, by
// which a consumer would take the restore for a truncation.
func (c *clusterRestore) restoreGroup(ctx context.Context, g backup.Group, limits map[topicpartition.ByName]limit) error {
	missing, err := c.missingOffsets(ctx, g) // the plan may be hours old
	if err != nil {
		return err
	}
	var offsets kadm.Offsets
	var deleted, lost int64
	recreated := map[string]bool{}
	for _, o := range missing {
		limit, exists := limits[topicpartition.ByName{Topic: o.Topic, Partition: o.Partition}]
		if !exists { // the topic was created anew, with fewer partitions
			continue
		}
		if o.Offset < 0 { // it names no record, and its client knows what it means
			offsets.Add(kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.Offset, LeaderEpoch: -1, Metadata: string(o.Metadata)})
			continue
		}
		restored := kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: min(max(o.Offset, limit.start), limit.end), LeaderEpoch: -1}
		if restored.At == o.Offset {
			restored.Metadata = string(o.Metadata)
		}
		if limit.recreated {
			recreated[o.Topic] = true
		} else {
			deleted, lost = deleted+max(0, limit.start-o.Offset), lost+max(0, o.Offset-limit.end)
		}
		offsets.Add(restored)
	}
	if len(offsets) == 0 {
		return nil
	}
	if err := c.cluster.ResetOffsets(ctx, g.Name, g.Share, offsets); err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(recreated)) {
		c.note(fmt.Sprintf("topic %s was recreated without its records, so group %s continues at its start", topic, g.Name))
	}
	if deleted > 0 {
		c.note(fmt.Sprintf("group %s was %s before the restored records, and continues at their start", g.Name, humanize.Plural(deleted, "offset")))
	}
	if lost > 0 {
		c.note(fmt.Sprintf("group %s was %s beyond the restored records, and continues at their end", g.Name, humanize.Plural(lost, "offset")))
	}
	return nil
}
