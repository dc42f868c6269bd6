package pages

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

// A NewUser is a user to make. The page makes up the password, so that no answer has it.
type NewUser struct {
	Name string `json:"name"`
	NewPassword
}

// A NewPassword is one that the page has made up.
type NewPassword struct {
	Password string `json:"password"`
}

// CreateUser makes a user who logs in with a password.
func (p *Pages) CreateUser(ctx context.Context, _ string, u NewUser) (*admin.Plan[[]admin.User], error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return nil, err
	}
	return p.planner(ctx).CreateUser(u.Name, u.Password)
}

// ChangePassword gives a user a new password.
func (p *Pages) ChangePassword(ctx context.Context, name string, wanted NewPassword) (*admin.Plan[[]admin.User], error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return nil, err
	}
	return p.planner(ctx).Password(name, wanted.Password, true)
}

// DeleteUser takes the password of a user away.
func (p *Pages) DeleteUser(ctx context.Context, name string, _ Typed) (*admin.Plan[[]admin.Deleted], error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return nil, err
	}
	return p.planner(ctx).DeleteUsers(name)
}

// ACLs are those to create or delete.
type ACLs struct {
	ACLs []admin.ACL `json:"acls"`
}

func (p *Pages) authorizeACLs(wanted ACLs) error {
	if err := p.authorizeCluster(auth.Alter); err != nil || len(wanted.ACLs) > 0 {
		return err
	}
	return wrong("name an ACL")
}

// CreateACLs allows or denies something.
func (p *Pages) CreateACLs(ctx context.Context, _ string, wanted ACLs) (*admin.Plan[[]admin.ACL], error) {
	if err := p.authorizeACLs(wanted); err != nil {
		return nil, err
	}
	for i := range wanted.ACLs {
		wanted.ACLs[i].Principal = admin.Principal(wanted.ACLs[i].Principal)
	}
	return p.planner(ctx).CreateACLs(wanted.ACLs)
}

// DeleteACLs takes back what was allowed or denied.
func (p *Pages) DeleteACLs(ctx context.Context, _ string, wanted ACLs) (*admin.Plan[[]admin.ACL], error) {
	if err := p.authorizeACLs(wanted); err != nil {
		return nil, err
	}
	return p.planner(ctx).DeleteACLs(wanted.ACLs)
}

// A NewLimit limits what a user may do. An empty value ends the limit.
type NewLimit struct {
	User  string `json:"user"` // * for all that have no limit of their own
	Key   string `json:"key"`
	Value string `json:"value"` // a number, or such as 10M
}

// LimitUser sets or ends a quota of a user.
func (p *Pages) LimitUser(ctx context.Context, _ string, l NewLimit) (_ *admin.Plan[[]admin.Quota], err error) {
	if err := p.authorizeCluster(auth.AlterConfigs); err != nil {
		return nil, err
	}
	if l.User == "" || l.Key == "" {
		return nil, wrong("name a user, and a user quota, such as producer_byte_rate")
	}
	op := kadm.AlterClientQuotaOp{Key: l.Key, Remove: l.Value == ""}
	if !op.Remove {
		if op.Value, err = admin.ParseLimit(l.Key, l.Value); err != nil {
			return nil, err
		}
	}
	planner := p.planner(ctx)
	if !p.mayCluster(auth.Describe) { // then the plan must not tell which users exist
		planner.NewUsers = []string{planner.QuotaUser(l.User)}
	}
	return planner.Quotas(ctx, admin.Quota{User: l.User}, []kadm.AlterClientQuotaOp{op})
}
