package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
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
	return a.setPassword("create", "Create a SCRAM user and print its client properties. The password is generated unless --password-stdin is given.", func(name string, known bool) error {
		if known {
			return admin.Failed("create user "+name, kerr.DuplicateResource, "", quote.Command("ottla user password", "", name)+" gives the user a new password")
		}
		return nil
	})
}

func (a *app) userPassword() *cobra.Command {
	return a.setPassword("password", "Change a SCRAM user's password. Open connections stay authenticated.", func(name string, known bool) error {
		if !known {
			return admin.Failed("look up user "+name, kerr.ResourceNotFound, "", "see: ottla user list")
		}
		return nil
	})
}

// setPassword makes a command that sets the password of a user, if check allows it.
func (a *app) setPassword(verb, short string, check func(name string, known bool) error) *cobra.Command {
	var given bool
	return a.leaf(leaf{
		use: verb + " NAME", short: short, example: fmt.Sprintf("ottla user %s alice\nottla user %[1]s alice --password-stdin < secret", verb),
		args: cobra.ExactArgs(1), result: []admin.User{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&given, "password-stdin", false, "read the password from the first line of the input")
		},
		run: func(ctx context.Context, args []string) error {
			u := admin.User{Name: args[0]}
			password, err := a.newPassword(given)
			if err != nil {
				return err
			}
			if !given {
				u.Password = password
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			known, err := a.ask(client).Users(ctx, u.Name)
			if err != nil {
				return err
			}
			if err := check(u.Name, len(known) > 0); err != nil {
				return err
			}
			if len(known) > 0 {
				if err := a.checkNodePassword(ctx, a.ask(client), u.Name, given); err != nil {
					return err
				}
			}
			if u.Mechanisms, err = a.ask(client).SetPassword(ctx, u.Name, password); err != nil {
				return err
			}
			return a.showUser(u)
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
	var guard ownGuard
	return a.leaf(leaf{
		use: "delete NAME…", short: "Delete SCRAM users and their delegation tokens, and close their connections.",
		example: "ottla user delete alice", args: cobra.MinimumNArgs(1), result: []admin.Deleted{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&d.ifExists, "if-exists", false, "a user that does not exist is not an error")
			guard.flag(f, "a user")
			a.changes(f)
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			users, err := a.ask(client).Users(ctx, args...)
			if err != nil {
				return err
			}
			var names []string
			for _, u := range users {
				names = append(names, u.Name)
			}
			missing := d.missing(args, names)
			if len(missing) > 0 && !d.ifExists {
				return admin.Failed("look up user "+missing[0].Name, kerr.ResourceNotFound, "", "see: ottla user list")
			}
			if err := guard.checkUsers(ctx, a.ask(client), names); err != nil {
				return err
			}
			return a.delete("user", "passwords", names, missing, func() (map[string]error, error) {
				failures := map[string]error{}
				for _, u := range users {
					failures[u.Name] = a.ask(client).DeleteUser(ctx, u)
				}
				return failures, nil
			})
		}),
	})
}
