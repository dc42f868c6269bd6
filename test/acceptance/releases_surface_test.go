//go:build slow

package acceptance

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// A surface is all that programs can rely on in one build of ottla. It maps the name of an entry,
// such as "flag ottla topic create -p", to the facts about it, such as "--partitions". A later
// build must have every entry with every fact. It may have more of both.
//
// The same code lists the surface of a release and that of today's source. So it uses nothing but
// the binary, a running node and the source as text or types.
type surface map[string][]string

func (s surface) add(name string, facts ...string) {
	all := append(s[name], facts...)
	slices.Sort(all)
	s[name] = slices.Compact(all)
}

// String returns a line for each entry: its name and its facts, separated by tabs.
func (s surface) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintln(&text, strings.Join(append([]string{name}, s[name]...), "\t"))
	}
	return text.String()
}

func parseSurface(text string) surface {
	s := surface{}
	for line := range strings.Lines(text) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		s.add(fields[0], fields[1:]...)
	}
	return s
}

// breaks returns a sentence for each entry of released that s lacks, or that has lost a fact.
func (s surface) breaks(released surface) (broken []string) {
	for _, name := range slices.Sorted(maps.Keys(released)) {
		facts, ok := s[name]
		if !ok {
			broken = append(broken, name+" is gone")
		} else if slices.ContainsFunc(released[name], func(fact string) bool { return !slices.Contains(facts, fact) }) {
			broken = append(broken, fmt.Sprintf("%s was %q, and is %q", name, released[name], facts))
		}
	}
	return broken
}

func TestSurfaceBreaks(t *testing.T) {
	released := parseSurface("command a\nflag a --x\tvalue\njson a .n\talways\tinteger\nmetric m\t{topic}\n")
	equal(t, "with additions", words(parseSurface(released.String()+"command b\nmetric m\t{tier}\n").breaks(released)), "[]")
	equal(t, "with losses", strings.Join(parseSurface("flag a --x\tswitch\njson a .n\tinteger\nmetric m\t{topic}\n").breaks(released), "; "),
		`command a is gone; flag a --x was ["value"], and is ["switch"]; json a .n was ["always" "integer"], and is ["integer"]`)
}

// lastRelease is the release whose surface today's code must have.
const lastRelease = "0.13.0"

// withdrawn are the beginnings of the entries of lastRelease that are gone on purpose. Each has its
// upgrade step in the changelog.
var withdrawn []string

// TestReleasedSurface: today's source has every command, flag, JSON field, key, metric, route,
// chart value, API version and Go name of the last release.
func TestReleasedSurface(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("the race detector has nothing to see in it")
	}
	today := offlineSurface(t, repository, func(args ...string) string { return runHere(t, args...) })
	node := busyNode(t, ottlaCommand, dataContents)
	today.addNode(t, repository, node)
	released := parseSurface(readText(t, readRelease(t, lastRelease).path("surface.txt")))
	maps.DeleteFunc(released, func(name string, _ []string) bool {
		return slices.ContainsFunc(withdrawn, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})
	// A metric has no series until the node has something to tell.
	deadline := time.Now().Add(answerWithin)
	for slices.ContainsFunc(today.breaks(released), isAboutMetric) && time.Now().Before(deadline) {
		today.addScraped(t, node)
	}
	if broken := today.breaks(released); len(broken) > 0 {
		t.Errorf("programs written for release %s would break (docs/reference/compatibility.md):\n%s", lastRelease, strings.Join(broken, "\n"))
	}
}

func isAboutMetric(sentence string) bool { return strings.HasPrefix(sentence, "metric ") }

// offlineSurface returns the part of a build's surface that needs no running node. run returns
// what the build's command line prints.
func offlineSurface(t *testing.T, source string, run func(args ...string) string) surface {
	t.Helper()
	s := surface{}
	s.addCommand(t, run)
	for _, key := range strings.Fields(run("config", "show", "--all", "--no-env", "-o", "name")) {
		s.add("key broker " + key) // these include the keys that DescribeConfigs hides
	}
	s.addGoAPI(t, source)
	s.addDocumentedMetrics(t, source)
	if text, ok := readIfThere(t, filepath.Join(source, "deploy/helm/ottla/values.yaml")); ok {
		var values map[string]any
		must(t, yaml.Unmarshal([]byte(text), &values))
		s.addValues("chart ", values)
	}
	return s
}

// readIfThere reads a file that not all releases have.
func readIfThere(t *testing.T, path string) (text string, ok bool) {
	t.Helper()
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false
	}
	must(t, err)
	return string(content), true
}

var (
	helpCommand = regexp.MustCompile(`(?m)^  (\S+)`)
	helpHeading = regexp.MustCompile(`\n\n([A-Z][\w ]+):\n`)
	helpFlag    = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w.-]+)( \S)?`)
	helpFormats = regexp.MustCompile(`(?:output format|form of the result): ([\w, -]+?) \(default`)
)

// helpSection returns the lines below a heading of a command's help.
func helpSection(help, heading string) string {
	_, rest, _ := strings.Cut(help, "\n"+heading+":\n")
	section, _, _ := strings.Cut(rest, "\n\n")
	return section
}

// commandSections returns the lists of subcommands. Those of the root are headed by tasks.
func commandSections(help string) (lists string) {
	for _, heading := range helpHeading.FindAllStringSubmatch(help, -1) {
		if !slices.Contains([]string{"Usage", "Aliases", "Examples", "Flags", "Global Flags"}, heading[1]) {
			lists += helpSection(help, heading[1]) + "\n"
		}
	}
	return lists
}

// addCommand adds a command and all below it, with their aliases, flags and JSON fields, as --help
// and --schema print them. The flags of all commands are listed for the root only.
func (s surface) addCommand(t *testing.T, run func(args ...string) string, path ...string) {
	t.Helper()
	with := func(word string) []string { return append(slices.Clone(path), word) }
	name, help := strings.Join(append([]string{"ottla"}, path...), " "), run(with("--help")...)
	s.add("command "+name, strings.Fields(strings.ReplaceAll(helpSection(help, "Aliases"), ",", ""))...)
	flags := helpSection(help, "Flags")
	for _, f := range helpFlag.FindAllStringSubmatch(flags, -1) {
		short, long, kind := f[1], f[2], "value"
		if f[3] == "" {
			kind = "switch"
		}
		if s.add("flag "+name+" "+long, kind); short != "" {
			s.add("flag "+name+" "+long, short)
		}
	}
	if formats := helpFormats.FindStringSubmatch(flags); formats != nil {
		s.add("flag "+name+" --output", strings.Split(formats[1], ", ")...)
	}
	if _, ok := s["flag "+name+" --schema"]; ok {
		if text := run(with("--schema")...); strings.TrimSpace(text) != "" {
			var schema jsonSchema
			must(t, json.Unmarshal([]byte(text), &schema))
			s.addSchema("json "+name+" $", &schema)
		}
	}
	if !strings.Contains(helpSection(help, "Usage"), "[command]") {
		return
	}
	for _, c := range helpCommand.FindAllStringSubmatch(commandSections(help), -1) {
		s.addCommand(t, run, with(c[1])...)
	}
}

// A jsonSchema is the part of JSON Schema that --schema prints.
type jsonSchema struct {
	Type                        any // a name, or a list of a name and "null"; nil for any value
	Format                      string
	Properties                  map[string]*jsonSchema
	Required                    []string
	Items, AdditionalProperties *jsonSchema
}

// addSchema adds a JSON value and all in it. Its facts are its type, and the guarantees "not null"
// and "always" (it is never left out).
func (s surface) addSchema(name string, schema *jsonSchema) {
	switch kind := schema.Type.(type) {
	case string:
		s.add(name, kind, "not null")
	case []any:
		s.add(name, fmt.Sprint(kind[0]))
	default:
		s.add(name)
	}
	if schema.Format != "" {
		s.add(name, schema.Format)
	}
	for field, inner := range schema.Properties {
		s.addSchema(name+"."+field, inner)
	}
	for _, field := range schema.Required {
		s.add(name+"."+field, "always")
	}
	if schema.Items != nil {
		s.addSchema(name+"[]", schema.Items)
	}
	if schema.AdditionalProperties != nil {
		s.addSchema(name+".*", schema.AdditionalProperties)
	}
}

var metricRow = regexp.MustCompile("(?m)^\\| `(ottla_\\w+)(?:\\{(.*?)\\})?` \\|")

// addDocumentedMetrics adds the metrics of the reference page, which TestPage of package alerts
// holds to the code. Unlike a scrape, the page also has the metrics that have no series yet.
func (s surface) addDocumentedMetrics(t *testing.T, source string) {
	t.Helper()
	text, _ := readIfThere(t, filepath.Join(source, "docs/reference/metrics.md"))
	general, partitions, _ := strings.Cut(text, "<!-- partitions:begin -->")
	for path, table := range map[string]string{"/metrics": general, "/metrics/partitions": partitions} {
		for _, row := range metricRow.FindAllStringSubmatch(table, -1) {
			name := "metric " + path + " " + row[1]
			s.add(name)
			for _, label := range strings.Fields(strings.ReplaceAll(row[2], ",", " ")) {
				s.add(name, "{"+label+"}")
			}
		}
	}
}

// addValues adds the keys of a YAML or JSON object and of all objects in it, with their Go types.
func (s surface) addValues(prefix string, values map[string]any) {
	for key, value := range values {
		if inner, ok := value.(map[string]any); ok {
			s.add(prefix+key, "object")
			s.addValues(prefix+key+".", inner)
		} else {
			s.add(prefix+key, fmt.Sprintf("%T", value))
		}
	}
}
