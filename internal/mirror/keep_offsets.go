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

// keepOffsetsIfDue calls keepOffsets if no pass has succeeded for a renewal interval. followed says
// that one just has.
func (f *follower) keepOffsetsIfDue(followed bool) error {
	if !followed {
		if !f.mirror.Offsets || time.Since(f.keptAt) < f.renewInterval() {
			return nil
		}
		if err := f.keepOffsets(f.ctx); err != nil {
			return err
		}
	}
	f.keptAt = time.Now()
	return nil
}

// keepOffsets commits the offsets in the mirror's topics again as they are here, for the groups
// without members that this broker coordinates. It is for the time in which they do not follow the
// source: they would expire before a failover needs them.
func (f *follower) keepOffsets(ctx context.Context) error {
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
	var errs errorList
	img := f.link.image.Load()
	for _, g := range groups {
		if g.hasMembers() || g.isShare() { // their offsets do not expire
			continue
		}
		offsets, err := f.ownCommits(ctx, g.Group)
		maps.DeleteFunc(offsets, func(tp topicpartition.ByName, _ commit) bool { return !f.has(img.TopicByName(tp.Topic)) })
		if f.hasStopped() {
			return context.Canceled
		}
		if len(offsets) > 0 {
			err = f.commit(ctx, &g, offsets)
		}
		if err != nil {
			errs.add(fmt.Errorf("group %s: %w", g.Group, err))
		}
	}
	return errs.err()
}

// hasStopped reports whether the offsets here have become the consumers' own.
func (f *follower) hasStopped() bool {
	m := f.o.View.Image().Mirror(f.mirror.Name)
	return m == nil || m.State.IsStopped()
}
