package pages

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/quote"
	"ottla/internal/observe/health"
)

// A NewUser is a user to make. The page makes up the password, so that no answer has it.
type NewUser struct {
	Name     string `json:"name"`
	Password string `json:"password"`
}

// CreateUser makes a user who logs in with a password.
func (p *Pages) CreateUser(ctx context.Context, _ string, u NewUser, dryRun bool) (Change, error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	c := newChange(dryRun, quote.Command("ottla user create", "", u.Name))
	if u.Name == "" || u.Password == "" {
		return c, wrong("a user needs a name and a password")
	}
	known, err := p.ask().Users(ctx, u.Name)
	if err != nil {
		return c, err
	}
	if len(known) > 0 {
		return c, admin.Failed("create user "+u.Name, kerr.DuplicateResource, "", quote.Command("ottla user password", "", u.Name)+" gives the user a new password")
	}
	created := admin.User{Name: u.Name}
	if !dryRun {
		if created.Mechanisms, err = p.ask().SetPassword(ctx, u.Name, u.Password); err != nil {
			return c, err
		}
	}
	c.Result = []admin.User{created}
	c.say("", "Creates the user "+u.Name+" with a generated password.", "Created "+u.Name+".")
	c.note("The password is shown once. It cannot be retrieved later.")
	return c, nil
}

// DeleteUser takes the password of a user away.
func (p *Pages) DeleteUser(ctx context.Context, name string, typed Typed, dryRun bool) (Change, error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	c := newChange(dryRun, quote.Command("ottla user delete", "", name))
	known, err := p.ask().Users(ctx, name)
	if err != nil {
		return c, err
	}
	if len(known) == 0 {
		return c, &NotFoundError{"user", name}
	}
	if err := p.spareOwnUser(ctx, name); err != nil {
		return c, err
	}
	if err := typed.check(name, dryRun); err != nil {
		return c, err
	}
	acls, err := p.ask().ACLs(ctx, admin.ACLFilter{Principal: userType + name})
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return c, err
	}
	if !dryRun {
		if err := p.ask().DeleteUser(ctx, known[0]); err != nil {
			return c, err
		}
	}
	c.Result = []admin.Deleted{{Name: name}}
	c.say(health.Warning, fmt.Sprintf("Deletes the password of %s, who can then no longer authenticate.", name), fmt.Sprintf("Deleted %s.", name))
	c.note("This closes the user's connections, and deletes its delegation tokens.")
	if len(acls) > 0 {
		c.note("The ACLs of %s remain, and apply to the next user of that name.", name)
	}
	return c, nil
}

// ACLs are those to create or delete.
type ACLs struct {
	ACLs []admin.ACL `json:"acls"`
}

func (a ACLs) check() error {
	if len(a.ACLs) == 0 {
		return wrong("name an ACL")
	}
	for _, l := range a.ACLs {
		if err := l.Check(); err != nil {
			return wrong("%s", err)
		}
	}
	return nil
}

// CreateACLs allows or denies something.
func (p *Pages) CreateACLs(ctx context.Context, _ string, wanted ACLs, dryRun bool) (Change, error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	for i := range wanted.ACLs {
		wanted.ACLs[i].Principal = admin.Principal(wanted.ACLs[i].Principal)
	}
	if err := wanted.check(); err != nil {
		return Change{}, err
	}
	for _, l := range wanted.ACLs {
		if err := admin.CheckPrincipal(l.Principal); err != nil {
			return Change{}, wrong("%s", err)
		}
	}
	if !dryRun {
		if _, err := p.ask().CreateACLs(ctx, wanted.ACLs); err != nil {
			return Change{}, err
		}
	}
	c, says := aboutACLs(dryRun, wanted.ACLs, "create")
	c.say("", "From then on "+says+".", "Now "+says+".")
	for _, l := range wanted.ACLs {
		if l.Type == kmsg.ACLResourceTypeTopic.String() && l.Operation == "READ" && l.Permission == kmsg.ACLPermissionTypeAllow.String() {
			c.note("Consumers in a group also need Read on that group: allow that, too.")
		}
	}
	return c, nil
}

// DeleteACLs takes back what was allowed or denied.
func (p *Pages) DeleteACLs(ctx context.Context, _ string, wanted ACLs, dryRun bool) (Change, error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	if err := wanted.check(); err != nil {
		return Change{}, err
	}
	if err := p.spareOwnACLs(ctx, wanted.ACLs); err != nil {
		return Change{}, err
	}
	if !dryRun {
		if err := p.ask().DeleteACLs(ctx, wanted.ACLs); err != nil {
			return Change{}, err
		}
	}
	c, says := aboutACLs(dryRun, wanted.ACLs, "delete")
	c.say(health.Warning, "Deletes the ACLs by which "+says+".", "Deleted the ACLs by which "+says+".")
	c.note("This applies at once, also to open connections.")
	return c, nil
}

// aboutACLs returns a change of ACLs, and what they say.
func aboutACLs(dryRun bool, acls []admin.ACL, verb string) (c Change, says string) {
	var commands, all []string
	for _, r := range rulesOf(acls) {
		commands = append(commands, "ottla "+quote.Words(r.command(verb)...))
		all = append(all, strings.Replace(nameOf(r.ACLs[0].Principal)+" "+r.Text, "everybody may not ", "no user may ", 1))
	}
	c = newChange(dryRun, strings.Join(commands, " && "))
	c.Result = acls
	return c, series(all)
}

// resourceFlags are the flags of `ottla acl` that name resources.
var resourceFlags = map[string]string{
	"TOPIC": "--topic", "GROUP": "--group", "TRANSACTIONAL_ID": "--transactional-id", "DELEGATION_TOKEN": "--delegation-token", "USER": "--user-principal",
}

// command returns the words of the command that creates or deletes the ACLs of a rule.
func (r Rule) command(verb string) []string {
	l, ops := r.ACLs[0], []string{}
	for _, each := range r.ACLs {
		ops = append(ops, strings.ToLower(strings.ReplaceAll(each.Operation, "_", "-")))
	}
	who, host := "--"+strings.ToLower(l.Permission)+"-principal", "--"+strings.ToLower(l.Permission)+"-host"
	if verb == "delete" {
		who = "--principal"
	}
	words := []string{"acl", verb, who, strings.TrimPrefix(l.Principal, userType), "--operation", strings.Join(ops, ",")}
	if flag := resourceFlags[l.Type]; flag != "" {
		words = append(words, flag, l.Resource)
	} else {
		words = append(words, "--cluster")
	}
	if prefixed := l.Pattern == kmsg.ACLResourcePatternTypePrefixed.String(); prefixed || verb == "delete" {
		words = append(words, "--resource-pattern-type", strings.ToLower(l.Pattern))
	}
	if l.Host != "*" && verb == "create" {
		words = append(words, host, l.Host)
	}
	return words
}

// A NewLimit limits what a user may do. An empty value ends the limit.
type NewLimit struct {
	User  string `json:"user"` // * for all that have no limit of their own
	Key   string `json:"key"`
	Value string `json:"value"` // a number, or such as 10M
}

// limits say what a quota limits. A number stands in each.
var limits = map[string]string{
	"producer_byte_rate": "write at most %s bytes a second", "consumer_byte_rate": "read at most %s bytes a second",
	"request_percentage": "take at most %s %% of a thread's time", "controller_mutation_rate": "create and delete at most %s partitions a second",
}

// LimitUser sets or ends a quota of a user.
func (p *Pages) LimitUser(ctx context.Context, _ string, l NewLimit, dryRun bool) (Change, error) {
	if err := p.authorizeCluster(auth.AlterConfigs); err != nil {
		return Change{}, err
	}
	if l.User == "" || limits[l.Key] == "" {
		return Change{}, wrong("name a user, and a user quota, such as producer_byte_rate")
	}
	op := kadm.AlterClientQuotaOp{Key: l.Key, Remove: l.Value == ""}
	who := nameOf(userType + l.User)
	if l.User == "*" {
		who += " without a quota of their own"
	}
	c := newChange(dryRun, "ottla quota unset --user "+quote.Words(l.User, l.Key))
	c.say("", fmt.Sprintf("Removes the quota %s of %s.", l.Key, who), fmt.Sprintf("Removed the quota %s of %s.", l.Key, who))
	if !op.Remove {
		var err error
		if op.Value, err = admin.ParseLimit(l.Value); err != nil {
			return Change{}, wrong("%s is not a number, such as 10MiB", l.Value)
		}
		c = newChange(dryRun, "ottla quota set --user "+quote.Words(l.User, l.Key+"="+l.Value))
		says := fmt.Sprintf("%s may "+limits[l.Key]+" at each broker.", who, l.Value)
		c.say("", "From then on "+says, "Now "+says)
	}
	quota := admin.Quota{User: l.User, Key: l.Key, Value: op.Value}
	c.Result = []admin.Quota{quota}
	return c, p.ask().AlterQuotas(ctx, quota, []kadm.AlterClientQuotaOp{op}, dryRun)
}
