package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// DefaultQuiet is for how long the source's offsets must stand still before a promotion.
const DefaultQuiet = 3 * time.Second

// A Promotion is the planned switch from a mirror's source to this cluster.
type Promotion struct {
	Mirror     string `json:"mirror"`
	Partitions int    `json:"partitions" doc:"at the source"`
	Groups     int    `json:"groups" doc:"at the source, that read the topics"`
	Lag        int64  `json:"lag" doc:"records that were left to copy when the promotion began"`
	// Older is empty if an earlier command has stopped the mirror.
	Older []Range `json:"older_at_source" doc:"offsets that the source has before this cluster's log start, and that are not copied"`
	// Stopped says that an earlier command has stopped the mirror, so that only its end is awaited.
	Stopped bool     `json:"already_stopped" doc:"an earlier promote had stopped the mirror"`
	Notes   []string `json:"notes,omitempty" doc:"how the topics differ from the source's, each a sentence"`

	source  *protocol.ProbeMirrorResponse
	options PromoteOptions
}

// PromoteOptions says what a promotion demands of the source and of the copy.
type PromoteOptions struct {
	Quiet     time.Duration // for how long no offset may move at the source
	SkipOlder bool          // partitions may have the problem [protocol.OlderAtSource]
	// SkipGroupCheck allows that the source does not show whether all its groups were seen.
	SkipGroupCheck bool
	// SkipTombstoneCheck allows that partitions have the problem [protocol.MissedTombstones].
	SkipTombstoneCheck bool
}

// A RefusedError says why a mirror cannot be promoted or reversed yet. Nothing was changed.
type RefusedError struct {
	What      string   // such as "promote mirror old"
	Obstacles []string // each a clause
}

func (e *RefusedError) Error() string { return e.What + ": " + strings.Join(e.Obstacles, "; ") }

// PlanPromotion checks that the source's clients have stopped: for the time o.Quiet, no offset
// moves, no transaction is open, and no group has members. Otherwise, or if the copy cannot get all
// records, settings, ACLs or offsets, the error is a [*RefusedError]. The plan then has its notes.
func (c *Client) PlanPromotion(ctx context.Context, name string, o PromoteOptions) (Promotion, error) {
	plan, what := Promotion{Mirror: name, Older: []Range{}, options: o}, "promote mirror "+name
	m, err := c.Describe(ctx, name)
	if err != nil {
		return plan, err
	}
	switch m.State {
	case protocol.Promoted:
		plan.Stopped, plan.Partitions = true, m.PartitionCount
		return plan, nil
	case protocol.FailedOver:
		return plan, &RefusedError{what, []string{"it has failed over, and its topics are writable"}}
	case protocol.Paused:
		return plan, &RefusedError{what, []string{"it is paused: run `ottla mirror resume " + name + "`"}}
	}
	before, err := c.probe(ctx, name)
	if err != nil {
		return plan, err
	}
	unfollowed, err := c.unfollowed(ctx, name)
	if err == nil {
		m, err = c.Describe(ctx, name)
	}
	if err == nil {
		err = sleep.For(ctx, o.Quiet)
	}
	if err == nil {
		plan.source, err = c.probe(ctx, name)
	}
	if err != nil {
		return plan, err
	}
	plan.Partitions, plan.Groups = len(plan.source.Partitions), len(plan.source.Groups)
	plan.Lag, _ = remaining(&m, plan.source)
	plan.Older = olderAtSource(&m, plan.source)
	plan.Notes = m.differences
	// What stopping the clients does not cure comes first.
	obstacles := slices.Concat(unfollowed, m.Blocked(), halted(&m), unlisted(&m, plan.source), plan.flaws(&m, plan.source), plan.lacksOlder(&m), plan.doubts(&m, plan.source), activity(before, plan.source))
	if len(obstacles) > 0 {
		return plan, &RefusedError{what, obstacles}
	}
	return plan, nil
}

// Promote waits until this cluster has all records and offsets of the source, checks that the
// source has not moved since the plan, and makes the topics writable. It returns the mirror as it
// is then. After a [*RefusedError] the mirror goes on copying.
func (c *Client) Promote(ctx context.Context, plan Promotion, progress func(Progress)) (Mirror, error) {
	if !plan.Stopped {
		if err := c.catchUp(ctx, plan, progress); err != nil {
			return Mirror{}, err
		}
	}
	return c.stop(ctx, protocol.PromoteMirror, plan.Mirror, progress)
}

func (c *Client) catchUp(ctx context.Context, plan Promotion, progress func(Progress)) error {
	name := plan.Mirror
	what := "promote mirror " + name
	// Offsets are kept within the records here, so the records come first.
	var m Mirror
	err := await(ctx, "records to be copied", progress, func() (_ int64, _ string, err error) {
		if m, err = c.Describe(ctx, name); err != nil {
			return unknown, err.Error(), nil
		}
		if obstacles := halted(&m); len(obstacles) > 0 {
			return 0, "", &RefusedError{what, obstacles}
		}
		if isAhead(&m, plan.source) { // the ends will not meet, if the source has moved since the plan
			now, err := c.probe(ctx, name)
			if err != nil {
				return unknown, err.Error(), nil
			}
			if obstacles := activity(plan.source, now); len(obstacles) > 0 {
				return 0, "", &RefusedError{what, obstacles}
			}
		}
		left, cause := remaining(&m, plan.source)
		return left, strings.Join(append(m.Problems, cause), " "), nil
	})
	if err == nil {
		err = await(ctx, "settings, ACLs and offsets to follow", progress, func() (int64, string, error) {
			problems := c.sync(ctx, protocol.SyncMirrorRequest{Mirror: name, Final: true})
			return int64(len(problems)), strings.Join(problems, " "), nil
		})
	}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused
	}
	if err != nil {
		return fmt.Errorf("%s: %w%s", what, err, c.absentBrokers(ctx))
	}
	if m, err = c.Describe(ctx, name); err != nil { // the final sync has looked for older records
		return err
	}
	now, err := c.probe(ctx, name)
	if err != nil {
		return err
	}
	if obstacles := slices.Concat(activity(plan.source, now), unlisted(&m, now), plan.flaws(&m, now), plan.lacksOlder(&m), plan.doubts(&m, now)); len(obstacles) > 0 {
		return &RefusedError{what, obstacles}
	}
	return nil
}

func (c *Client) probe(ctx context.Context, name string) (*protocol.ProbeMirrorResponse, error) {
	what := "check the source of mirror " + name
	answer, err := c.ask(ctx, what, &protocol.ProbeMirrorRequest{Mirror: name})
	if err != nil {
		return nil, err
	}
	resp, hint := answer.(*protocol.ProbeMirrorResponse), ""
	if resp.ErrorCode == kerr.BrokerNotAvailable.Code {
		hint = "if the source is lost, run: ottla mirror failover " + name
	}
	return resp, admin.Failed(what, kerr.ErrorForCode(resp.ErrorCode), resp.ErrorMessage, hint)
}

// sync has every broker follow the source now, and returns what is not up to date.
func (c *Client) sync(ctx context.Context, req protocol.SyncMirrorRequest) (problems []string) {
	brokers, err := c.brokers(ctx)
	if err != nil {
		return []string{err.Error() + "."}
	}
	ctx, cancel := context.WithTimeout(ctx, c.sourceTimeout())
	defer cancel()
	responses := make([]*protocol.SyncMirrorResponse, len(brokers))
	var asking sync.WaitGroup
	for i, id := range brokers {
		asking.Go(func() { responses[i] = c.syncBroker(ctx, id, req) })
	}
	asking.Wait()
	coordinated, coordinators := map[int32]bool{}, int32(0)
	for _, resp := range responses {
		problems, coordinators = append(problems, resp.Problems...), max(coordinators, resp.GroupPartitions)
		for _, partition := range resp.Coordinated {
			coordinated[partition] = true
		}
	}
	if len(problems) == 0 && len(coordinated) < int(coordinators) {
		problems = append(problems, "Some groups have no coordinator here.")
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

// syncBroker returns a broker's response. A failure of the request is among its problems.
func (c *Client) syncBroker(ctx context.Context, broker int32, req protocol.SyncMirrorRequest) *protocol.SyncMirrorResponse {
	resp := new(protocol.SyncMirrorResponse)
	answer, err := c.client.Broker(int(broker)).Request(ctx, &req)
	if err == nil {
		resp = answer.(*protocol.SyncMirrorResponse)
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		resp.Problems = append(resp.Problems, fmt.Sprintf("Broker %d: %s.", broker, cmp.Or(resp.ErrorMessage, admin.ErrorName(err))))
	}
	return resp
}

// remaining returns how many offsets of the source this cluster lacks, and why for one partition. A
// partition that is not mirrored yet, or whose end is unknown, counts as at least one.
func remaining(m *Mirror, source *protocol.ProbeMirrorResponse) (left int64, cause string) {
	own := make(map[topicpartition.ByName]*Partition, len(m.Partitions))
	for i := range m.Partitions {
		own[m.Partitions[i].key()] = &m.Partitions[i]
	}
	for _, s := range source.Partitions {
		key := topicpartition.ByName{Topic: s.Topic, Partition: s.Partition}
		switch p := own[key]; {
		case p == nil:
			left, cause = left+max(s.End-s.Start, 1), key.String()+" is not mirrored"
		case p.End != s.End || p.Phase != protocol.PhaseMirroring:
			left, cause = left+max(s.End-max(p.End, s.Start), 1), fmt.Sprintf("%s, and the source ends at %d", p.describeWait(), s.End)
		}
	}
	return left, cause
}

// isAhead reports whether a partition here has records beyond its end in a probe of the source.
func isAhead(m *Mirror, source *protocol.ProbeMirrorResponse) bool {
	ends := make(map[topicpartition.ByName]int64, len(source.Partitions))
	for _, p := range source.Partitions {
		ends[topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}] = p.End
	}
	return slices.ContainsFunc(m.Partitions, func(p Partition) bool {
		end, listed := ends[p.key()]
		return listed && p.End > end
	})
}

// halted returns the obstacle that partitions cannot be copied, if there are any.
func halted(m *Mirror) []string {
	names := m.partitionNames((*Partition).IsHalted)
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the source does not continue %s: see `ottla mirror describe %s`", some(names), m.Name)}
}

// unlisted returns the obstacle that a probe lacks mirrored partitions, if it does. A source hides
// the topics to which the mirror's user has no right, and they may have any number of new records.
func unlisted(m *Mirror, source *protocol.ProbeMirrorResponse) []string {
	listed := make(map[topicpartition.ByName]bool, len(source.Partitions))
	for _, p := range source.Partitions {
		listed[topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}] = true
	}
	names := m.partitionNames(func(p *Partition) bool { return !listed[p.key()] && !p.IsHalted() })
	if len(names) == 0 {
		return nil
	}
	return []string{"the source does not list " + some(names) + ": check that it has the topic, and that the mirror's user may read it"}
}

// doubts returns the obstacle that a probe may lack groups whose offsets are to follow, unless the
// plan skips that check.
func (plan *Promotion) doubts(m *Mirror, source *protocol.ProbeMirrorResponse) []string {
	if source.Doubt == "" || !m.Spec.Offsets || plan.options.SkipGroupCheck {
		return nil
	}
	return []string{source.Doubt + ", or accept outdated offsets with --skip-group-check"}
}

// activity returns the signs that clients have used the source between two probes, or still do.
func activity(before, now *protocol.ProbeMirrorResponse) (obstacles []string) {
	ends, hashes := map[topicpartition.ByName]int64{}, map[string]uint64{}
	for _, p := range before.Partitions {
		ends[topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}] = p.End
	}
	for _, g := range before.Groups {
		hashes[g.Group] = g.OffsetsHash
	}
	var written, open, joined, committed []string
	for _, p := range now.Partitions {
		key := topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}
		if end, known := ends[key]; !known || end != p.End {
			written = append(written, key.String())
		}
		if p.LastStable < p.End {
			open = append(open, key.String())
		}
	}
	for _, g := range now.Groups {
		switch {
		case g.HasMembers:
			joined = append(joined, g.Group)
		case g.Unstable:
			open = append(open, "the offsets of group "+g.Group)
		case hashes[g.Group] != g.OffsetsHash:
			committed = append(committed, g.Group)
		}
	}
	for _, o := range []struct {
		names  []string
		format string
	}{
		{written, "the source still gets records in %s: stop its producers"},
		{open, "transactions are open at the source in %s: let them end"},
		{joined, "groups have members at the source: stop the consumers of %s"},
		{committed, "offsets are still committed at the source: stop the consumers of %s"},
	} {
		if len(o.names) > 0 {
			obstacles = append(obstacles, fmt.Sprintf(o.format, some(o.names)))
		}
	}
	return obstacles
}

// some lists the first names, and counts the others.
func some(names []string) string {
	const listed = 5
	if len(names) <= listed {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:listed], ", ") + " and " + humanize.Count(len(names)-listed) + " more"
}
