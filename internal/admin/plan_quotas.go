package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/auth/acl"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/config"
)

// Whose says whom the quota limits: "user alice, client id etl".
func (q Quota) Whose() string {
	var words []string
	for _, part := range [][2]string{{"user", q.User}, {"client id", q.ClientID}, {"address", q.Address}} {
		if part[1] != "" {
			words = append(words, part[0]+" "+part[1])
		}
	}
	return strings.Join(words, ", ")
}

// rank orders the quotas that apply to one client. The lowest counts. Source: Kafka's
// ClientQuotaManager.
func (q Quota) rank() int {
	of := func(name string) int { return map[string]int{acl.Any: 1, "": 2}[name] }
	return 9*of(q.Address) + 3*of(q.User) + of(q.ClientID)
}

// covers reports whether q applies to all clients that r applies to.
func (q Quota) covers(r Quota) bool {
	covers := func(a, b string) bool { return a == b || a == "" || a == acl.Any }
	return q.Key == r.Key && covers(q.User, r.User) && covers(q.ClientID, r.ClientID) && covers(q.Address, r.Address)
}

// limitOf returns the limit in effect for the clients of q, in words.
func limitOf(q Quota, quotas []Quota) string {
	quotas = slices.DeleteFunc(slices.Clone(quotas), func(r Quota) bool { return !r.covers(q) })
	if len(quotas) == 0 {
		return "unlimited"
	}
	best := slices.MinFunc(quotas, func(a, b Quota) int { return a.rank() - b.rank() })
	if best.rank() == q.rank() {
		return best.Limit()
	}
	return best.Limit() + ", by the quota of " + best.Whose()
}

// QuotaUser returns the user whom a name means. Unlike ACLs, quotas name users without a type.
func (p *Planner) QuotaUser(name string) string {
	quotas, _ := p.quotas() // one that was stored with the type can still be removed
	if slices.ContainsFunc(quotas, func(q Quota) bool { return q.User == name }) {
		return name
	}
	return cmp.Or(strings.TrimPrefix(name, userPrefix), name)
}

// Quotas plans to set and remove limits of the entity that whose names. The cluster validates that.
func (p *Planner) Quotas(ctx context.Context, whose Quota, ops []kadm.AlterClientQuotaOp) (*Plan[[]Quota], error) {
	plan := &Plan[[]Quota]{}
	if user := p.QuotaUser(whose.User); user != whose.User {
		plan.Notef("quotas name users without %s, so this is for user %s", userPrefix, user)
		whose.User = user
	}
	sets := slices.ContainsFunc(ops, func(op kadm.AlterClientQuotaOp) bool { return !op.Remove })
	if sets && strings.HasPrefix(whose.User, groupPrefix) {
		return nil, invalid("a quota cannot limit %s, because groups have none; set one for each user, or the default for the user *", whose.User)
	}
	var flags []string
	for _, part := range [][2]string{{"--user", whose.User}, {"--client-id", whose.ClientID}, {"--ip", whose.Address}} {
		if part[1] != "" {
			flags = append(flags, part[:]...)
		}
	}
	quotas, err := p.quotas()
	var commands, done []string
	for _, op := range ops {
		q := whose
		q.Key, q.Value = op.Key, op.Value
		others := slices.DeleteFunc(slices.Clone(quotas), func(r Quota) bool { r.Value = q.Value; return r == q })
		what, was := fmt.Sprintf("%s of %s", q.Key, q.Whose()), limitOf(q, quotas)
		if op.Remove {
			plan.Effects = append(plan.Effects, fmt.Sprintf("removes %s, which is %s; then it is %s", what, was, limitOf(q, others)))
			commands, done = append(commands, "ottla quota unset "+quote.Words(append(flags, q.Key)...)), append(done, "removed "+what)
		} else {
			plan.Effects = append(plan.Effects, fmt.Sprintf("sets %s to %s at each broker; it is %s", what, q.Limit(), was))
			commands = append(commands, "ottla quota set "+quote.Words(append(flags, q.Key+"="+strings.TrimSuffix(strings.ReplaceAll(q.Limit(), " ", ""), "/s"))...))
			done = append(done, fmt.Sprintf("set %s to %s", what, q.Limit()))
		}
		if plan.Result = append(plan.Result, q); op.Remove && err == nil && len(others) == len(quotas) {
			plan.Notef("there is no %s, so removing it has no effect", what)
		}
		var overrides []string
		for _, r := range others {
			if !op.Remove && q.covers(r) && r.rank() < q.rank() {
				overrides = append(overrides, r.Whose())
			}
		}
		if len(overrides) > 0 {
			plan.Notef("this %s has no effect on those with their own: %s", q.Key, humanize.Few(overrides, namesShown))
		}
	}
	if sets {
		p.noteUnknownUser(ctx, &plan.Preview, whose.User)
	}
	plan.Action, plan.Done, plan.Command = "alter the quota of "+whose.Whose(), strings.Join(done, ", and "), strings.Join(commands, " && ")
	plan.RestOn("the quota has changed", plan.Effects)
	plan.Apply = func(ctx context.Context) ([]Quota, error) {
		if err := p.c.AlterQuotas(ctx, whose, ops, false); err != nil {
			return nil, err
		}
		return plan.Result, nil
	}
	return plan, cmp.Or(p.c.AlterQuotas(ctx, whose, ops, true), err)
}

// noteUnknownUser notes a name that may be misspelt. The cluster does not know the users of
// certificates and tokens, so that is no reason to refuse it.
func (p *Planner) noteUnknownUser(ctx context.Context, plan *Preview, name string) {
	if name == "" || name == acl.Any || slices.Contains(p.NewUsers, name) || p.c.IsDeniedDescribe(ctx) {
		return
	}
	if _, exists, err := p.user(name); exists || err != nil || p.countACLs(name) > 0 || p.isSuperUser(name) {
		return
	}
	users, _ := p.users() // it has not failed
	var names []string
	for _, u := range users {
		names = append(names, u.Name)
	}
	hint := ""
	if near := config.Suggest(name, names); near != "" {
		hint = "; did you mean " + near + "?"
	}
	plan.Notef("no password or ACL is for user %s, so the quota may limit nobody%s", name, hint)
}
