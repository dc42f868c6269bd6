package mirror

import (
	"context"
	"fmt"
	"maps"
	"time"

	"ottla/internal/base/topicpartition"
)

// renewInterval returns the time after which an offset that stands still is committed again.
func (f *follower) renewInterval() time.Duration {
	const renewals = 10
	return f.o.View.Config().Duration("offsets.retention.minutes") / renewals
}

// keepOffsets commits offsets again as they are here, once in a renewal interval, for the groups
// without members that this broker coordinates. It is for those that do not follow the source, and
// would expire before a failover needs them: those of all the mirror's partitions, or only of the
// halted ones if a pass has just succeeded. The error says why it has not begun.
func (f *follower) keepOffsets(ctx context.Context, followed bool) error {
	if !f.mirror.Offsets || time.Since(f.keptAt) < f.renewInterval() {
		return nil
	}
	select {
	case f.turn <- struct{}{}: // or it could undo the commits of a sync
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	groups, err := f.ownGroups(ctx)
	if err != nil {
		return err
	}
	f.keptAt = time.Now()
	img, logs := f.link.image.Load(), logBounds{f: f}
	skipped := func(tp topicpartition.ByName, _ commit) bool {
		if has := f.has(img.TopicByName(tp.Topic)); !has || !followed {
			return !has
		}
		row, err := logs.of(ctx, tp)
		return err == nil && !row.Problem.Halts()
	}
	var errs errorList
	for _, g := range groups {
		if g.hasMembers() || g.isShare() { // their offsets do not expire
			continue
		}
		offsets, err := f.ownCommits(ctx, g.Group)
		if maps.DeleteFunc(offsets, skipped); ctx.Err() != nil || f.hasStopped() {
			return context.Canceled
		}
		if len(offsets) > 0 {
			err = f.commit(ctx, &g, offsets, offsets)
		}
		if err != nil {
			errs.add(fmt.Errorf("group %s: %w", g.Group, err))
		}
	}
	if err := errs.err(); err != nil {
		f.link.logger.Warn("some offsets of a mirror's groups are not renewed this time", "error", err.Error())
	}
	return nil
}

// hasStopped reports whether the offsets here have become the consumers' own.
func (f *follower) hasStopped() bool {
	m := f.o.View.Image().Mirror(f.mirror.Name)
	return m == nil || m.State.IsStopped()
}
