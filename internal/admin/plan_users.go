package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

const groupPrefix = auth.GroupType + ":"

// user returns a user that exists.
func (p *Planner) user(name string) (u User, exists bool, err error) {
	users, err := p.users()
	if i, ok := slices.BinarySearchFunc(users, name, func(u User, name string) int { return strings.Compare(u.Name, name) }); ok {
		return users[i], true, nil
	}
	return u, false, err
}

func (p *Planner) existingUser(name string) (User, error) {
	u, exists, err := p.user(name)
	if err == nil && !exists {
		err = Failed("look up user "+name, kerr.ResourceNotFound, "", "see: ottla user list")
	}
	return u, err
}

// countACLs returns how many ACLs are known to name a user.
func (p *Planner) countACLs(name string) (n int) {
	acls, _ := p.acls() // a cluster without an authorizer has none
	for _, l := range acls {
		if l.Principal == userPrefix+name {
			n++
		}
	}
	return n
}

func (p *Planner) setPassword(name, password string, isNew bool) *Plan[[]User] {
	return &Plan[[]User]{Result: []User{{Name: name, Mechanisms: []string{}}}, Apply: func(ctx context.Context) ([]User, error) {
		mechanisms, err := p.c.setPassword(ctx, name, password, isNew)
		if err != nil {
			return nil, err
		}
		return []User{{Name: name, Mechanisms: mechanisms}}, nil
	}}
}

// CreateUser plans to create a user who authenticates with a password.
func (p *Planner) CreateUser(name, password string) (*Plan[[]User], error) {
	switch _, exists, err := p.user(name); {
	case name == "" || password == "":
		return nil, invalid("a user needs a name and a password")
	case err != nil:
		return nil, err
	case exists:
		return nil, Failed("create user "+name, kerr.DuplicateResource, "", quote.Command("ottla user password", "", name)+" gives the user a new password")
	case name == acl.Any:
		return nil, invalid("a user cannot be named *, which stands for all users in ACLs and quotas")
	case strings.HasPrefix(name, userPrefix):
		return nil, invalid("a user's name has no %s, which only ACLs put before it; write %s", userPrefix, strings.TrimPrefix(name, userPrefix))
	case strings.HasPrefix(name, groupPrefix):
		return nil, invalid("a user cannot be named %s: groups come from the identity provider, and have no password", name)
	}
	plan := p.setPassword(name, password, true)
	plan.Action, plan.Effects, plan.Done = "create user "+name, []string{"creates the user " + name}, "created the user "+name
	plan.Command = quote.Command("ottla user create", "", name)
	if p.isSuperUser(name) {
		plan.Notef("user %s is in super.users, and so may do everything", name)
	} else if n := p.countACLs(name); n > 0 {
		plan.Notef("user %s inherits %s for that name; see: ottla acl list --principal %s", name, humanize.Plural(n, "ACL"), quote.Words(userPrefix+name))
	}
	if strings.Contains(name, ":") {
		plan.Notef("a name with a colon cannot be used in HTTP Basic authentication, as for the console and the schema registry")
	}
	plan.RestOn("what the user inherits has changed", plan.Notes)
	return plan, nil
}

// Password plans to give a user a new password. A generated one is refused for the nodes' user,
// since no node can have it. A given one may be the repair.
func (p *Planner) Password(name, password string, generated bool) (*Plan[[]User], error) {
	if password == "" {
		return nil, invalid("the password is empty")
	}
	if _, err := p.existingUser(name); err != nil {
		return nil, err
	}
	plan := p.setPassword(name, password, false)
	plan.Action, plan.Effects, plan.Done = "change the password of "+name, []string{"gives user " + name + " a new password"}, "changed the password of "+name
	plan.Notes, plan.Command = []string{"clients with the old password cannot connect again"}, quote.Command("ottla user password", "", name)
	switch own, err := p.own(); {
	case err != nil:
		return nil, err
	case own.HasUser(name) && generated:
		return nil, invalid("user %s is the cluster's own, and %s; give the password of the nodes' sasl.jaas.config to: %s --password-stdin", name, own.Why(name), plan.Command)
	case own.HasUser(name):
		plan.Notef("user %s is the cluster's own: run ottla cluster health before you restart a node", name)
	}
	return plan, nil
}

// DeleteUsers plans to delete the passwords of users.
func (p *Planner) DeleteUsers(names ...string) (*Plan[[]Deleted], error) {
	var users []User
	plan := deletion("user", names, func(ctx context.Context) (map[string]error, error) {
		failures := map[string]error{}
		for _, u := range users {
			failures[u.Name] = p.c.DeleteUser(ctx, u)
		}
		return failures, nil
	})
	for _, name := range names {
		u, err := p.existingUser(name)
		if err != nil {
			return nil, err
		}
		if users = append(users, u); p.countACLs(name) > 0 {
			plan.Notef("the ACLs of %s remain, and apply to the next user of that name", name)
		}
		if p.Force {
			continue
		}
		switch own, err := p.own(); {
		case err != nil:
			return nil, err
		case own.HasUser(name):
			return nil, refuseOwn("user "+name, own.Why(name))
		case own.IsBlind():
			plan.Notef("not all nodes could be asked whether they authenticate as this user")
		}
	}
	if len(names) > 0 {
		plan.Effects = []string{fmt.Sprintf("deletes %s: %s", humanize.Plural(len(names), "user"), strings.Join(names, ", "))}
		plan.Warnings = []string{"a deleted user can no longer authenticate, and loses its connections and delegation tokens"}
		plan.Command = quote.Command("ottla user delete", "", names...)
		plan.RestOn("the users have changed", users)
	}
	return plan, nil
}
