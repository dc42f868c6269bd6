package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/lists"
	"ottla/internal/base/textfile"
)

func (a *app) users() *cobra.Command {
	return plural(group("user", "SCRAM users for SASL authentication: list, create, change password, delete.", a.userList(), a.userCreate(), a.userPassword(), a.userDelete()))
}

var userListing = listing[admin.User]{
	columns: []column[admin.User]{
		{title: "NAME", cell: func(u admin.User) string { return u.Name }},
		{title: "MECHANISMS", cell: func(u admin.User) string { return strings.Join(u.Mechanisms, ", ") }},
	},
	name:  func(u admin.User) string { return u.Name },
	empty: "no SCRAM users; users defined in sasl.jaas.config are not listed",
}

func (a *app) userList() *cobra.Command {
	return a.leaf(leaf{
		use: "list", short: "List the SCRAM users.",
		example: "ottla user list", args: cobra.NoArgs, result: []admin.User{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			users, err := a.ask(client).Users(ctx)
			return errors.Join(err, userListing.show(a, users))
		}),
	})
}

func (a *app) userCreate() *cobra.Command {
	return a.setPassword("create", "Create a SCRAM user and print its client properties. The password is generated unless --password-stdin is given.",
		func(p *admin.Planner, name, password string, _ bool) (*admin.Plan[[]admin.User], error) {
			return p.CreateUser(name, password)
		})
}

func (a *app) userPassword() *cobra.Command {
	return a.setPassword("password", "Change a SCRAM user's password. Open connections stay authenticated.", (*admin.Planner).Password)
}

// setPassword makes a command that sets the password of a user.
func (a *app) setPassword(verb, short string, plan func(p *admin.Planner, name, password string, generated bool) (*admin.Plan[[]admin.User], error)) *cobra.Command {
	var given bool
	return a.leaf(leaf{
		use: verb + " NAME", short: short, example: fmt.Sprintf("ottla user %s alice\nottla user %[1]s alice --password-stdin < secret", verb),
		args: cobra.ExactArgs(1), result: []admin.User{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&given, "password-stdin", false, "read the password from the first line of the input")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			password, err := a.newPassword(given)
			if err != nil {
				return err
			}
			return planned[[]admin.User]{
				plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.User], error) {
					return plan(p, args[0], password, !given)
				},
				show: func(users []admin.User) error {
					if a.dryRun {
						return lines(a, users, func(u admin.User) (string, string) { return u.Name, "# would set the password of " + u.Name })
					}
					if !given {
						users[0].Password = password
					}
					return a.showUser(users[0])
				},
			}.run(ctx, a)
		},
	})
}

// showUser prints a user as a file of client properties. Without a password that the command has
// made up, that is only a comment.
func (a *app) showUser(u admin.User) error {
	c, err := a.clientConfig()
	var properties string
	if err == nil && u.Password != "" {
		a.restrictOutput()
		properties, err = c.ForScramUser(u.Name, u.Password)
	}
	if err != nil {
		return err
	}
	return blocks(a, []admin.User{u}, func(u admin.User) string { return u.Name }, func(w io.Writer, u admin.User) {
		fmt.Fprintf(w, "# %s can authenticate with %s\n", u.Name, strings.Join(u.Mechanisms, " and "))
		for line := range strings.Lines(properties) {
			fmt.Fprintf(w, "%s\n", strings.TrimSuffix(line, "\n"))
		}
	})
}

// newPassword reads a password from the input, or makes one up.
func (a *app) newPassword(given bool) (string, error) {
	if !given {
		return rand.Text(), nil
	}
	password, err := textfile.NewLines("stdin", a.In).NextText()
	if err == io.EOF {
		return "", usagef("--password-stdin: the input is empty")
	}
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return password, nil
}

func (a *app) userDelete() *cobra.Command {
	var d deletion
	return a.leaf(leaf{
		use: "delete NAME…", short: "Delete SCRAM users and their delegation tokens, and close their connections.",
		example: "ottla user delete alice", args: cobra.MinimumNArgs(1), result: []admin.Deleted{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&d.ifExists, "if-exists", false, "a user that does not exist is not an error")
			forceFlag(f, &d.force, "a user")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			return a.delete(ctx, d, "user", args, func(p *admin.Planner, client *kgo.Client) (*admin.Plan[[]admin.Deleted], []string, error) {
				names := lists.Distinct(args)
				if d.ifExists {
					users, err := a.ask(client).Users(ctx, names...)
					if err != nil {
						return nil, nil, err
					}
					names = slices.DeleteFunc(names, func(name string) bool {
						return !slices.ContainsFunc(users, func(u admin.User) bool { return u.Name == name })
					})
				}
				plan, err := p.DeleteUsers(names...)
				return plan, names, err
			})
		},
	})
}
