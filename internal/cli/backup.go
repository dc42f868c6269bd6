package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin/backup"
	"ottla/internal/admin/tables"
	"ottla/internal/base/humanize"
)

// skippable are the parts of a backup that --skip takes.
var skippable = []string{string(backup.PartSettings), string(backup.PartSchemas), string(backup.PartGroups), string(backup.PartQuotas), string(backup.PartACLs), string(backup.PartUsers)}

func parseSkip(names, allowed []string) (parts []backup.Part, err error) {
	for _, name := range names {
		if err := oneOf("--skip", name, allowed); err != nil {
			return nil, err
		}
		parts = append(parts, backup.Part(name))
	}
	return parts, nil
}

func (a *app) backup() *cobra.Command {
	var skip []string
	return a.leaf(leaf{
		use: "backup FILE|DIR|-", short: "Save what tiered storage does not: topics, settings, schemas, group offsets, quotas, ACLs, and users with their credentials.",
		example: "ottla backup /var/backups/ottla   # a new file in this directory\nottla backup before-upgrade.json --skip users\nottla backup - | gzip >cluster.json.gz",
		args:    cobra.ExactArgs(1), result: backup.Summary{},
		flags: func(f *pflag.FlagSet) {
			f.StringSliceVar(&skip, "skip", nil, "`parts` to leave out: "+strings.Join(skippable, ", "))
		},
		run: func(ctx context.Context, args []string) error {
			parts, err := parseSkip(skip, skippable)
			if err != nil {
				return err
			}
			if args[0] == "-" && a.Terminal {
				return usagef("backup: a backup has credentials, and is not printed to a terminal; name a file, or redirect the output")
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			reader := backup.NewReader(client, a.timeout)
			b, err := reader.Take(ctx, parts)
			if err != nil {
				return err
			}
			if err := a.saveBackup(b, args[0]); err != nil {
				return err
			}
			for _, note := range reader.Notes() {
				a.note("%s", note)
			}
			if s := b.Summary(); s.TieredTopics < s.Topics {
				a.note("a backup has no records, and %s no tiered storage", humanize.PluralOf(s.Topics-s.TieredTopics, "topic has", "topics have"))
			}
			if all, _ := tables.New(client, a.timeout).List(ctx); len(all) > 0 { // the backup is complete without
				a.note("a backup has no tables, so that a restore makes no second writer; keep `ottla export tables` beside it")
			}
			for _, m := range b.Mirrors {
				a.note("a backup cannot restore mirror %s, because it lacks its credentials; keep `ottla export mirrors` beside it", m.Name)
			}
			return nil
		},
	})
}

func (a *app) saveBackup(b *backup.Backup, path string) (err error) {
	if path == "-" {
		data, err := b.Encode()
		if err == nil {
			a.restrictOutput()
			_, err = a.out.Write(data)
		}
		return err
	}
	s := b.Summary()
	s.File, err = b.WriteFile(path)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w (a backup never replaces a file: choose another name, or name a directory)", err)
	}
	if err != nil {
		return err
	}
	first := humanize.Plural(s.Settings, "setting")
	if b.Registry != nil {
		first += ", " + humanize.Plural(s.Schemas, "schema")
	}
	return a.showLine(s, s.File, fmt.Sprintf("saved %s, %s, %s, %s, %s and %s to %s",
		first, humanize.Plural(s.Topics, "topic"), humanize.Plural(s.Groups, "group"),
		humanize.Plural(s.Quotas, "quota"), humanize.Plural(s.ACLs, "ACL"), humanize.Plural(s.Users, "user"), s.File))
}
