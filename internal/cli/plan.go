package cli

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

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

// run carries out the change. Each plan has a new client, since a client keeps metadata for some
// seconds.
func (c planned[R]) run(ctx context.Context, a *app) error {
	var clients []*kgo.Client
	defer func() {
		for _, client := range clients {
			client.Close()
		}
	}()
	return carryOut(ctx, a, func() (*admin.Plan[R], error) {
		client, err := a.dial(ctx)
		if err != nil {
			return nil, err
		}
		clients = append(clients, client)
		return c.plan(a.ask(client).Planner(ctx), client)
	}, c.detail, func(_ *admin.Preview, result R) error { return c.show(result) })
}

// carryOut makes a plan, shows it, asks if something is lost, and applies it. The functions are as
// those of [planned]. makePlan must not use facts that an earlier call has fetched.
func carryOut[R any](ctx context.Context, a *app, makePlan func() (*admin.Plan[R], error), detail func(R), show func(*admin.Preview, R) error) error {
	digest := func() (string, error) {
		again, err := makePlan()
		if err != nil {
			return "", err
		}
		return again.Digest(), nil
	}
	return a.untilCurrent(func() error {
		plan, err := makePlan()
		if err != nil {
			return err
		}
		if a.showPreview(&plan.Preview); a.dryRun {
			a.note("dry run: nothing changed")
			return errors.Join(plan.Refusal, show(&plan.Preview, plan.Result))
		}
		if plan.NeedsConfirmation() {
			if detail != nil && a.Terminal && !a.yes {
				detail(plan.Result)
			}
			if agreed, err := a.confirmPlan(plan.Action, &plan.Preview, digest); err != nil || !agreed {
				return err
			}
		}
		result, err := plan.Apply(ctx)
		if errors.Is(err, admin.ErrStale) || err != nil && reflect.ValueOf(result).IsZero() {
			return err
		}
		return errors.Join(err, show(&plan.Preview, result))
	})
}

// untilCurrent calls try again as long as its plan is out of date.
func (a *app) untilCurrent(try func() error) error {
	for {
		err := try()
		if !errors.Is(err, admin.ErrStale) {
			return err
		}
		a.note("%s", err)
	}
}

// confirmPlan is [app.confirm] for a plan. A question takes time, so it then has digest plan again,
// and returns an [admin.ErrStale] if that is no longer the same.
func (a *app) confirmPlan(question string, shown *admin.Preview, digest func() (string, error)) (bool, error) {
	if agreed, err := a.confirm(question); err != nil || !agreed || a.yes {
		return agreed, err
	}
	now, err := digest()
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
	if p.Refusal != nil && p.NeedsConfirmation() && !a.yes && !a.dryRun { // otherwise the error follows at once
		for refusal := range strings.SplitSeq(p.Refusal.Error(), "\n") {
			say("refused: %s", refusal)
		}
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

// summary says in one line what a plan has done, or in a dry run what it would do.
func (a *app) summary(p *admin.Preview) string { return a.tense(p.Done, "would "+p.Action) }
