package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla"
)

// notesOf returns what a changelog says about a version: the lines below its heading.
func notesOf(changelog, version string) (string, error) {
	_, rest, found := strings.Cut(changelog, "\n## ["+version+"]")
	if !found {
		return "", fmt.Errorf("CHANGELOG.md has no heading ## [%s]: write what is new for users", version)
	}
	_, text, _ := strings.Cut(rest, "\n") // behind the date
	text, _, _ = strings.Cut(text, "\n## ")
	return strings.TrimSpace(text) + "\n", nil
}

// licenceName matches the files that have to go with a binary.
var licenceName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)`)

// licences returns the licences of Go and of all modules in the binary that env builds. Most ask
// for that. A package may have one of its own, beside its module's.
func licences(env []string) ([]byte, error) {
	goroot, err := output(nil, "go", "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	const each = `{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}} {{$.Dir}}{{end}}{{end}}`
	packages, err := output(env, "go", "list", "-deps", "-f", each, "ottla/cmd/ottla")
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	if err := addLicences(&text, "Go", strings.TrimSpace(string(goroot)), ""); err != nil {
		return nil, err
	}
	seen := map[string]bool{} // folders
	for _, line := range slices.Sorted(strings.Lines(string(packages))) {
		fields := strings.Fields(line)
		module, root, folder := fields[0], fields[1], fields[2]
		for ; !seen[folder] && len(folder) >= len(root); folder = filepath.Dir(folder) {
			seen[folder] = true
			if err := addLicences(&text, module, root, strings.TrimPrefix(folder, root)); err != nil {
				return nil, err
			}
		}
	}
	return text.Bytes(), nil
}

// addLicences adds those in one folder below the root of a module. The root must have one.
func addLicences(text *bytes.Buffer, module, root, folder string) error {
	entries, err := os.ReadDir(filepath.Join(root, folder))
	if err != nil {
		return err
	}
	found := false
	for _, e := range entries {
		if !licenceName.MatchString(e.Name()) || e.IsDir() || filepath.Ext(e.Name()) == ".go" {
			continue
		}
		found = true
		data, err := os.ReadFile(filepath.Join(root, folder, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(text, "==== %s%s/%s ====\n\n%s\n\n", module, filepath.ToSlash(folder), e.Name(), bytes.TrimSpace(data))
	}
	if !found && folder == "" {
		return fmt.Errorf("%s has no licence, so a binary with it must not be handed on: replace the module", module)
	}
	return nil
}

// modulesOf returns the modules in a binary, as CycloneDX. It leaves out by which program that was
// made, since that has the hash of the program, which differs from machine to machine.
func modulesOf(binary string) ([]byte, error) {
	text, err := output(nil, "go", "-C", "deploy/tools", "tool", "cyclonedx-gomod", "bin", "-json", "-std", "-noserial", "-notimestamp",
		"-version", "v"+ottla.Version, binary)
	if err != nil {
		return nil, err
	}
	var list map[string]any
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, err
	}
	about, ok := list["metadata"].(map[string]any)
	if !ok {
		return nil, fmt.Errorf("cyclonedx-gomod prints no metadata about %s", binary)
	}
	delete(about, "tools")
	return json.MarshalIndent(list, "", "  ")
}
