package cli

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
)

// A planned change is what a command has to say about an [admin.Plan].
type planned[R any] struct {
	plan   func(*admin.Planner, *kgo.Client) (*admin.Plan[R], error) // is called again after a question
	show   func(R) error                                             // prints the result, or that of a dry run
	detail func(R)                                                   // adds to the question; may be nil
}

// run makes the plan, shows it, asks if something is lost, and applies it.
func (c planned[R]) run(ctx context.Context, a *app) error {
	return a.untilCurrent(ctx, func(client *kgo.Client) error {
		plan, err := c.plan(a.ask(client).Planner(ctx), client)
		if err != nil {
			return err
		}
		if a.showPreview(&plan.Preview); a.dryRun {
			a.note("dry run: nothing changed")
			return errors.Join(plan.Refusal, c.show(plan.Result))
		}
		if plan.NeedsConfirmation() {
			if c.detail != nil && a.Terminal && !a.yes {
				c.detail(plan.Result)
			}
			agreed, err := a.confirmPlan(ctx, plan.Action, &plan.Preview, func(client *kgo.Client) (string, error) {
				again, err := c.plan(a.ask(client).Planner(ctx), client)
				if err != nil {
					return "", err
				}
				return again.Digest(), nil
			})
			if err != nil || !agreed {
				return err
			}
		}
		result, err := plan.Apply(ctx)
		if errors.Is(err, admin.ErrStale) || err != nil && reflect.ValueOf(result).IsZero() {
			return err
		}
		return errors.Join(err, c.show(result))
	})
}

// untilCurrent calls try again as long as its plan is out of date. Each call has a new client,
// since a client keeps metadata for some seconds.
func (a *app) untilCurrent(ctx context.Context, try func(*kgo.Client) error) error {
	for {
		err := a.withClient(func(_ context.Context, client *kgo.Client, _ []string) error { return try(client) })(ctx, nil)
		if !errors.Is(err, admin.ErrStale) {
			return err
		}
		a.note("%s", err)
	}
}

// confirmPlan is [app.confirm] for a plan. A question takes time, so it then has digest plan again,
// and returns an [admin.ErrStale] if that is no longer the same.
func (a *app) confirmPlan(ctx context.Context, question string, shown *admin.Preview, digest func(*kgo.Client) (string, error)) (bool, error) {
	if agreed, err := a.confirm(question); err != nil || !agreed || a.yes {
		return agreed, err
	}
	client, err := a.dial(ctx)
	if err != nil {
		return false, err
	}
	defer client.Close()
	now, err := digest(client)
	if err == nil && now != shown.Digest() {
		err = shown.Stale()
	}
	return err == nil, err
}

// showPreview prints a plan. The effects of one that is applied at once are left to its result.
func (a *app) showPreview(p *admin.Preview) {
	say := a.note
	if p.NeedsConfirmation() && !a.yes { // also with --quiet, since the question is about them
		say = func(format string, args ...any) { fmt.Fprintf(quote.Lines(a.err), format+"\n", args...) }
	}
	if a.dryRun || p.NeedsConfirmation() {
		for _, effect := range p.Effects {
			say("%s", effect)
		}
	}
	for _, loss := range p.Losses {
		say("DATA LOSS: %s", loss)
	}
	for _, warning := range p.Warnings {
		say("warning: %s", warning)
	}
	for _, note := range p.Notes {
		a.note("%s", note)
	}
}

// tense returns the words for what was done, or in a dry run for what would be.
func (a *app) tense(did, would string) string {
	if a.dryRun {
		return would
	}
	return did
}
