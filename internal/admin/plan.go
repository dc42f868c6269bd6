package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/humanize"
)

// A Plan is a change that has been checked, and not made yet. The command line, the console and
// `ottla apply` only display it. R is what the command prints with -o json.
type Plan[R any] struct {
	Preview
	Result R // of a dry run
	// Apply makes the change. Its error includes the Refusal. The result is valid beside an error,
	// and zero if the change has failed as a whole.
	Apply func(context.Context) (R, error)
}

// A Preview is what a plan tells people. Each text is a clause that begins with an ordinary word,
// never with a name, so that a page can make a sentence of it.
type Preview struct {
	Action   string   // for the question: "delete 2 topics"
	Effects  []string // "sets retention.ms of topic orders to 1 hour; it is 7 days"
	Done     string   // "set retention.ms of topic orders to 1 hour"
	Losses   []string // how data is lost, or may be
	Warnings []string // what else is lost: access, replicas, a group's position
	Notes    []string // other consequences, and what has no effect
	Refusal  error    // of parts that the plan leaves out
	Command  string   // that does the same in a terminal

	// InEffect has the values of settings before and after, in words, where both are known.
	InEffect map[string][2]string
	// Offsets are those at which the plan ends in logs that may grow meanwhile. They are not part
	// of the digest. A caller that cannot keep the plan passes them to the one that it applies.
	Offsets PlannedOffsets

	state   []byte
	changed string // what it means if the state is another
}

// PlannedOffsets are by topic and partition.
type PlannedOffsets map[string]map[int32]int64

// Add sets the offset of a partition.
func (o *PlannedOffsets) Add(topic string, partition int32, offset int64) {
	if *o == nil {
		*o = PlannedOffsets{}
	}
	if (*o)[topic] == nil {
		(*o)[topic] = map[int32]int64{}
	}
	(*o)[topic][partition] = offset
}

// NeedsConfirmation reports whether something is lost.
func (p *Preview) NeedsConfirmation() bool { return len(p.Losses)+len(p.Warnings) > 0 }

// Notef adds a note, unless the plan has it.
func (p *Preview) Notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(p.Notes, note) {
		p.Notes = append(p.Notes, note)
	}
}

// EffectsOnPartitions adds an effect on each partition. Of many, it adds the first and a count.
func (p *Preview) EffectsOnPartitions(effects []string) {
	const shown = 20
	if p.Effects = append(p.Effects, effects[:min(len(effects), shown)]...); len(effects) > shown {
		p.Effects = append(p.Effects, "the plan has "+humanize.Plural(len(effects)-shown, "more partition"))
	}
}

// RestOn adds to the state that the plan rests on. changed is a clause for [Preview.Stale]. Counts
// that traffic changes do not belong to the state, or a busy topic's plan could never be confirmed.
func (p *Preview) RestOn(changed string, facts ...any) {
	state, err := json.Marshal(facts)
	if err != nil {
		panic(fmt.Sprintf("the state of a plan is not JSON: %v", err))
	}
	p.state, p.changed = append(p.state, state...), changed
}

// Digest is equal for two plans if a confirmation of one holds for the other.
func (p *Preview) Digest() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %d %s", p.Command, len(p.Losses), len(p.Warnings), p.state))
	return hex.EncodeToString(sum[:16])
}

// ErrStale says that a plan was not applied, and has to be made again.
var ErrStale = errors.New("nothing was changed, because the plan is out of date")

// Stale returns an [ErrStale] that says what may have changed.
func (p *Preview) Stale() error {
	if p.changed == "" {
		return ErrStale
	}
	return fmt.Errorf("%w: %s", ErrStale, p.changed)
}

// An InputError says that a change was not asked for as it should be.
type InputError struct{ Message string }

func (e *InputError) Error() string { return e.Message }

func invalid(format string, args ...any) error { return &InputError{fmt.Sprintf(format, args...)} }

// A Planner makes plans, and changes nothing. It asks for each fact once, so planning again takes a
// new one. It assumes that its plans are applied in the order in which they were made.
//
// If the cluster would refuse a change, a method returns the error. It may return the plan too, for
// a caller whose earlier changes will remove the cause.
type Planner struct {
	// Force allows deleting what the cluster itself depends on: see [Own].
	Force bool
	// NewUsers are those that the caller is about to create, or to name in ACLs.
	NewUsers []string
	// SeesTopic says which other topics a plan may name. It is for a caller whose client has more
	// rights than its user.
	SeesTopic func(name string) bool

	c       *Cluster
	topics  func() (kadm.TopicDetails, error)
	users   func() ([]User, error)
	acls    func() ([]ACL, error)
	quotas  func() ([]Quota, error)
	own     func() (*Own, error)
	brokers func() map[string]Entries // the settings of those that tell them, by id

	described map[Resource]Entries
	planned   map[Resource]map[string]*string // by earlier plans; nil is a dropped key
}

// Planner returns a planner that asks for the cluster's facts within ctx.
func (c *Cluster) Planner(ctx context.Context) *Planner {
	return &Planner{
		SeesTopic: func(string) bool { return true },
		c:         c,
		topics: sync.OnceValues(func() (kadm.TopicDetails, error) {
			topics, err := c.admin.ListTopicsWithInternal(ctx)
			return topics, Failed("list topics", err, "", "")
		}),
		users:     sync.OnceValues(func() ([]User, error) { return c.Users(ctx) }),
		acls:      sync.OnceValues(func() ([]ACL, error) { return c.ACLs(ctx, ACLFilter{}) }),
		quotas:    sync.OnceValues(func() ([]Quota, error) { return c.Quotas(ctx) }),
		own:       sync.OnceValues(func() (*Own, error) { return c.Own(ctx) }),
		brokers:   sync.OnceValue(func() map[string]Entries { return c.describeBrokers(ctx) }),
		described: map[Resource]Entries{},
		planned:   map[Resource]map[string]*string{},
	}
}

// refuseOwn is the error for deleting what the cluster depends on.
func refuseOwn(what, why string) error {
	return invalid("nothing was deleted: %s is the cluster's own, and %s; the command deletes it anyway with --force", what, why)
}

// isSuperUser reports whether a user is known to be one.
func (p *Planner) isSuperUser(name string) bool {
	own, err := p.own()
	return err == nil && own.superUsers[name]
}

// deletion returns the plan of deleting topics, groups or users. remove returns an error for each
// name that is still there.
func deletion(what string, names []string, remove func(context.Context) (map[string]error, error)) *Plan[[]Deleted] {
	plan := &Plan[[]Deleted]{Preview: Preview{Action: "delete " + humanize.Plural(len(names), what), Done: "deleted " + what + " " + humanize.Few(names, namesShown)}}
	for _, name := range names {
		plan.Result = append(plan.Result, Deleted{Name: name, DryRun: true})
	}
	plan.Apply = func(ctx context.Context) (deleted []Deleted, err error) {
		if len(names) == 0 {
			return nil, plan.Refusal
		}
		failures, err := remove(ctx)
		if err != nil {
			return nil, err
		}
		errs := []error{plan.Refusal}
		for _, name := range names {
			if errs = append(errs, failures[name]); failures[name] == nil {
				deleted = append(deleted, Deleted{Name: name})
			}
		}
		return deleted, errors.Join(errs...)
	}
	return plan
}

// namesShown is how many names a clause has, unless people must check them all.
const namesShown = 3
