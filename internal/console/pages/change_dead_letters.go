package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/admin"
	"ottla/internal/admin/deadletters"
	"ottla/internal/auth"
	"ottla/internal/base/quote"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A replay has to end within its HTTP request. These bound its jobs and its time.
const (
	maxReplayJobs = 10_000
	replayTimeout = 20 * time.Second
)

// runningReplays is how many replays hold records at a time. The others wait their turn.
const runningReplays = 4

// ReplayDeadLetters gives a share group its failed jobs again.
func (p *Pages) ReplayDeadLetters(ctx context.Context, group string, previewed Previewed) (*admin.Plan[deadletters.Replay], error) {
	deadline, command := time.Now().Add(replayTimeout), quote.Command("ottla group replay", "", group)
	inTurn := func(ctx context.Context, do func(context.Context) error) error {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		select {
		case p.replayTurns <- struct{}{}:
			defer func() { <-p.replayTurns }()
		case <-ctx.Done():
			return fmt.Errorf("this node is busy with other replays; in a terminal, run: %s", command)
		}
		switch err := do(ctx); {
		case errors.As(err, new(*deadletters.RefusedError)):
			return wrong("%s", err)
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("%w; a replay may take %v here, so in a terminal, run: %s", err, replayTimeout, command)
		default:
			return err
		}
	}
	var letters *deadletters.Plan
	if err := inTurn(ctx, func(ctx context.Context) (err error) {
		letters, err = p.planReplay(ctx, group, previewed.Offsets)
		return err
	}); err != nil {
		return nil, err
	}
	plan := letters.Change()
	plan.Apply = func(ctx context.Context) (done deadletters.Replay, err error) {
		err = inTurn(ctx, func(ctx context.Context) error {
			if done, err = letters.Run(ctx); err != nil && done.Jobs > 0 {
				return fmt.Errorf("replayed %s, and another replay continues there: %w", done, err)
			}
			return err
		})
		return done, err
	}
	return plan, nil
}

// planReplay returns a plan that has letters. It requires the rights that the command needs.
func (p *Pages) planReplay(ctx context.Context, group string, offsets admin.PlannedOffsets) (*deadletters.Plan, error) {
	if err := p.authorize(auth.Describe, auth.Group, group); err != nil {
		return nil, err
	}
	from, err := p.ask().DeadLetterTopics(ctx, group)
	if err != nil {
		return nil, err
	}
	from = slices.DeleteFunc(from, func(topic string) bool { // as a broker does for the command
		return !p.seesTopic(topic) && (records.IsDeadLetterTopic(topic) || !p.rights.May(auth.DescribeConfigs, auth.Group, group))
	})
	for _, topic := range from {
		if err := p.authorizeReplayFrom(group, topic); err != nil {
			return nil, err
		}
	}
	if len(from) == 0 {
		return nil, wrong("group %s has no dead letters", group)
	}
	plan, err := deadletters.NewPlan(ctx, deadletters.Options{
		Client: p.client, Timeout: patience, Group: group, From: from, Limit: maxReplayJobs, Offsets: offsets,
		MaxLetterBytes: maxRecordBytes(), AuthorizeWrite: p.authorizeWrite,
	})
	switch {
	case err != nil || plan.Preview.Jobs+plan.Preview.Empty > 0:
		return plan, err
	case plan.Refusal != nil:
		return nil, plan.Refusal
	}
	return nil, wrong("%s has no dead letters of group %s that are not replayed yet", plan.Preview.From, group)
}

// authorizeReplayFrom requires the permissions to read a dead-letter topic, and to store how far.
func (p *Pages) authorizeReplayFrom(group, topic string) error {
	if err := p.authorizeRecords(auth.Read, topic); err != nil {
		return err
	}
	if records.IsDeadLetterTopic(topic) {
		return p.authorize(auth.Delete, auth.Topic, topic)
	}
	progress := protocol.ReplayGroup(group)
	return cmp.Or(p.authorize(auth.Read, auth.Group, progress), p.authorize(auth.Describe, auth.Group, progress))
}
