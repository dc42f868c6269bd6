package admin

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
)

// A Seek is a committed offset that was, or with DryRun would be, moved.
type Seek struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before" doc:"-1 if nothing was committed"`
	After     int64  `json:"after"`
	Start     int64  `json:"start_offset"`
	End       int64  `json:"end_offset"`
	DryRun    bool   `json:"dry_run,omitempty"`

	share   bool // the group is a share group, or is to become one
	exists  bool // the group
	clamped bool // the goal is beyond the start or the end
}

// A SeekGoal says where a group is to go.
type SeekGoal struct {
	Rule StartRule
	From SeekFrom
	File kadm.Offsets // the offset of each partition, for SeekFile
	// Share has a group that does not exist yet become a share group.
	Share bool
	// OnlyLook allows a group with members: the plan is saved, and not carried out.
	OnlyLook bool
	// MustExist makes a group that does not exist an error. Otherwise the seek creates it.
	MustExist bool
	// Offsets are those of an earlier plan with this goal; may be nil.
	Offsets PlannedOffsets
}

// SeekFrom says what a SeekGoal starts out from.
type SeekFrom int

const (
	SeekRule    SeekFrom = iota // the rule says it all
	SeekShift                   // Rule.N records from what is committed
	SeekCurrent                 // what is committed
	SeekFile
)

// seeks returns the new offset of each partition in set. If set is nil, it takes the partitions
// for which the group has committed an offset. A topic without partitions stands for all of them,
// which seeks adds to set. Nothing changes yet. A group with members is an error, unless the
// goal is OnlyLook.
func (c *Cluster) seeks(ctx context.Context, group string, set kadm.TopicsSet, goal SeekGoal) ([]Seek, error) {
	listed, err := idle(ctx, c.admin, group)
	groupType := listed.GroupType
	if err != nil && !(goal.OnlyLook && errors.Is(err, kerr.NonEmptyGroup)) {
		return nil, err
	}
	if goal.Share && groupType != "" && !IsShare(groupType) {
		return nil, fmt.Errorf("seek group %s: it is a %s group, not a share group (choose another name)", group, groupType)
	}
	share := goal.Share || IsShare(groupType)
	committed, err := CommittedOffsets(ctx, c.admin, group, share, c.timeout)
	if err != nil {
		return nil, err
	}
	if goal.MustExist && listed.Group == "" && len(committed) == 0 {
		return nil, Failed("group "+group, kerr.GroupIDNotFound, "", "see: ottla group list")
	}
	if set == nil {
		set = committed.Partitions()
	} else if err := WholeTopics(ctx, c.admin, set); err != nil {
		return nil, err
	}
	if len(set) == 0 {
		return nil, nil
	}
	at, err := FindLandmarks(ctx, c.admin, set.Topics(), goal.Rule)
	if err != nil {
		return nil, err
	}
	var plan []Seek
	for _, t := range set.Sorted() {
		for _, partition := range t.Partitions {
			s := Seek{Group: group, Topic: t.Topic, Partition: partition, Before: -1, share: share, exists: listed.Group != ""}
			if o, ok := committed.Lookup(t.Topic, partition); ok {
				s.Before = o.At
			}
			if err := s.aim(at, goal); err != nil {
				return nil, err
			}
			plan = append(plan, s)
		}
	}
	return plan, nil
}

// Seek commits the offsets of a plan. It returns those that were, nil if no broker answered,
// and an error for each other.
func (c *Cluster) Seek(ctx context.Context, group string, plan []Seek) (moved []Seek, err error) {
	offsets := kadm.Offsets{}
	for _, s := range plan {
		offsets.AddOffset(s.Topic, s.Partition, s.After, -1)
	}
	resp, err := c.resetOffsets(ctx, group, len(plan) > 0 && plan[0].share, offsets)
	if err != nil {
		return nil, Failed("seek group "+group, err, "", GroupHint(err, group))
	}
	moved = []Seek{}
	var errs []error
	for _, s := range plan {
		if r, _ := resp.Lookup(s.Topic, s.Partition); r.Err != nil {
			errs = append(errs, Failed(fmt.Sprintf("seek group %s in %s-%d", group, s.Topic, s.Partition), r.Err, "", GroupHint(r.Err, group)))
			continue
		}
		moved = append(moved, s)
	}
	return moved, errors.Join(errs...)
}

// idle returns a group as it is listed, and an error if it has members. A group that does not exist
// yet is the zero value. It may be given offsets, as in Kafka.
func idle(ctx context.Context, adm *kadm.Client, group string) (kadm.ListedGroup, error) {
	groups, incomplete := Groups(ctx, adm)
	switch g, ok := groups[group]; {
	case !ok && incomplete != nil:
		return g, incomplete
	case !ok || g.State == "" || g.State == "Empty" || g.State == "Dead":
		return g, nil
	default:
		return g, Failed("seek group "+group, kerr.NonEmptyGroup, "it is "+g.State, GroupHint(kerr.NonEmptyGroup, group))
	}
}

// aim sets the new offset of a partition. It is never outside of the records that are there.
func (s *Seek) aim(l Landmarks, goal SeekGoal) error {
	what := fmt.Sprintf("seek group %s in %s-%d", s.Group, s.Topic, s.Partition)
	var after int64
	for _, landmark := range []struct {
		offsets kadm.ListedOffsets
		into    *int64
	}{{l.Start, &s.Start}, {l.End, &s.End}, {l.After, &after}} {
		if landmark.offsets == nil {
			continue
		}
		o, ok := landmark.offsets.Lookup(s.Topic, s.Partition)
		if !ok {
			o.Err = kerr.UnknownTopicOrPartition
		}
		if o.Err != nil {
			return Failed(what, o.Err, "", quote.Command("ottla topic describe", "", s.Topic))
		}
		*landmark.into = o.Offset
	}
	rule := goal.Rule
	switch {
	case goal.From == SeekShift && s.Before < 0:
		return fmt.Errorf("%s: there is no committed offset to shift (use --to-earliest or --to-offset)", what)
	case goal.From == SeekShift: // kept within the partition, so that a huge number does not overflow
		rule.N = s.Before + min(max(rule.N, s.Start-s.Before), s.End-s.Before)
	case goal.From == SeekCurrent && s.Before < 0:
		rule = StartRule{Kind: "end"}
	case goal.From == SeekCurrent:
		rule = StartRule{"at", s.Before}
	case goal.From == SeekFile:
		o, _ := goal.File.Lookup(s.Topic, s.Partition)
		rule = StartRule{"at", o.At}
	}
	s.After = rule.From(s.Start, s.End, after)
	s.clamped = rule.Kind == "at" && s.After != rule.N || rule.Kind == "time" && s.After == s.End
	if planned, ok := goal.Offsets[s.Topic][s.Partition]; ok {
		s.After = min(max(planned, s.Start), s.End)
	}
	return nil
}

// CommittedOffsets returns all offsets that a group has committed, or the start offsets of a share
// group. It waits until the group has a coordinator, but not longer than patience: the first
// question about any group has the broker make one.
func CommittedOffsets(ctx context.Context, adm *kadm.Client, group string, share bool, patience time.Duration) (kadm.OffsetResponses, error) {
	deadline := time.Now().Add(patience)
	fetch := func() (kadm.OffsetResponses, error) { return adm.FetchOffsets(ctx, group) }
	if share {
		fetch = func() (kadm.OffsetResponses, error) { return startOffsets(ctx, adm, group) }
	}
	for {
		committed, err := fetch()
		if err == nil {
			err = committed.Error()
		}
		comes := errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.NotCoordinator)
		if !comes || time.Now().After(deadline) {
			return committed, Failed("offsets of group "+group, err, "", "")
		}
		if err := sleep.For(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// partitionName matches a partition as errors and logs write it: hello-0.
var partitionName = regexp.MustCompile(`^(.+)-(\d+)$`)

// WholeTopics adds all partitions of each topic in set that is there without partitions.
func WholeTopics(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet) error {
	for topic, partitions := range set {
		if len(partitions) > 0 {
			continue
		}
		details, err := adm.ListTopics(ctx, topic)
		if err == nil {
			err = details[topic].Err
		}
		if err != nil {
			hint := "see: ottla topic list"
			if m := partitionName.FindStringSubmatch(topic); m != nil {
				hint = "did you mean " + m[1] + ":" + m[2] + "?"
			}
			return Failed("topic "+topic, err, "", hint)
		}
		set.Add(topic, details[topic].Partitions.Numbers()...)
	}
	return nil
}
