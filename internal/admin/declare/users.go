package declare

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/base/lists"
	"ottla/internal/base/textfile"
)

// users is the section of SCRAM users, by name.
type users map[string]user

// A user has its password behind a reference, or in a key of a Kubernetes Secret. If it names
// neither, the password may be where Strimzi keeps it: in the key "password" of the Secret with the
// user's name.
type user struct {
	at          value
	reference   string
	secret, key string
	namespace   string // of its KafkaUser, and so of the Secret; may be empty
}

func (s users) read(v value) {
	for name, entry := range v.mapping().all() {
		u := user{at: entry}
		if password := entry.fields("password").get("password"); password.node != nil && password.required() != "" {
			u.at, u.reference = password, readReference(password)
		}
		s.add(name, u)
	}
}

func (s users) add(name string, u user) {
	if first, ok := s[name]; ok {
		u.at.failTwice("user "+name, first.at)
	}
	if name == "" {
		u.at.fail("a user needs a name")
	}
	s[name] = u
}

// userNames returns the users that files declare, or name in ACLs.
func (f *Files) userNames() []string {
	declared, _ := f.sections[usersKey].(users)
	named, _ := f.sections[aclsKey].(acls)
	names := sortedKeys(declared)
	for l := range named {
		names = append(names, admin.NameOf(l.Principal))
	}
	return lists.Distinct(names)
}

// password returns the password of a declared user, or "" if it names none and has none.
func (p *planner) password(name string, u user) (string, error) {
	if u.reference != "" {
		return p.resolve(u.at, u.reference)
	}
	secret, key := cmp.Or(u.secret, name), cmp.Or(u.key, "password")
	keys, err := p.files.strimzi.secrets.keys(u.namespace, secret)
	if err != nil {
		return "", err
	}
	password, found := keys[key]
	if file := filepath.Join(secret, key); !found && p.opts.SecretsDir != "" && filepath.IsLocal(file) {
		password, err = textfile.ReadValue(filepath.Join(p.opts.SecretsDir, file))
		if found = err == nil; !found && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	switch {
	case found && password == "":
		return "", u.at.errorf("the password of user %s is empty: key %s of the secret %s", name, key, secret)
	case !found && u.secret != "":
		return "", u.at.errorf("the password of user %s is missing: apply the Secret %s with these files, or pass --secrets DIR with the file DIR/%[2]s/%s", name, secret, key)
	}
	return password, nil
}

func (s users) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	existing, err := p.admin.Users(ctx)
	if err != nil {
		return err
	}
	own, err := p.admin.Own(ctx)
	if err != nil {
		return err
	}
	exists, undeclared := map[string]bool{}, 0
	for _, u := range existing {
		exists[u.Name] = true
		switch _, declared := s[u.Name]; {
		case declared, p.files.strimzi.isPaused(u.Name):
		case u.Name != p.opts.User && !own.HasUser(u.Name):
			undeclared++
			p.add(Step{Action: Delete, Resource: "user " + u.Name, deletions: 1,
				plan: planned(func(context.Context) (*admin.Plan[[]admin.Deleted], error) { return p.changes.DeleteUsers(u.Name) })})
		case !p.opts.Prune:
		case u.Name != p.opts.User:
			p.notef("the undeclared user %s stays, because %s", u.Name, own.Why(u.Name))
		default:
			p.notef("the undeclared user %s stays, because this command runs as that user", u.Name)
		}
	}
	p.weigh("users", undeclared, len(existing))
	var errs []error
	for _, name := range sortedKeys(s) {
		errs = append(errs, p.planUser(ctx, name, s[name], exists[name]))
	}
	return errors.Join(errs...)
}

func (p *planner) planUser(ctx context.Context, name string, u user, exists bool) error {
	if exists && p.onlyAdds() { // trying an outdated password would count as a failed authentication
		return nil
	}
	password, err := p.password(name, u)
	switch {
	case err != nil, password == "" && exists:
		return err
	case password == "":
		return u.at.errorf("user %s does not exist, and needs a password: declare one, or pass --secrets DIR with the file DIR/%[1]s/password", name)
	}
	s := Step{Action: Create, Resource: "user " + name, plan: planned(func(context.Context) (*admin.Plan[[]admin.User], error) {
		if exists {
			return p.changes.Password(name, password, false)
		}
		return p.changes.CreateUser(name, password)
	})}
	if exists {
		switch same, known, err := p.admin.TryPassword(ctx, name, password); {
		case err != nil, same:
			return err
		case !known && !p.opts.ResetSecrets:
			p.uncompared++
			return nil
		}
		s.Action, s.Details = Update, []string{changed("password", hidden, hidden)}
	}
	p.add(s)
	return nil
}

func (users) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	existing, err := c.admin.Users(ctx)
	all := newMapping()
	for _, u := range existing {
		put(all, u.Name, newMapping())
	}
	return all, err
}
