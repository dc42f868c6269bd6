package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth/sasl"
	"ottla/internal/protocol"
)

// A User is somebody whose password the cluster knows.
type User struct {
	Name       string   `json:"name"`
	Mechanisms []string `json:"mechanisms" doc:"SASL mechanisms with which the user can authenticate"`
	Password   string   `json:"password,omitempty" doc:"set if the command generated it; it cannot be retrieved later"`
}

// scrams are the mechanisms for which a user gets the password, so that any client can log in.
var scrams = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}

// Users returns the users with those names, or all. It leaves out names that no user has.
func (c *Cluster) Users(ctx context.Context, names ...string) ([]User, error) {
	all, err := c.admin.DescribeUserSCRAMs(ctx, names...)
	if err != nil {
		return nil, Failed("list users", err, "", "")
	}
	var users []User
	for _, u := range all.Sorted() {
		if errors.Is(u.Err, kerr.ResourceNotFound) {
			continue
		}
		if u.Err != nil {
			return nil, Failed("look up user "+u.User, u.Err, u.ErrMessage, "")
		}
		x := User{Name: u.User}
		for _, c := range u.CredInfos {
			x.Mechanisms = append(x.Mechanisms, c.Mechanism.String())
		}
		users = append(users, x)
	}
	return users, nil
}

// SetPassword gives a user a password, and makes the user if there is none of that name. It returns
// the mechanisms by which the user can log in with it.
func (c *Cluster) SetPassword(ctx context.Context, name, password string) (mechanisms []string, err error) {
	return c.setPassword(ctx, name, password, false)
}

// setPassword fails with kerr.DuplicateResource if isNew, and another client has created the user.
func (c *Cluster) setPassword(ctx context.Context, name, password string, isNew bool) (mechanisms []string, err error) {
	for _, m := range scrams { // a request sets one of them
		upsert, err := salted(name, password, m)
		if err != nil {
			return mechanisms, Failed("set the password of "+name, err, "", "")
		}
		if isNew {
			protocol.SetNewCredential(&upsert)
		}
		req, message := kmsg.NewPtrAlterUserSCRAMCredentialsRequest(), ""
		req.Upsertions = append(req.Upsertions, upsert)
		resp, err := req.RequestWith(ctx, c.client)
		if err == nil && len(resp.Results) > 0 {
			err, message = kerr.ErrorForCode(resp.Results[0].ErrorCode), deref(resp.Results[0].ErrorMessage)
		}
		if err != nil {
			return mechanisms, Failed(fmt.Sprintf("set the password of %s for %s", name, m), err, message, "")
		}
		mechanisms = append(mechanisms, m.String())
	}
	return mechanisms, nil
}

// salted hashes a password with a salt like those that brokers make up for unknown users. A salt of
// kadm's looks different, and would tell any stranger that the user exists.
func salted(user, password string, m kadm.ScramMechanism) (u kmsg.AlterUserSCRAMCredentialsRequestUpsertion, err error) {
	if password == "" {
		return u, errors.New("the password is empty")
	}
	u = kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Mechanism: int8(m), Iterations: sasl.MinIterations}
	if u.Salt, err = sasl.NewSalt(); err == nil {
		u.SaltedPassword, err = sasl.SaltPassword(m.String(), password, u.Salt, sasl.MinIterations)
	}
	return u, err
}

// DeleteUser deletes the passwords of a user, as Users returned it.
func (c *Cluster) DeleteUser(ctx context.Context, u User) error {
	for _, m := range scrams {
		if !slices.Contains(u.Mechanisms, m.String()) {
			continue
		}
		answers, err := c.admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: u.Name, Mechanism: m}}, nil)
		if err == nil {
			err = answers.Error()
		}
		if err != nil {
			return Failed("delete user "+u.Name, err, answers[u.Name].ErrMessage, "")
		}
	}
	return nil
}
