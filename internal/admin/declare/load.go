package declare

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"ottla/internal/base/textfile"
)

// Files are the resources that a set of files declares.
type Files struct {
	// Notes say what the files have that is not applied, each in a sentence without a full stop.
	Notes []string

	sections  map[string]section // by the key of their kind
	unmanaged []string           // patterns of topics that are never pruned
	clusterID value              // of the cluster that the files are for; not set if they do not say
	empty     []string           // names of the files without content
	strimzi   strimzi

	included  []string // the paths of the schema files that the files name
	postponed []string // the JSON files in directories that may be among those

	kustomization value // the last one among the files; not set if there is none
}

// Load reads files, and those named *.yaml, *.yml or *.json anywhere below directories. The path
// "-" is stdin. It returns the errors of all files, joined. Files that declare nothing at all are
// an error too.
func Load(paths []string, stdin io.Reader) (*Files, error) {
	f := &Files{}
	var errs []error
	for _, name := range paths {
		if name != "-" {
			errs = append(errs, f.readPath(name, true))
			continue
		}
		text, err := textfile.ReadText("stdin", stdin)
		if err == nil {
			err = f.readText("stdin", text)
		}
		errs = append(errs, err)
	}
	for _, name := range f.postponed {
		if !slices.ContainsFunc(f.included, func(other string) bool { return sameFile(name, other) }) {
			errs = append(errs, f.readPath(name, true))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if len(f.sections) == 0 && f.kustomization.isSet() {
		return nil, f.kustomization.errorf("nothing is declared beside this Kustomization; %s", kustomizeRemedy)
	}
	if len(f.sections) == 0 {
		return nil, fmt.Errorf("nothing is declared in %s (ottla export prints an example; a directory is searched for *.yaml, *.yml and *.json)", strings.Join(paths, ", "))
	}
	return f, nil
}

// readPath reads a file or a directory. named says that the user gave this very path. It follows
// symbolic links, since what it skipped would be pruned. It skips hidden entries, such as .git and
// the second copy that Kubernetes keeps in a mounted ConfigMap.
func (f *Files) readPath(name string, named bool) error {
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		if !named && info.Name() != "Kustomization" && !slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name))) {
			return nil
		}
		text, err := textfile.ReadFile(name)
		if err != nil {
			return err
		}
		if !named && mayBeSchema(text) {
			f.postponed = append(f.postponed, name)
			return nil
		}
		return f.readText(name, text)
	}
	entries, err := os.ReadDir(name)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") {
			err = errors.Join(err, f.readPath(filepath.Join(name, e.Name()), false))
		}
	}
	return err
}

// mayBeSchema reports whether a text is a JSON object that declares nothing.
func mayBeSchema(text string) bool {
	var keys map[string]json.RawMessage
	return json.Unmarshal([]byte(text), &keys) == nil &&
		!slices.ContainsFunc(append(Kinds(), "apiVersion"), func(key string) bool { return keys[key] != nil })
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// readText reads the YAML documents of one file.
func (f *Files) readText(name, text string) error {
	in, empty := &file{name: name}, true
	expanded := expansion{sizes: map[*yaml.Node]int{}}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("%s: invalid YAML: %s%s", name, shorten(strings.TrimPrefix(err.Error(), "yaml: ")), likelyCause(text))
		}
		if err := expanded.add(&document); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		v := value{file: in}.child("the file", document.Content[0])
		if !v.isSet() {
			continue
		}
		empty = false
		if isJSONPatch(v) {
			f.notef("%s: a JSON patch is skipped", v.place())
			continue
		}
		before := in.failures
		switch m := v.mapping(); {
		case in.failures > before: // mapping has said why
		case isKustomization(m):
			f.notef("%s: a Kustomization is skipped; %s", v.place(), kustomizeRemedy)
			f.kustomization = v
		case m.get("apiVersion").isSet() || m.get("kind").isSet():
			f.readKubernetes(m)
		default:
			f.readDocument(v)
		}
	}
	if empty {
		f.empty = append(f.empty, name)
	}
	f.included = append(f.included, in.included...)
	return in.err()
}

// likelyCause names what editors and web pages leave in a text, and the parser's messages do not
// name. It returns a remark in parentheses, or "".
func likelyCause(text string) string {
	number := 0
	for line := range strings.Lines(text) {
		switch number++; {
		case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
			return fmt.Sprintf(" (line %d is indented with a tab; use spaces)", number)
		case strings.Contains(line, "\u00a0"):
			return fmt.Sprintf(" (line %d has a no-break space; use a plain one)", number)
		case strings.HasPrefix(line, "```"):
			return fmt.Sprintf(" (line %d is a Markdown fence; remove it)", number)
		}
	}
	return ""
}

// readDocument reads a document of ottla's own format.
func (f *Files) readDocument(v value) {
	switch version := v.mapping().get(versionKey); {
	case !version.isSet():
		v.fail("the line `version: %s` is missing; ottla export writes it last, so the file may be truncated", formatVersion)
		return
	case version.text() != formatVersion:
		version.fail("this release reads only version %s of the format, not %q", formatVersion, version.text())
		return
	}
	m := v.fields(append(Kinds(), versionKey, clusterIDKey, unmanagedKey)...)
	for _, k := range kinds {
		if resources := m.get(k.key); resources.isSet() {
			f.section(k.key).read(resources)
		}
	}
	for _, pattern := range m.get(unmanagedKey).list() {
		text := pattern.required()
		if _, err := path.Match(text, ""); err != nil {
			pattern.fail("%q is not a valid pattern; write a name, with * for any characters", text)
		}
		f.unmanaged = append(f.unmanaged, text)
	}
	if id := m.get(clusterIDKey); id.isSet() {
		if text := id.required(); f.clusterID.isSet() && f.clusterID.text() != text {
			id.fail("this file is for another cluster than %s", f.clusterID.place())
		}
		f.clusterID = id
	}
}

// section returns the section of a kind, which from then on is declared.
func (f *Files) section(key string) section {
	if f.sections == nil {
		f.sections = map[string]section{}
	}
	if f.sections[key] == nil {
		f.sections[key] = kinds[slices.Index(Kinds(), key)].new()
	}
	return f.sections[key]
}

func (f *Files) notef(format string, args ...any) {
	f.Notes = append(f.Notes, fmt.Sprintf(format, args...))
}

// failTwice records that the resource at v is also declared at first. Neither may win silently.
func (v value) failTwice(resource string, first value) {
	v.fail("%s is already declared at %s", resource, first.place())
}
