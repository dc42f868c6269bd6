package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/admin/deadletters"
	"ottla/internal/auth"
	"ottla/internal/base/quote"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A replay has to end within its HTTP request. These bound its jobs and its time.
const (
	maxReplayJobs = 10_000
	replayTimeout = 15 * time.Second
)

// runningReplays is how many replays hold records at a time. The others wait their turn.
const runningReplays = 4

// ReplayDeadLetters gives a share group its failed jobs again.
func (p *Pages) ReplayDeadLetters(ctx context.Context, group string, _ struct{}, dryRun bool) (Change, error) {
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	c := newChange(dryRun, quote.Command("ottla group replay", "", group))
	select {
	case p.replayTurns <- struct{}{}:
		defer func() { <-p.replayTurns }()
	case <-ctx.Done():
		return c, fmt.Errorf("this node is busy with other replays; in a terminal, run: %s", c.Command)
	}
	plan, err := p.planReplay(ctx, group)
	switch {
	case errors.As(err, new(*deadletters.RefusedError)):
		return c, wrong("%s", err)
	case err != nil && ctx.Err() != nil:
		return c, fmt.Errorf("the dead letters were not read within %v; in a terminal, run: %s", replayTimeout, c.Command)
	case err != nil:
		return c, err
	}
	c.Notes = append(c.Notes, plan.Notes()...)
	result := plan.Preview
	if !dryRun {
		if result, err = plan.Run(ctx); err != nil {
			return c, fmt.Errorf("replayed %s, and another replay continues there: %w", result, err)
		}
	}
	c.Result = result
	c.say("", fmt.Sprintf("Replays %s.", result), fmt.Sprintf("Replayed %s.", result))
	return c, nil
}

// planReplay returns a plan that has letters. It requires the rights that the command needs.
func (p *Pages) planReplay(ctx context.Context, group string) (*deadletters.Plan, error) {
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
		Client: p.client, Timeout: patience, Group: group, From: from, Limit: maxReplayJobs,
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
