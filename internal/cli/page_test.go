package cli

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/tools/docgen"
)

// TestCommandsPage holds the reference of the commands to the tree of commands.
func TestCommandsPage(t *testing.T) {
	root := newApp(IO{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}).root()
	var b strings.Builder
	part := ""
	var described []describedFlags
	for _, cmd := range leaves(root) {
		if group := strings.Fields(cmd.CommandPath())[1]; cmd.Parent() != root && group != part {
			part = group
			fmt.Fprintf(&b, "## ottla %s\n\n", part)
		}
		level := "###"
		if cmd.Parent() == root {
			level = "##"
		}
		fmt.Fprintf(&b, "%s %s\n\n%s", level, cmd.CommandPath(), cmd.Short)
		if args := strings.TrimSuffix(strings.TrimPrefix(cmd.UseLine(), cmd.CommandPath()), " [flags]"); args != "" {
			fmt.Fprintf(&b, " Arguments: `%s`", strings.TrimSpace(args))
		}
		b.WriteString("\n\n")

		flags, reference := referToEarlier(ownFlags(cmd), described)
		described = append(described, describedFlags{cmd.CommandPath(), flags})
		var block []string
		if lines := examples(cmd); lines != "" {
			block = append(block, lines)
		}
		if len(flags) > 0 {
			block = append(block, flagUsages(flags...))
		}
		if len(block) > 0 {
			fmt.Fprintf(&b, "```\n%s```\n\n", strings.Join(block, "\n"))
		}
		b.WriteString(reference)
	}
	var common []*pflag.Flag
	root.PersistentFlags().VisitAll(func(f *pflag.Flag) { common = append(common, f) })
	docgen.Check(t, "../../docs/reference/commands.md", "commands", b.String(), *update)
	docgen.Check(t, "../../docs/reference/commands.md", "flags", "```\n"+flagUsages(common...)+"```\n", *update)
}

// describedFlags are the flags that the section of a command describes.
type describedFlags struct {
	command string
	flags   []*pflag.Flag
}

// referToEarlier returns the flags that no earlier section describes, and paragraphs that refer to
// those sections for the others. One or two flags are not worth that detour.
func referToEarlier(flags []*pflag.Flag, earlier []describedFlags) (rest []*pflag.Flag, reference string) {
	for _, section := range earlier {
		var shared []string
		others := slices.DeleteFunc(slices.Clone(flags), func(f *pflag.Flag) bool {
			same := slices.ContainsFunc(section.flags, func(g *pflag.Flag) bool {
				return f.Name == g.Name && flagUsages(f) == flagUsages(g)
			})
			if same {
				shared = append(shared, "`--"+f.Name+"`")
			}
			return same
		})
		if len(shared) > 2 {
			flags = others
			reference += fmt.Sprintf("It also has these flags of [`%s`](#%s): %s.\n\n",
				section.command, strings.ReplaceAll(section.command, " ", "-"), strings.Join(shared, ", "))
		}
	}
	return flags, reference
}

// ownFlags returns the flags that a command has for itself.
func ownFlags(cmd *cobra.Command) (own []*pflag.Flag) {
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains([]string{"help", "output", "schema", "yes", "dry-run"}, f.Name) {
			own = append(own, f)
		}
	})
	return own
}

// flagUsages returns what --help says about the flags.
func flagUsages(flags ...*pflag.Flag) string {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	for _, f := range flags {
		set.AddFlag(f)
	}
	return set.FlagUsages()
}

// examples returns the command's examples, except those that show no more than its name and the
// common flag -o json.
func examples(cmd *cobra.Command) (lines string) {
	shown := []string{cmd.CommandPath()}
	for line := range strings.SplitSeq(cmd.Example, "\n") {
		line = strings.TrimPrefix(line, "  ")
		if !slices.Contains(shown, strings.TrimSuffix(line, " -o json")) {
			shown = append(shown, line)
			lines += line + "\n"
		}
	}
	return lines
}

// TestErrorsPage holds the reference of exit codes and errors to the code.
func TestErrorsPage(t *testing.T) {
	docgen.Check(t, "../../docs/reference/errors.md", "codes", exitCodesTable(t), *update)
	docgen.Check(t, "../../docs/reference/errors.md", "errors", errorsTable(t), *update)
}

// exitCodesTable has the constants of errors.go with their comments.
func exitCodesTable(t *testing.T) string {
	file, err := parser.ParseFile(token.NewFileSet(), "errors.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	table := "| exit code | |\n| --- | --- |\n"
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if ok && strings.HasPrefix(spec.Names[0].Name, "Exit") {
			what := cmp.Or(strings.TrimSpace(spec.Comment.Text()), "done")
			table += fmt.Sprintf("| %s | %s |\n", spec.Values[0].(*ast.BasicLit).Value, what)
		}
		return true
	})
	return table
}

// errorsTable has Kafka's errors that the source names, but for that of the command line.
func errorsTable(t *testing.T) string {
	named := map[string]bool{} // as in the source, in small letters
	source := os.DirFS("..")
	err := fs.WalkDir(source, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "cli/") {
			return err
		}
		text, err := fs.ReadFile(source, path)
		for _, m := range regexp.MustCompile(`\bkerr\.(\w+)`).FindAllSubmatch(text, -1) {
			named[strings.ToLower(string(m[1]))] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	table := "| code | error | try again? | what it means |\n| --- | --- | --- | --- |\n"
	byExitCode := map[int][]string{}
	for code := range int16(200) {
		e, ok := kerr.ErrorForCode(code).(*kerr.Error)
		if !ok || e.Code != code || !named[strings.ToLower(strings.ReplaceAll(e.Message, "_", ""))] {
			continue
		}
		again := "no"
		if e.Retriable {
			again = "yes"
		}
		table += fmt.Sprintf("| %d | `%s` | %s | %s |\n", code, e.Message, again, strings.ReplaceAll(e.Description, "|", `\|`))
		if exit := exitCode(e); exit != 1 {
			byExitCode[exit] = append(byExitCode[exit], "`"+e.Message+"`")
		}
	}
	table += "\nA command that gets one of them exits with 1, except for these:\n\n| exit code | errors |\n| --- | --- |\n"
	for _, exit := range slices.Sorted(maps.Keys(byExitCode)) {
		table += fmt.Sprintf("| %d | %s |\n", exit, strings.Join(byExitCode[exit], ", "))
	}
	return table
}
