package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// The versions of the requests to this broker's group coordinator: the last that name topics.
const listGroupsVersion, offsetFetchVersion, offsetCommitVersion = 5, 9, 9

// An offsetsPass is what the groups share in one call of followOffsets.
type offsetsPass struct {
	logs   logBounds
	final  bool // a promotion follows
	renews bool // offsets are committed even if they are unchanged
}

// followOffsets commits the source's offsets for the groups that this broker coordinates. It notes
// in done which those are.
//
//   - An offset is kept within the committed records here. Beyond them, a consumer would skip the
//     records that get those offsets after a power loss and a failover. A negative offset names no
//     record, and is copied as it is.
//   - A group with members here is left alone.
//   - A group that has had members here only moves forward: it may have read on meanwhile. The
//     final pass moves it back too, since it may as well have been rewound at the source.
//   - An offset that stands still is committed again now and then. It would otherwise expire here
//     at any time after a switch, also before its consumers have moved.
func (f *follower) followOffsets(ctx context.Context, final bool, done *protocol.SyncMirrorResponse) error {
	var errs errorList
	groups, err := f.sourceGroups(ctx, final)
	if errs.add(err); len(groups) == 0 {
		return errs.err()
	}
	coordinators, err := f.o.GroupTopic(ctx)
	if err != nil {
		return err
	}
	done.GroupPartitions = int32(coordinators.PartitionCount())
	for id, p := range coordinators.Partitions() {
		if p.Leader == f.o.View.NodeID {
			done.Coordinated = append(done.Coordinated, id)
		}
	}
	groups = slices.DeleteFunc(groups, func(g listedGroup) bool {
		return !slices.Contains(done.Coordinated, coordinator.PartitionFor(g.Group, done.GroupPartitions))
	})
	// This broker's metadata may lack a new topic of the mirror yet, which must not pass unnoticed.
	img := f.link.image.Load()
	wanted, err := f.source.commits(ctx, groups, func(topic string) bool {
		t := img.TopicByName(topic)
		return f.has(t) || t == nil && f.selector.selects(topic)
	})
	if errs.add(err); len(wanted) == 0 {
		return errs.err()
	}
	if err := f.dropOutdated(ctx, img, wanted); err != nil {
		return err
	}
	own, err := f.ownGroups(ctx)
	if err != nil {
		return err
	}
	pass := &offsetsPass{logs: logBounds{f: f}, final: final}
	if !final && time.Since(f.renewedAt) >= f.renewInterval() {
		pass.renews, f.renewedAt = true, time.Now()
	}
	for _, g := range groups {
		if mine := own[g.Group]; len(wanted[g.Group]) > 0 && !mine.hasMembers() {
			if err := f.followGroup(ctx, &g, &mine, wanted[g.Group], pass); err != nil {
				errs.add(fmt.Errorf("group %s: %w", g.Group, err))
			}
		}
	}
	return errs.err()
}

// sourceGroups lists the source's groups. Before a promotion, a probe reports if that list cannot
// be confirmed.
func (f *follower) sourceGroups(ctx context.Context, final bool) ([]listedGroup, error) {
	if !final {
		return f.source.groups(ctx)
	}
	groups, _, err := f.source.allGroups(ctx)
	return groups, err
}

// dropOutdated removes the offsets of partitions that the source has deleted or recreated. It asks
// after the offsets were read, and so also shows that they are from the right cluster.
func (f *follower) dropOutdated(ctx context.Context, img *metadata.Image, groups map[string]commits) error {
	topics := map[string]bool{}
	for _, offsets := range groups {
		for tp := range offsets {
			topics[tp.Topic] = true
		}
	}
	found, err := f.source.survey(ctx, slices.Collect(maps.Keys(topics)))
	if err != nil {
		return err
	}
	for _, offsets := range groups {
		maps.DeleteFunc(offsets, func(tp topicpartition.ByName, _ commit) bool {
			mirrored := new(metadata.Mirrored)
			if t := img.TopicByName(tp.Topic); t != nil {
				mirrored = t.Mirrored()
			}
			_, _, err := found.find(tp.Topic, tp.Partition, mirrored)
			return errors.Is(err, errNoTopic) || errors.Is(err, errRecreated)
		})
	}
	return nil
}

// ownGroups returns the groups that this broker coordinates, by name.
func (f *follower) ownGroups(ctx context.Context) (map[string]listedGroup, error) {
	answer, err := f.o.Groups(ctx, &kmsg.ListGroupsRequest{Version: listGroupsVersion})
	if err != nil {
		return nil, err
	}
	resp, own := answer.(*kmsg.ListGroupsResponse), map[string]listedGroup{}
	for _, g := range resp.Groups {
		own[g.Group] = listedGroup(g)
	}
	return own, kerr.ErrorForCode(resp.ErrorCode)
}

// followGroup commits those of the source's offsets that differ here. mine is zero if the group
// does not exist here.
func (f *follower) followGroup(ctx context.Context, source, mine *listedGroup, wanted commits, pass *offsetsPass) (err error) {
	have := commits{}
	switch {
	case mine.Group == "":
	case source.isShare():
		have, err = shareCommits(ctx, f.o.Groups, mine.Group)
	default:
		have, err = f.ownCommits(ctx, mine.Group)
	}
	if err != nil {
		return err
	}
	var errs errorList
	changed := commits{}
	for tp, c := range wanted {
		old, known := have[tp]
		due := !known || pass.renews && !source.isShare() // whose offsets do not expire
		if !due && old == c {
			continue
		}
		row, err := pass.logs.of(ctx, tp)
		if err != nil {
			errs.add(err)
			continue
		}
		if c.Offset >= 0 {
			c.Offset = max(c.Offset, row.Start)
		}
		if pass.final && c.Offset > row.End && row.End != row.SourceEnd {
			errs.add(fmt.Errorf("partition %d of %s is not committed here up to offset %d yet", tp.Partition, tp.Topic, c.Offset))
			continue
		}
		c.Offset = min(c.Offset, row.End)
		hasReadOn := known && !pass.final && mine.ProtocolType != "" && old.Offset > c.Offset
		differs := row.Problem == protocol.SourceRecreated || row.Problem == protocol.SourceTruncated
		if !hasReadOn && !differs && (due || old != c) {
			changed[tp] = c
		}
	}
	if f.hasStopped() {
		return context.Canceled
	}
	if pass.final { // the source's offsets count, whatever has happened here
		have = nil
	}
	if len(changed) > 0 {
		errs.add(f.commit(ctx, source, changed, have))
	}
	return errs.err()
}

// ownCommits returns the offsets of a group that this broker coordinates.
func (f *follower) ownCommits(ctx context.Context, group string) (commits, error) {
	req := &kmsg.OffsetFetchRequest{Version: offsetFetchVersion, Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}}
	answer, err := f.o.Groups(ctx, req)
	if err != nil {
		return nil, err
	}
	found := commits{}
	for _, g := range answer.(*kmsg.OffsetFetchResponse).Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			return nil, err
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				c := commit{Offset: p.Offset}
				if p.Metadata != nil {
					c.Metadata = *p.Metadata
				}
				found[topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}] = c
			}
		}
	}
	return found, nil
}

// commit commits offsets for a group without members. They get no leader epoch: the source's may
// be one in which it has no record, and which the log here therefore does not know.
//
// Unless fetched is nil, it has the offsets here on which the new ones rest. A consumer group's
// offset that a client has changed since is left alone.
func (f *follower) commit(ctx context.Context, group *listedGroup, offsets, fetched commits) error {
	consumer := &kmsg.OffsetCommitRequest{Version: offsetCommitVersion, Group: group.Group, Generation: -1, RetentionTimeMillis: -1}
	share := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group.Group}
	byTopic := map[string][]topicpartition.ByName{}
	for tp := range offsets {
		byTopic[tp.Topic] = append(byTopic[tp.Topic], tp)
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		ct, st := kmsg.OffsetCommitRequestTopic{Topic: topic}, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
		for _, tp := range byTopic[topic] {
			c := offsets[tp]
			ct.Partitions = append(ct.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: tp.Partition, Offset: c.Offset, Timestamp: -1, LeaderEpoch: -1, Metadata: &c.Metadata})
			st.Partitions = append(st.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: tp.Partition, StartOffset: c.Offset})
		}
		consumer.Topics, share.Topics = append(consumer.Topics, ct), append(share.Topics, st)
	}
	var req kmsg.Request = consumer
	switch {
	case group.isShare():
		req = share
	case fetched != nil:
		req = &coordinator.ConditionalCommit{OffsetCommitRequest: consumer, Expected: fetched}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := f.o.Groups(ctx, req)
	if err != nil {
		return err
	}
	return commitError(resp)
}

// commitError returns the first error in the response to a commit.
func commitError(resp kmsg.Response) error {
	var codes []int16
	switch resp := resp.(type) {
	case *kmsg.OffsetCommitResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		codes = append(codes, resp.ErrorCode)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	}
	if i := slices.IndexFunc(codes, func(code int16) bool { return code != 0 }); i >= 0 {
		return kerr.ErrorForCode(codes[i])
	}
	return nil
}

// logBounds finds the committed offsets of mirrored partitions. It asks each leader at most once.
type logBounds struct {
	f      *follower
	rows   map[topicpartition.ByName]protocol.MirrorPartition
	failed map[int32]error // by the leaders that were asked; nil for one that has responded
}

func (b *logBounds) of(ctx context.Context, tp topicpartition.ByName) (row protocol.MirrorPartition, err error) {
	if p := b.f.link.image.Load().PartitionByName(tp.Topic, tp.Partition); p != nil {
		var asked bool
		if err, asked = b.failed[p.Leader]; !asked {
			err = b.ask(ctx, p.Leader)
		}
	}
	row, ok := b.rows[tp]
	if err == nil && (!ok || row.End < 0 || row.Phase != protocol.PhaseMirroring) {
		err = errors.New("it is not mirrored by a leader yet")
	}
	if err != nil {
		return row, fmt.Errorf("partition %d of %s: %w", tp.Partition, tp.Topic, err)
	}
	return row, nil
}

func (b *logBounds) ask(ctx context.Context, leader int32) error {
	if b.rows == nil {
		b.rows, b.failed = map[topicpartition.ByName]protocol.MirrorPartition{}, map[int32]error{}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := b.f.o.Broker(ctx, leader, &protocol.DescribeMirrorsRequest{Mirror: b.f.mirror.Name})
	if err == nil {
		resp := answer.(*protocol.DescribeMirrorsResponse)
		err = kerr.ErrorForCode(resp.ErrorCode)
		for _, m := range resp.Mirrors {
			for _, row := range m.Partitions {
				b.rows[topicpartition.ByName{Topic: row.Topic, Partition: row.Partition}] = row
			}
		}
	}
	b.failed[leader] = err
	return err
}
