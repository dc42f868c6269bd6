//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
)

// crashUsage lists the arguments that interrupt a switch:
//
//	quit    the command is killed once, before its request with this number, and is run again
//	crash   these nodes are killed for two seconds, once the command has asked for the switch
//	ops     at the first one's change to its disk with this number, counted from then
//	power   they lose power instead
const crashUsage = "quit crash ops power"

// stopUsage adds "delete": the mirror is deleted once it has stopped.
const stopUsage = crashUsage + " delete"

// A switchCommand runs promote, failover or reverse again and again, with the faults of a step.
type switchCommand struct {
	*run    // whose mirror changes
	step    step
	quit    atomic.Bool // it has been killed
	armed   atomic.Bool // its next AlterMirror is no dry run
	asked   atomic.Bool // for the switch, which may take effect from then on
	crashes sync.WaitGroup
}

// runOnce runs the command. connect returns its client for a cluster.
func (sc *switchCommand) runOnce(do func(ctx context.Context, connect func(*run) *mirrors.Client) error) error {
	ctx, kill := context.WithCancel(sc.ctx)
	defer kill()
	var sent atomic.Int64
	tap := func(key kmsg.Key) error {
		if key != kmsg.ApiVersions && key != kmsg.Metadata {
			due := sent.Add(1) == int64(sc.step.int("quit")) || sc.step.bool("abandon") && sc.asked.Load()
			if due && !sc.quit.Swap(true) {
				kill()
			}
		}
		if ctx.Err() != nil {
			return net.ErrClosed
		}
		if key == protocol.AlterMirrorKey && sc.armed.Load() && !sc.asked.Swap(true) && sc.step.text("crash") != "" {
			sc.crashes.Go(sc.crash)
		}
		return nil
	}
	var closers []func()
	err := do(ctx, func(r *run) *mirrors.Client {
		client := r.commandClient(r.net.tappedDialer(clientHost, tap))
		closers = append(closers, client.Close)
		return mirrors.New(client, requestTimeout)
	})
	for _, closeClient := range closers {
		closeClient()
	}
	sc.logf("%s: error %v", sc.step.verb, err)
	return err
}

func (sc *switchCommand) crash() {
	defer sc.beginFault()()
	s := step{args: args{"node=" + sc.step.text("crash"), "ops=" + sc.step.text("ops"), "for=2s"}}
	if sc.step.bool("power") {
		cutPower(sc.run, s)
	} else {
		kill(sc.run, s)
	}
}

// isObstacle reports whether a command has refused for a reason with these words.
func isObstacle(err error, words string) bool {
	refused, ok := errors.AsType[*mirrors.RefusedError](err)
	return ok && slices.ContainsFunc(refused.Obstacles, func(o string) bool { return strings.Contains(o, words) })
}

// A sourceState is where the partitions of a mirror's source end, and where its groups are.
type sourceState struct {
	ends   map[*partition]int64
	groups map[*partition]map[string]int64
}

func (m *mirror) readSource(source *client) (s sourceState, err error) {
	s = sourceState{map[*partition]int64{}, map[*partition]map[string]int64{}}
	for _, from := range source.history.livePartitions() {
		if m.destination.topics[from.topicName] == nil {
			continue
		}
		if s.ends[from], err = source.listOffset(from, latestOffset); err == nil {
			s.groups[from], err = m.groupOffsets(source, from)
		}
		if err != nil {
			return s, fmt.Errorf("read %v at the source: %w", from, err)
		}
	}
	return s, nil
}

// promote runs `ottla mirror promote` until the source's clients have stopped and it succeeds. The
// destination then has all that the source had before that command. If the source does not continue
// a partition, it fails over instead. With "older" a script says whether only the source still has
// the first records of a partition: the command must then refuse, and name them with --skip-older.
// With "trimmed" it says that the copy must start where the source does, and with "missed" that the
// command must refuse without --skip-tombstone-check.
//
// To read the source first is to wait for its coordinators and transactions, which the command has
// to do by itself. So with "last" a script says that no client starts later, and the source is read
// after the command.
func promote(r *run, s step) {
	r.withMirror(func(m *mirror, c *client) {
		sc, source := &switchCommand{run: r, step: s}, m.source.newClient()
		defer sc.crashes.Wait()
		defer source.close()
		sc.armed.Store(true)
		var before sourceState
		var promoted mirrors.Mirror
		options := mirrors.PromoteOptions{Quiet: mirrorSync / 2}
		err := r.retry("promote", func() (err error) {
			if !sc.asked.Load() && !s.bool("last") {
				if before, err = m.readSource(source); err != nil {
					return errors.New(err.Error()) // it is not final if a topic was recreated
				}
			}
			err = sc.runOnce(func(ctx context.Context, connect func(*run) *mirrors.Client) error {
				admin := connect(r)
				plan, err := admin.PlanPromotion(ctx, mirrorName, options)
				if err == nil {
					promoted, err = admin.Promote(ctx, plan, nil)
				}
				if err == nil && s.bool("missed") && !options.SkipTombstoneCheck {
					r.fail("mirror-promote", "the command accepts a copy that has missed tombstones")
				}
				if older := s.bool("older"); err == nil && s.text("older") != "" && (older != (len(plan.Older) > 0) || older != options.SkipOlder) {
					r.fail("mirror-promote", "with %+v the command leaves %+v at the source; want older=%t", options, plan.Older, older)
				}
				return err
			})
			switch {
			case isObstacle(err, "does not continue") || isObstacle(err, "has failed over"):
				return finalError{err}
			case isObstacle(err, "is paused"):
				c.alterMirror(protocol.ResumeMirror)
			case isObstacle(err, "stop") || isObstacle(err, "--skip-group-check"):
				r.sleep(2 * time.Second)
			case isObstacle(err, "--skip-older"):
				options.SkipOlder = true
			case isObstacle(err, "--skip-tombstone-check"):
				_, _ = m.look(c) // which notes the partitions
				options.SkipTombstoneCheck = true
			}
			return err
		})
		if err != nil {
			failOver(r, s)
			return
		}
		m.noteStop(c, promoted.Partitions)
		if s.bool("last") {
			_ = r.retry("read the source", func() (err error) {
				before, err = m.readSource(source)
				return err
			})
		}
		m.checkPromoted(c, source, before)
		if s.bool("trimmed") {
			m.checkStarts(c, source)
		}
		m.deleteIfAsked(c, s)
	})
}

// checkPromoted fails the run unless the destination has the records and offsets that the source
// had before a promotion. An offset that has changed since does not count.
func (m *mirror) checkPromoted(c, source *client, before sourceState) {
	for from, end := range before.ends {
		p := m.partition(from.topicName, from.index)
		if get(c.history, func() bool { return from.deleted || m.originOf(from.topicName, from.index) != from }) {
			continue
		}
		if p == nil {
			c.fail("mirror-promote", "%v is not mirrored", from)
			return
		}
		if get(c.history, func() bool { return p.mirrored.sourceMayTruncate() || p.unclean || c.history.beyondBudget }) {
			continue
		}
		if p.mirrored.end < end {
			c.fail("mirror-promote", "%v ends at offset %d, but the source had reached %d", p, p.mirrored.end, end)
		}
		_ = c.retry(fmt.Sprint("read the groups of ", p), func() error {
			want, err := m.groupOffsets(source, from)
			maps.DeleteFunc(want, func(group string, offset int64) bool { return before.groups[from][group] != offset })
			if err == nil {
				err = m.checkGroupOffsets(c, p, want)
			}
			// Soon after a fault, a coordinator that has been replaced may still respond.
			if errors.Is(err, errWrongOffset) && c.calmFor() > 5*time.Second {
				c.fail("mirror-promote", "%v", err)
			}
			if errors.Is(err, errTopicDeleted) {
				return nil
			}
			return err
		})
	}
}

// checkStarts fails the run unless each partition starts where its source does.
func (m *mirror) checkStarts(c, source *client) {
	for _, p := range m.partitions() {
		_ = c.retry(fmt.Sprint("read the start of ", p), func() error {
			own, err := c.listOffset(p, earliestOffset)
			want, sourceErr := source.listOffset(p.mirrored.from, earliestOffset)
			if err = errors.Join(err, sourceErr); err == nil && own != want {
				c.fail("mirror-promote", "%v starts at offset %d, and its source at %d", p, own, want)
			}
			return err
		})
	}
}

// failOver runs `ottla mirror failover` until it succeeds.
func failOver(r *run, s step) {
	r.withMirror(func(m *mirror, c *client) {
		sc, began, calm := &switchCommand{run: r, step: s}, time.Now(), r.calmFor()
		defer sc.crashes.Wait()
		sc.armed.Store(true)
		var plan, report mirrors.Failover
		err := r.retry("fail over", func() error {
			return sc.runOnce(func(ctx context.Context, connect func(*run) *mirrors.Client) (err error) {
				admin := connect(r)
				// The history does not know a partition that a failover has kept from being
				// truncated.
				if plan, err = admin.PlanFailover(ctx, mirrorName); slices.ContainsFunc(plan.Partitions, isTruncating) {
					return errTruncating
				}
				if err == nil {
					report, err = admin.FailOver(ctx, plan, nil)
				}
				return err
			})
		})
		if err != nil {
			r.giveUp("the mirror cannot fail over")
			return
		}
		failedOver := c.awaitStopped() == protocol.FailedOver // a promotion that was in doubt may have won
		r.history.update(func() { m.failedOver, m.report = failedOver, report })
		m.noteStop(c, report.Partitions)
		r.logf("the failover has aborted %+v, and has the problems %q", report.Transactions, report.Problems)
		m.checkMissing(plan, report, began, calm)
		m.checkOffsetsWithin(c)
		m.deleteIfAsked(c, s)
	})
}

func isTruncating(p mirrors.Partition) bool { return p.Phase == protocol.PhaseTruncating }

// awaitStopped returns the state of a mirror that has stopped, once a broker knows that.
func (c *client) awaitStopped() (state protocol.MirrorState) {
	_ = c.retry("describe the mirror", func() error {
		if state = c.mirrorState(); !state.IsStopped() {
			return fmt.Errorf("its state is %q", state)
		}
		return nil
	})
	return state
}

// noteStop tells the history where the mirrored records end.
func (m *mirror) noteStop(c *client, rows []mirrors.Partition) {
	for _, row := range rows {
		c.logf("%s-%d has stopped at offset %d of %d, and aborted %d transactions", row.Topic, row.Partition, row.End, row.SourceEnd, row.Aborted)
		_ = c.retry("find the topic "+row.Topic, func() error {
			if _, known := c.partitionsOf(row.Topic)[row.Partition]; !known {
				c.bootstrap = c.bootstrap%int32(c.brokers) + 1
				return errors.New("the broker does not know the partition")
			}
			return m.discover(c, c.bootstrap, row.Topic, row.Partition)
		})
		if p := m.partition(row.Topic, row.Partition); p != nil {
			c.history.update(func() {
				p.mirrored.end, p.mirrored.reportedMiss = row.End, p.mirrored.reportedMiss || row.MissedTombstones
			})
		}
	}
	c.history.update(func() {
		m.stopped = true
		c.history.inherit()
	})
}

func (m *mirror) deleteIfAsked(c *client, s step) {
	if s.bool("delete") {
		c.history.update(func() { m.deleted = true })
		c.alterMirror(protocol.DeleteMirror)
	}
}

// reverse runs `ottla mirror reverse`, so that this cluster follows the one that it was mirrored
// to, "from". It leaves it at that if the topics here cannot follow. With "abandon" the command is
// killed once, before the request that follows the one for the truncation.
func reverse(r *run, s step) {
	source := r.runOf(s.text("from"))
	old := get(r.history, func() *mirror { return source.mirror })
	if old == nil || old.source != r || get(r.history, func() bool { return !old.stopped || old.deleted }) {
		return
	}
	for _, t := range r.topics {
		t.keepIdentity()
	}
	spec := old.spec
	spec.TopicConfig = nil
	m, sc := newMirror(source, r, spec), &switchCommand{run: r, step: s}
	defer sc.crashes.Wait()
	var cuts []mirrors.Cut // by which the logs are truncated
	err := r.retry("reverse", func() error {
		m.shareDamage()
		err := sc.runOnce(func(ctx context.Context, connect func(*run) *mirrors.Client) error {
			admin := connect(source)
			plan, err := admin.PlanReversal(ctx, mirrorName, connect(r), strings.Join(source.bootstrapServers(), ","), nil)
			if err != nil {
				return err
			}
			m.spec.Settings = m.spec.Settings && !plan.KeepsSettings
			if r.noteReversal(old, plan.Cuts); !plan.Begun {
				cuts = plan.Cuts
			}
			sc.armed.Store(true)
			defer sc.armed.Store(false)
			return admin.Reverse(ctx, plan)
		})
		switch {
		case mirrors.IsNotFound(err) && sc.asked.Load(): // the last thing that it does is to delete it
			return nil
		case isObstacle(err, "delete") || isObstacle(err, "add them"):
			return finalError{err}
		}
		return err
	})
	switch {
	case err == nil:
		m.begin()
		if !m.spec.Offsets { // else they follow the other cluster's
			r.checkRewound(cuts)
		}
	case sc.asked.Load() && isObstacle(err, "in tiered storage"):
		// The tail was copied after an interrupted attempt, for which the history has given it up.
		r.logf("the reversal is rightly refused now, so the run ends here")
		r.end()
	case sc.asked.Load() || !isRefusal(err):
		r.giveUp("the mirror may or may not be reversed")
	}
}

// checkRewound fails the run if a group is beyond the offset at which its partition was truncated,
// and would skip the records that take its place. A commit that is in doubt may have arrived late.
func (r *run) checkRewound(cuts []mirrors.Cut) {
	c := r.newClient()
	defer c.close()
	for _, o := range get(r.history, func() []*groupOffset { return slices.Clone(r.history.offsets) }) {
		i := slices.IndexFunc(cuts, func(cut mirrors.Cut) bool {
			return cut.Topic == o.partition.topicName && cut.Partition == o.partition.index
		})
		if i < 0 || get(r.history, func() bool { return len(o.possible()) > 1 }) {
			continue
		}
		_ = c.retry("read "+o.name, func() error {
			value, err := (&groupOffset{group: o.group, partition: &partition{partitionID: o.partition.partitionID}}).fetch(c)
			if err == nil && number(value) > cuts[i].Offset && !r.history.isBeyondBudget() {
				r.fail("mirror-offset", "%s is %s, but the log was truncated to offset %d", o.name, value, cuts[i].Offset)
			}
			return err
		})
	}
}

// noteReversal ends the history of the partitions that are about to be truncated.
func (r *run) noteReversal(old *mirror, cuts []mirrors.Cut) {
	r.logf("truncate %+v", cuts)
	// They are compared with their copies, and no longer with each other: a replica may be stale.
	r.seeSegments(func(partition string) bool {
		return slices.ContainsFunc(cuts, func(c mirrors.Cut) bool { return partition == fmt.Sprint(c.Topic, "-", c.Partition) })
	})
	r.history.update(func() {
		old.deleted = true
		for _, cut := range cuts {
			if partitions := r.topics[cut.Topic].partitions; int(cut.Partition) < len(partitions) {
				p := partitions[cut.Partition]
				p.deleted, p.reversed, p.cut = true, true, cut.Offset
			}
		}
	})
}
