package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
)

func (a *app) schemaRegistry() *cobra.Command {
	return group("schema", "List, register, check, compare and import the schemas of the schema registry.",
		a.schemaList(), a.schemaGet(), a.schemaRegister(), a.schemaCheck(), a.schemaDiff(), a.schemaDelete(),
		a.schemaConfig(), a.schemaMode(), a.schemaImport(), a.schemaResume())
}

// schemaLeaf is like leaf, for a command that run carries out on the cluster's registry, or on that
// of the flag --registry.
func (a *app) schemaLeaf(l leaf, run func(ctx context.Context, r *schemas.Registry, args []string) error) *cobra.Command {
	var address string
	l.run = func(ctx context.Context, args []string) error {
		return a.withRegistry(ctx, address, func(r *schemas.Registry) error { return run(ctx, r, args) })
	}
	l.complete = a.completeSubjects
	cmd := a.leaf(l)
	cmd.Flags().StringVar(&address, "registry", "", "`URL` of another schema registry than the cluster's")
	return cmd
}

// withRegistry calls f with the registry at an address, or with the cluster's if that is empty.
func (a *app) withRegistry(ctx context.Context, address string, f func(*schemas.Registry) error) error {
	if address != "" {
		r, err := schemas.Open(address, a.timeout)
		if err != nil {
			return usagef("--registry: %s", err)
		}
		return f(r)
	}
	client, err := a.dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	return f(schemas.BuiltIn(client, a.timeout))
}

func (a *app) completeSubjects(ctx context.Context, prefix string) []string {
	return a.complete(ctx, prefix, func(client *kgo.Client) ([]string, error) { return schemas.BuiltIn(client, a.timeout).Names(ctx) })
}

// A versionFlag is the number of a version, [schemas.Latest], or 0 if it is not given.
type versionFlag int32

func (v *versionFlag) Type() string { return "version" }

func (v *versionFlag) String() string {
	switch int32(*v) {
	case 0:
		return ""
	case schemas.Latest:
		return "latest"
	}
	return number(int32(*v))
}

func (v *versionFlag) Set(text string) error {
	if strings.EqualFold(text, "latest") {
		*v = versionFlag(schemas.Latest)
		return nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return errors.New("write latest, or a number from 1")
	}
	*v = versionFlag(n)
	return nil
}

var subjectRows = listing[schemas.Subject]{
	columns: []column[schemas.Subject]{
		{title: "SUBJECT", cell: func(s schemas.Subject) string { return s.Name }},
		{title: "VERSION", right: true, cell: func(s schemas.Subject) string { return number(s.Version) }},
		{title: "ID", right: true, cell: func(s schemas.Subject) string { return number(s.ID) }},
		{title: "TYPE", cell: func(s schemas.Subject) string {
			if s.Deleted {
				return string(s.Type) + " (deleted)"
			}
			return string(s.Type)
		}},
	},
	name:  func(s schemas.Subject) string { return s.Name },
	empty: "no subjects; register one: ottla schema register orders-value order.avsc",
}

func (a *app) schemaList() *cobra.Command {
	var deleted bool
	return a.schemaLeaf(leaf{
		use: "list [SUBJECT…]", short: "List the subjects with their latest versions, or all versions of some subjects.",
		example: "ottla schema list\nottla schema list orders-value --deleted",
		args:    cobra.ArbitraryArgs, result: []schemas.Subject{},
		flags: func(f *pflag.FlagSet) { f.BoolVar(&deleted, "deleted", false, "include what is soft-deleted") },
	}, func(ctx context.Context, r *schemas.Registry, args []string) (err error) {
		var rows []schemas.Subject
		if len(args) == 0 {
			if rows, err = r.Subjects(ctx, deleted); err != nil {
				return err
			}
		}
		for _, subject := range args {
			versions, err := r.Versions(ctx, subject, deleted)
			if err != nil {
				return err
			}
			for _, v := range versions {
				rows = append(rows, v.Summary())
			}
		}
		return subjectRows.show(a, rows)
	})
}

func (a *app) schemaGet() *cobra.Command {
	var version versionFlag
	var id int32
	return a.schemaLeaf(leaf{
		use: "get [SUBJECT]", short: "Print a schema: the latest of a subject, a version, or that of an id.",
		example: "ottla schema get orders-value >order.avsc\nottla schema get orders-value --version 1 -o json   # with its references and rules\nottla schema get --id 42",
		args:    cobra.MaximumNArgs(1), result: schemas.Version{},
		flags: func(f *pflag.FlagSet) {
			f.Var(&version, "version", "the `version` (default latest)")
			f.Int32Var(&id, "id", 0, "the schema's id; a subject or context then only says in which context")
		},
	}, func(ctx context.Context, r *schemas.Registry, args []string) (err error) {
		var v schemas.Version
		switch {
		case id != 0 && version != 0:
			return usagef("schema get: --id and --version cannot be combined")
		case id != 0:
			v, err = r.ByID(ctx, id, optional(args))
		case len(args) == 0:
			return usagef("schema get: specify a subject or --id, as in: ottla schema get orders-value")
		default:
			v, err = r.Version(ctx, args[0], cmp.Or(int32(version), schemas.Latest))
		}
		if err != nil {
			return err
		}
		return a.showOne(v, number(v.ID), func(w io.Writer) {
			// A saved file must stay valid, so its white space must not be quoted.
			for line := range strings.Lines(strings.NewReplacer("\t", "  ", "\r\n", "\n").Replace(schemas.Pretty(v.Content))) {
				fmt.Fprint(w, line)
			}
		})
	})
}

// optional returns the only argument, or "".
func optional(args []string) string { return strings.Join(args, "") }

// A SchemaDiff is the difference between two versions of a subject.
type SchemaDiff struct {
	Subject string         `json:"subject"`
	From    int32          `json:"from"`
	To      int32          `json:"to"`
	Lines   []schemas.Line `json:"lines" doc:"all lines of both versions"`
}

func (a *app) schemaDiff() *cobra.Command {
	return a.schemaLeaf(leaf{
		use: "diff SUBJECT [FROM [TO]]", short: "Show how two versions of a subject differ; by default the last two.",
		example: "ottla schema diff orders-value\nottla schema diff orders-value 1 3",
		args:    cobra.RangeArgs(1, 3), result: SchemaDiff{},
	}, func(ctx context.Context, r *schemas.Registry, args []string) error {
		numbers := [2]versionFlag{0, versionFlag(schemas.Latest)}
		for i, text := range args[1:] {
			if err := numbers[i].Set(text); err != nil {
				return usagef("schema diff: version %s: %s", text, err)
			}
		}
		if numbers[0] == 0 {
			all, err := r.Numbers(ctx, args[0], false)
			if err != nil {
				return err
			}
			if len(all) < 2 {
				return fmt.Errorf("subject %s has only one version", args[0])
			}
			numbers[0] = versionFlag(all[len(all)-2])
		}
		from, errFrom := r.Version(ctx, args[0], int32(numbers[0]))
		to, errTo := r.Version(ctx, args[0], int32(numbers[1]))
		if err := cmp.Or(errFrom, errTo); err != nil {
			return err
		}
		d := SchemaDiff{to.Subject, from.Number, to.Number, schemas.Diff(from.Content, to.Content)}
		return a.showOne(d, d.Subject, func(w io.Writer) {
			fmt.Fprintf(w, "--- %s\n", from)
			fmt.Fprintf(w, "+++ %s\n", to)
			writeHunks(w, d.Lines)
		})
	})
}

func writeHunks(w io.Writer, lines []schemas.Line) {
	signs := map[schemas.Change]string{schemas.Kept: " ", schemas.Removed: "-", schemas.Added: "+"}
	for _, hunk := range schemas.Hunks(lines, 3) {
		fmt.Fprintf(w, "@@ line %d @@\n", cmp.Or(hunk[0].To, hunk[0].From))
		for _, line := range hunk {
			fmt.Fprintln(w, signs[line.Change]+line.Text)
		}
	}
}

func (a *app) schemaDelete() *cobra.Command {
	var version versionFlag
	var permanent bool
	return a.schemaLeaf(leaf{
		use: "delete SUBJECT", short: "Soft-delete a subject or one version, so that its records can still be decoded, or delete it permanently.",
		example: "ottla schema delete orders-value --version 3\nottla schema delete orders-value --permanent",
		args:    cobra.ExactArgs(1), result: schemas.Deletion{},
		flags: func(f *pflag.FlagSet) {
			f.Var(&version, "version", "only this `version`: a number or latest")
			f.BoolVar(&permanent, "permanent", false, "delete permanently, also what is soft-deleted; asks first")
			a.changes(f)
		},
	}, func(ctx context.Context, r *schemas.Registry, args []string) error {
		plan := func() (*admin.Plan[schemas.Deletion], error) {
			return r.PlanDeletion(ctx, args[0], int32(version), permanent)
		}
		return carryOut(ctx, a, plan, nil, func(p *admin.Preview, d schemas.Deletion) error { return a.showLine(d, d.Subject, a.summary(p)) })
	})
}
