package cli

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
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
	for _, cmd := range leaves(root) {
		if parent := cmd.Parent(); parent != root && parent.CommandPath() != part {
			part = parent.CommandPath()
			fmt.Fprintf(&b, "## %s\n\n%s\n\n", part, parent.Short)
		}
		level := "###"
		if cmd.Parent() == root {
			level = "##"
		}
		fmt.Fprintf(&b, "%s %s\n\n%s `%s`\n\n```\n%s\n", level, cmd.CommandPath(), cmd.Short, cmd.UseLine(), dedent(cmd.Example))
		if flags := ownFlags(cmd); flags != "" {
			fmt.Fprintf(&b, "\n%s", flags)
		}
		b.WriteString("```\n\n")
	}
	docgen.Check(t, "../../docs/reference/commands.md", "commands", b.String(), *update)
	docgen.Check(t, "../../docs/reference/commands.md", "flags", "```\n"+root.PersistentFlags().FlagUsages()+"```\n", *update)
}

// ownFlags returns what --help says about the flags that a command has for itself.
func ownFlags(cmd *cobra.Command) string {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	own.SortFlags = cmd.Flags().SortFlags
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains([]string{"help", "output", "schema", "yes", "dry-run"}, f.Name) {
			own.AddFlag(f)
		}
	})
	return own.FlagUsages()
}

func dedent(example string) string {
	return strings.ReplaceAll(strings.TrimPrefix(example, "  "), "\n  ", "\n")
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
	table := "| code | error | try again? | what it means | exit code |\n| --- | --- | --- | --- | --- |\n"
	for code := range int16(200) {
		e, ok := kerr.ErrorForCode(code).(*kerr.Error)
		if !ok || e.Code != code || !named[strings.ToLower(strings.ReplaceAll(e.Message, "_", ""))] {
			continue
		}
		again := "no"
		if e.Retriable {
			again = "yes"
		}
		table += fmt.Sprintf("| %d | `%s` | %s | %s | %d |\n", code, e.Message, again, strings.ReplaceAll(e.Description, "|", `\|`), exitCode(e))
	}
	return table
}
