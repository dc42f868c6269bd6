//go:build slow

package system

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// noOffset is what a group has in a partition before a commit and after a deletion.
const noOffset = "-1"

// A groupOffset is the committed offset of one group in one partition. Consumers, transactions and
// administrators change it at the same time.
type groupOffset struct {
	*register
	group     string
	partition *partition
}

// newGroupOffset adds the offset of a new group to the history.
func (h *history) newGroupOffset(group string, p *partition) *groupOffset {
	o := &groupOffset{group: group, partition: p}
	o.register = h.newRegister(fmt.Sprintf("the offset of %s in %v", group, p), noOffset, o.fetch)
	o.saved = o.savedIn
	h.update(func() { h.offsets = append(h.offsets, o) })
	return o
}

// nextOffset returns an offset that nobody has committed, so that each value names its commit.
func (h *history) nextOffset() int64 {
	return get(h, func() int64 {
		h.lastOffset++
		return h.lastOffset
	})
}

// fetch returns the offset. It returns an error while an open transaction may change it.
func (o *groupOffset) fetch(c *client) (string, error) {
	if c.history.isDeleted(o.partition) {
		return "", errTopicDeleted
	}
	sent := time.Now()
	resp, err := callCoordinator[*kmsg.OffsetFetchResponse](c, groupCoordinator, o.group, &kmsg.OffsetFetchRequest{Group: o.group, RequireStable: true,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: o.partition.topicName, Partitions: []int32{o.partition.index}}}})
	if err != nil {
		return "", err
	}
	value := fmt.Sprint(resp.Topics[0].Partitions[0].Offset)
	o.checkCurrent(c, value, sent)
	return value, nil
}

// commitRequest returns the commit of a client that is no member of the group.
func (o *groupOffset) commitRequest(offset int64) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Group: o.group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: o.partition.topicName,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: o.partition.index, Offset: offset, LeaderEpoch: -1}}}}}
}

// changeOffsets sends a request that gives offsets of one group a value, until the coordinator
// accepts or refuses it.
func (c *client) changeOffsets(req kmsg.Request, value string, offsets ...*groupOffset) error {
	var settlers []func(result)
	for _, o := range offsets {
		settlers = append(settlers, c.history.assign(o.register, value))
	}
	attempts := 0
	res := c.insist(kmsg.NameForKey(req.Key()), func() error {
		if c.history.isDeleted(offsets[0].partition) {
			return finalError{errTopicDeleted}
		}
		attempts++
		_, err := callCoordinator[kmsg.Response](c, groupCoordinator, offsets[0].group, req)
		return finalIfRefused(err)
	})
	// A coordinator that is deposed returns an error for records that its successor may have.
	res.inDoubt = res.inDoubt || res.err != nil && attempts > 1
	for _, settle := range settlers {
		settle(res)
	}
	return res.err
}

// seek commits a new offset as a client that is no member of the group. Some are negative.
func (c *client) seek(o *groupOffset) error {
	offset := c.history.nextOffset()
	if offset%5 == 0 {
		offset = -offset
	}
	return c.changeOffsets(o.commitRequest(offset), fmt.Sprint(offset), o)
}

// commitOffsets commits offsets of partition 0 of a topic for a group of its own, by any version.
func commitOffsets(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.versions[kmsg.OffsetCommit] = pick[int16](s.rand(), 0, 1, 9, 9)
	o := r.history.newGroupOffset(fmt.Sprint("group-", c.number), r.topic(s.text("topic")).partition(0))
	r.during(s, 300*time.Millisecond, func() bool { return !errors.Is(c.seek(o), errTopicDeleted) })
}

func drawResetGroup(d *draw) string {
	return drawTopic(d) + " how=" + pick(d, "seek", "delete-offsets", "delete")
}

// resetGroup does to the offset of any group in a topic what `ottla group` does, and "how" names
// the command: seek, delete-offsets or delete. A group with members may refuse. If no group has an
// offset in the topic, a new one commits first.
func resetGroup(r *run, s step) {
	c, t := r.newClient(), r.topic(s.text("topic"))
	defer c.close()
	matching := func(match func(*groupOffset) bool) []*groupOffset {
		all := get(r.history, func() []*groupOffset { return slices.Clone(r.history.offsets) })
		return slices.DeleteFunc(all, func(o *groupOffset) bool { return !match(o) || r.history.isDeleted(o.partition) })
	}
	candidates := matching(func(o *groupOffset) bool { return o.partition.topic == t })
	if len(candidates) == 0 {
		candidates = append(candidates, r.history.newGroupOffset(fmt.Sprint("group-", c.number), t.partition(0)))
		_ = c.seek(candidates[0]) // the register has the outcome
	}
	var err error
	o := pick(s.rand(), candidates...)
	switch s.text("how") {
	case "seek":
		err = c.seek(o)
	case "delete-offsets":
		err = c.changeOffsets(&kmsg.OffsetDeleteRequest{Group: o.group, Topics: []kmsg.OffsetDeleteRequestTopic{{
			Topic: t.name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: o.partition.index}}}}}, noOffset, o)
	case "delete":
		others := matching(func(other *groupOffset) bool { return other != o && other.group == o.group })
		err = c.changeOffsets(&kmsg.DeleteGroupsRequest{Groups: []string{o.group}}, noOffset, append([]*groupOffset{o}, others...)...)
	default:
		panic(fmt.Sprintf("%v: want how=seek, how=delete-offsets or how=delete", s))
	}
	r.logf("%s %s: error %v", s.text("how"), o.name, err)
}
