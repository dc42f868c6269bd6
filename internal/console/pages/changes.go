package pages

import (
	"context"
	"fmt"
	"strings"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/lists"
	"ottla/internal/observe/health"
)

// A Change is a plan as a page shows it, before or after it is applied. Each method that returns a
// plan takes the name of what it changes and what is wanted, and checks the visitor's rights.
type Change struct {
	Answer  Answer               `json:"answer" doc:"what changes; a warning if something is lost"`
	Losses  []string             `json:"losses" doc:"what is lost, and what is refused"`
	Notes   []string             `json:"notes" doc:"what else follows from it"`
	Command string               `json:"command" doc:"that does the same in a terminal"`
	Result  any                  `json:"result" doc:"what that command prints with -o json; the record if one was written"`
	DryRun  bool                 `json:"dry_run"`
	Plan    string               `json:"plan" doc:"the digest that confirms it, as the parameter plan"`
	Offsets admin.PlannedOffsets `json:"offsets,omitempty" doc:"to be added to the body of the confirmation"`
}

// An InputError says that a page was not asked for as it should be.
type InputError = admin.InputError

func wrong(format string, args ...any) error {
	return &InputError{Message: fmt.Sprintf(format, args...)}
}

// Preview returns what a plan would do.
func Preview[R any](plan *admin.Plan[R]) Change {
	c := Change{
		Answer: Answer{Text: strings.Join(sentences(plan.Effects...), " ")}, Losses: append(sentences(plan.Losses...), sentences(plan.Warnings...)...),
		Notes: sentences(plan.Notes...), Command: plan.Command, Result: plan.Result, DryRun: true, Plan: plan.Digest(), Offsets: plan.Offsets,
	}
	if plan.Refusal != nil {
		c.Losses = append(c.Losses, sentences(strings.Split(plan.Refusal.Error(), "\n")...)...)
	}
	if len(c.Losses) > 0 {
		c.Answer.Severity = health.Warning
	}
	return c
}

// Apply applies a plan, unless it is not the one whose digest was confirmed. Without a digest it
// applies one that loses nothing, or for which wanted has the right [Typed] name.
func Apply[R any](ctx context.Context, plan *admin.Plan[R], digest, name string, wanted any) (Change, error) {
	switch typed, isTyped := wanted.(Typed); {
	case digest != "" && digest != plan.Digest():
		return Change{}, plan.Stale()
	case isTyped && typed.Name != name:
		return Change{}, wrong("nothing was changed: the name that was typed is %q, not %s", typed.Name, name)
	case digest == "" && !isTyped && plan.NeedsConfirmation():
		return Change{}, wrong("nothing was changed: this needs a confirmation; ask with the parameter dry_run, and pass the plan of the response as the parameter plan")
	}
	result, err := plan.Apply(ctx)
	if err != nil {
		return Change{}, err
	}
	c := Preview(plan)
	c.Answer, c.Result, c.DryRun = Answer{Text: sentences(plan.Done)[0]}, result, false
	return c, nil
}

// sentences returns the clauses of a plan as sentences.
func sentences(clauses ...string) (all []string) {
	for _, clause := range clauses {
		if !strings.HasSuffix(clause, "?") {
			clause += "."
		}
		all = append(all, strings.ToUpper(clause[:1])+clause[1:])
	}
	return lists.NonNil(all)
}

func (p *Pages) planner(ctx context.Context) *admin.Planner {
	planner := p.ask().Planner(ctx)
	planner.SeesTopic = p.seesTopic
	return planner
}

// harmless returns the plan of a change that loses nothing, and has no result.
func harmless(preview admin.Preview, apply func(context.Context) error) *admin.Plan[any] {
	return &admin.Plan[any]{Preview: preview, Apply: func(ctx context.Context) (any, error) { return nil, apply(ctx) }}
}

// A Typed name has to be the name of what is deleted, so that nobody deletes something else.
type Typed struct {
	Name string `json:"name"`
}

// Pausing says whether the balancer, or a mirror, is to pause.
type Pausing struct {
	Paused bool `json:"paused"`
}

// PauseBalance has the cluster leave partitions where they are, or even out the load again.
func (p *Pages) PauseBalance(ctx context.Context, _ string, wanted Pausing) (*admin.Plan[any], error) {
	if err := p.authorizeCluster(auth.AlterConfigs); err != nil {
		return nil, err
	}
	preview := admin.Preview{Command: "ottla balance pause --undo", Effects: []string{"resumes automatic balancing"}, Done: "automatic balancing is resumed"}
	if wanted.Paused {
		preview = admin.Preview{Command: "ottla balance pause", Effects: []string{"pauses automatic balancing until it is resumed"}, Done: "automatic balancing is paused",
			Notes: []string{"moves in progress complete", "if a broker stays down, its replicas are not recreated meanwhile"}}
	}
	return harmless(preview, func(ctx context.Context) error { return p.ask().PauseBalance(ctx, wanted.Paused, false) }), p.ask().PauseBalance(ctx, wanted.Paused, true)
}
