package declare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
)

// Options say how files are applied. The zero value deletes nothing.
type Options struct {
	// Prune deletes what the files do not declare, of the kinds that they do declare.
	Prune bool
	// MaxDeletions is how many resources and settings Prune may delete. If it is 0, Prune may
	// delete half of each kind, and lose data in [maxLossyDeletions] steps.
	MaxDeletions int
	// ResetSecrets sets the secrets that cannot be compared with the cluster's.
	ResetSecrets bool
	// SecretsDir has passwords as SECRET/KEY, the way Kubernetes mounts them; may be empty.
	SecretsDir string
	// Env has the variables for ${env:NAME}, as os.Environ returns them.
	Env []string
	// User is the caller's SASL user, if known. Prune leaves that user and its ACLs.
	User string
	// Reassign says how replicas move when a replication factor changes. NoWait must be false.
	Reassign admin.ReassignOptions

	adder *Adder // for which the plan is; nil if it may change what exists
}

// A Step is one change of a resource.
type Step struct {
	Action   string   `json:"action" doc:"create, update or delete"`
	Resource string   `json:"resource" doc:"such as topic orders"`
	Details  []string `json:"details,omitempty" doc:"the differences, one each"`
	Losses   []string `json:"data_loss,omitempty" doc:"how the step loses data, or may; absent if it does not"`
	Warnings []string `json:"warnings,omitempty" doc:"other consequences"`
	Done     bool     `json:"done" doc:"the step was carried out"`

	scope     scope                                        // of the settings that it changes
	deletions int                                          // resources or settings that it prunes
	run       func(ctx context.Context, dryRun bool) error // with dryRun the cluster only validates

	// plan completes a step whose change package admin plans; see [planned]. It is called in the
	// order in which the steps run.
	plan func(ctx context.Context, s *Step)

	extends       bool   // an update that only adds values or versions, and replaces none
	relaxesPolicy bool   // it may allow later steps that a topic policy refuses now
	endangers     bool   // its settings make data less safe, whether or not there are records yet
	asks          bool   // it needs a confirmation
	digest        string // of its plan, if it has one
}

// A scope says who inherits a setting. The narrowest overrides the others.
type scope int

const (
	resourceScope scope = iota // nobody
	brokerScope                // the partitions on one broker
	clusterScope               // all brokers
)

func scopeOf(r admin.Resource) scope {
	switch {
	case r == wholeCluster:
		return clusterScope
	case r.Kind == wholeCluster.Kind:
		return brokerScope
	}
	return resourceScope
}

// phase orders steps by the harm that they can do. A lower default retention, for example, must
// not apply before the topics that are to keep more have a setting of their own, even if that is
// lower than the old default too.
func (s *Step) phase() int {
	switch {
	case s.relaxesPolicy:
		return -1
	case s.deletions > 0:
		return 2 + int(clusterScope)
	case s.endangers, len(s.Losses) > 0:
		return 1 + int(s.scope)
	}
	return 0
}

// The values of [Step.Action].
const (
	Create = "create"
	Update = "update"
	Delete = "delete"
)

// A Plan is the difference between files and a cluster.
type Plan struct {
	Steps      []Step   // in the order in which they run; none if the cluster is as declared
	Undeclared int      // resources and settings that only [Options.Prune] would delete
	Notes      []string // sentences without a full stop
	// Basis has only the state that the steps rest on.
	Basis admin.Preview
}

// NeedsConfirmation reports whether a step loses something.
func (p *Plan) NeedsConfirmation() bool {
	return slices.ContainsFunc(p.Steps, func(s Step) bool { return s.asks })
}

// A planner collects the steps of the sections.
type planner struct {
	Plan
	*Cluster
	opts    Options
	files   *Files
	changes *admin.Planner

	mass       string // how the pruning of one kind exceeds half of it; "" if none does
	uncompared int    // secrets that are declared and exist, and may differ
}

// NewPlan compares files with a cluster, and has the cluster validate the steps. It changes
// nothing. With opts.Prune it fails if the files look empty, truncated, or meant for another
// cluster.
func NewPlan(ctx context.Context, c *Cluster, files *Files, opts Options) (*Plan, error) {
	if err := c.begin(ctx); err != nil {
		return nil, err
	}
	p := &planner{Cluster: c, opts: opts, files: files, changes: c.admin.Planner(ctx)}
	p.changes.NewUsers = files.userNames()
	if err := p.checkFiles(ctx); err != nil {
		return nil, err
	}
	var errs []error
	for _, k := range kinds {
		if s := files.sections[k.key]; s != nil {
			errs = append(errs, s.plan(ctx, p))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if err := p.checkDeletions(); err != nil {
		return nil, err
	}
	p.Notes = append(p.Notes, p.topicNotes.Lines()...)
	if p.uncompared > 0 {
		p.notef("secrets that cannot be compared with the cluster's stay as they are: %d (--reset-secrets sets them)", p.uncompared)
	}
	slices.SortStableFunc(p.Steps, func(a, b Step) int { return a.phase() - b.phase() })
	if err := p.validate(ctx); err != nil {
		return nil, err
	}
	if err := p.checkDeletions(); err != nil { // again, since only now the losses are known
		return nil, err
	}
	return &p.Plan, nil
}

// validate has the cluster check each step, so that one bad value does not leave the files half
// applied. A caller that may only describe the cluster still gets its plan.
func (p *planner) validate(ctx context.Context) error {
	var errs []error
	for i := range p.Steps {
		s := &p.Steps[i]
		if s.asks = len(s.Losses)+len(s.Warnings)+s.deletions > 0; s.plan != nil {
			s.plan(ctx, s)
		}
		p.Basis.RestOn("the cluster has changed", s.Action, s.Resource, s.Details, s.digest, s.asks)
		err := s.run(ctx, true)
		if p.onlyAdds() && MayPass(err) { // it holds up no other step
			continue
		}
		if errors.Is(err, kerr.PolicyViolation) && p.Steps[0].relaxesPolicy {
			p.notef("not validated, since the files relax a policy first: %s", err)
			continue
		}
		if errors.Is(err, kerr.InvalidConfig) && strings.Contains(err.Error(), deadLetterPrefixKey) && slices.ContainsFunc(p.Steps, changesDeadLetterPrefix) {
			p.notef("not validated, since the files change the prefix first: %s", err)
			continue
		}
		if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) {
			p.notef("not validated: %s", err)
			continue
		}
		if errs = append(errs, err); ctx.Err() != nil || admin.IsUnavailable(err) {
			break
		}
	}
	return errors.Join(errs...)
}

// deadLetterPrefixKey is the cluster's setting by which a group's dead-letter topic is validated.
const deadLetterPrefixKey = "errors.deadletterqueue.topic.name.prefix"

func changesDeadLetterPrefix(s Step) bool {
	return s.scope == clusterScope && slices.ContainsFunc(s.Details, func(change string) bool { return strings.Contains(change, deadLetterPrefixKey) })
}

// add appends a step. A step that prunes is only counted unless that is wanted.
func (p *planner) add(s Step) {
	if s.deletions > 0 && !p.opts.Prune {
		p.Undeclared += s.deletions
		return
	}
	if p.onlyAdds() && !p.admits(s) {
		return
	}
	p.Steps = append(p.Steps, s)
}

func (p *planner) notef(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// planned returns the plan function of a step, which then displays and applies an [admin.Plan].
func planned[R any](makePlan func(ctx context.Context) (*admin.Plan[R], error)) func(context.Context, *Step) {
	return func(ctx context.Context, s *Step) {
		plan, refusal := makePlan(ctx)
		if errors.As(refusal, new(*admin.InputError)) { // of a file, and not of the command line
			refusal = errors.New(s.Resource + ": " + refusal.Error())
		}
		if s.asks = s.asks || plan == nil || plan.NeedsConfirmation(); plan != nil {
			s.Losses, s.Warnings, s.digest = plan.Losses, slices.Concat(plan.Warnings, plan.Notes), plan.Digest()
			refusal = cmp.Or(refusal, plan.Refusal)
			for i, detail := range s.Details {
				key, _, _ := strings.Cut(detail, ": ")
				if values, ok := plan.InEffect[key]; ok && strings.Contains(detail, notSet) {
					s.Details[i] += ", " + changed("in effect", values[0], values[1])
				}
			}
		}
		s.run = func(ctx context.Context, dryRun bool) (err error) {
			if dryRun {
				return refusal
			}
			if plan == nil || plan.Refusal != nil { // an earlier step may have removed the cause
				if plan, err = makePlan(ctx); err != nil {
					return err
				}
			}
			_, err = plan.Apply(ctx)
			return err
		}
	}
}

// unvalidated returns the run function of a step whose request has no dry run.
func unvalidated(run func(ctx context.Context) error) func(context.Context, bool) error {
	return func(ctx context.Context, dryRun bool) error {
		if dryRun {
			return nil
		}
		return run(ctx)
	}
}

// Apply runs the steps in order, and marks each as done. It stops at the first that fails. A new
// plan then has the remaining ones.
func (p *Plan) Apply(ctx context.Context) error {
	for i := range p.Steps {
		if err := p.Steps[i].run(ctx, false); err != nil {
			return err
		}
		p.Steps[i].Done = true
	}
	return nil
}

// changed describes a difference in [Step.Details].
func changed(what string, from, to any) string { return fmt.Sprintf("%s: %v → %v", what, from, to) }

// notSet stands for a missing value in [Step.Details].
const notSet = "(not set)"
