package cli

import (
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"ottla/docs"
)

// A helpPage is a page of the documentation that `ottla help` prints.
type helpPage struct {
	name, title string
	section     string // the title of its section of the index
	folder      string // below docs
	markdown    string
}

// helpPages returns the pages about tasks, in the order of the index.
func helpPages() (pages []helpPage) {
	for _, section := range docs.Guides {
		for _, page := range section.Pages {
			text, _ := fs.ReadFile(docs.Pages, page+".md") // it is embedded
			title, _, _ := strings.Cut(string(text), "\n")
			pages = append(pages, helpPage{
				name: path.Base(page), title: strings.TrimPrefix(title, "# "),
				section: section.Title, folder: path.Dir(page), markdown: string(text),
			})
		}
	}
	return pages
}

// help prints the help of a command, or a page of the documentation.
func (a *app) help() *cobra.Command {
	return &cobra.Command{
		Use: "help [COMMAND… | PAGE]", Short: "Show help for a command, or a how-to guide, such as `ottla help upgrade`.",
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
			about, _, err := cmd.Root().Find(args)
			if err != nil {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			for _, c := range about.Commands() {
				if c.IsAvailableCommand() {
					names = append(names, cobra.CompletionWithDesc(c.Name(), c.Short))
				}
			}
			if len(args) == 0 {
				for _, p := range helpPages() {
					names = append(names, cobra.CompletionWithDesc(p.name, p.title))
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			pages := helpPages()
			for _, p := range pages {
				if len(args) == 1 && args[0] == p.name {
					_, err := a.out.WriteString(plainText(p.folder, p.markdown))
					return err
				}
			}
			about, rest, err := cmd.Root().Find(args)
			if err != nil || len(rest) > 0 {
				return usagef("there is no command or guide %s (ottla help lists both)", strings.Join(args, " "))
			}
			about.InitDefaultHelpFlag() // as --help does
			if err := about.Help(); err != nil || about.HasParent() {
				return err
			}
			fmt.Fprintln(a.out, "\nHow-to guides, such as `ottla help upgrade`:")
			for i, p := range pages {
				if i == 0 || p.section != pages[i-1].section {
					fmt.Fprintf(a.out, "\n%s\n", p.section)
				}
				fmt.Fprintf(a.out, "  %-22s %s\n", p.name, p.title)
			}
			return nil
		},
	}
}
