// Command release makes all files of a release, from the commit that is checked out. It publishes
// nothing. `make release` runs it; README.md says what to do with the files.
//
//	release FOLDER
//
// The same commit, tags and release of Go give the same bytes, on any machine and in any folder.
package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"ottla"
	"ottla/deploy/helm"
	"ottla/internal/base/targz"
)

// A platform is what a binary is for, by Go's names.
type platform struct{ os, processor string }

var platforms = []platform{{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}}

// settings fix whatever else in the environment would change the bytes of a binary.
var settings = []string{"GOFLAGS=-trimpath", "CGO_ENABLED=0", "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOFIPS140=off"}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: release FOLDER")
	}
	if err := release(os.Args[1]); err != nil {
		log.Fatal("release: ", err)
	}
}

// release makes the files in a new folder.
func release(folder string) error {
	changed, err := output(nil, "git", "status", "--porcelain")
	if err != nil {
		return err
	}
	if len(changed) > 0 {
		return fmt.Errorf("these files are not as in the commit, which the binaries name as their source; commit or remove them:\n%s", changed)
	}
	changelog, err := os.ReadFile("CHANGELOG.md")
	if err != nil {
		return err
	}
	notes, err := notesOf(string(changelog), ottla.Version)
	if err != nil {
		return err
	}
	if folder, err = filepath.Abs(folder); err != nil {
		return err
	}
	if err := os.Mkdir(folder, 0o755); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "ottla-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	for _, p := range platforms {
		if err := p.make(folder, p.program(work)); err != nil {
			return err
		}
	}
	image := []string{"-C", "deploy/tools", "run", "./image", platforms[0].program(work), platforms[1].program(work),
		"ottla:" + ottla.Version, filepath.Join(folder, "ottla-"+ottla.Version+"-image.tar")}
	if _, err := output(nil, "go", image...); err != nil {
		return err
	}
	return errors.Join(
		writeArchive(filepath.Join(folder, "ottla-chart-"+ottla.Version+".tgz"), helm.Files()),
		os.WriteFile(filepath.Join(folder, "release-notes.md"), []byte(notes), 0o644),
		writeSums(folder),
	)
}

// program returns the path of the platform's binary below the folder work.
func (p platform) program(work string) string {
	return filepath.Join(work, p.os+"-"+p.processor, "ottla")
}

// make builds a platform's binary as the file program. Into folder it puts an archive with that,
// and a list of the modules in it, which scanners for vulnerabilities read.
func (p platform) make(folder, program string) error {
	log.Printf("%s on %s", p.os, p.processor)
	env := append([]string{"GOOS=" + p.os, "GOARCH=" + p.processor}, settings...)
	if _, err := output(env, "go", "build", "-buildvcs=true", "-ldflags=-s -w", "-o", program, "./cmd/ottla"); err != nil {
		return err
	}
	name := fmt.Sprintf("ottla-%s-%s-%s", ottla.Version, p.os, p.processor)
	licences, err := licences(env)
	if err != nil {
		return err
	}
	binary, err := os.ReadFile(program)
	if err != nil {
		return err
	}
	names, err := output(nil, "git", append([]string{"ls-files"}, manualFiles...)...)
	if err != nil {
		return err
	}
	texts, err := manual(os.DirFS("."), strings.Fields(string(names)))
	if err != nil {
		return err
	}
	files := []targz.File{{Name: name + "/ottla", Data: binary, Executable: true}, {Name: name + "/LICENSES.txt", Data: licences}}
	for file, data := range texts { // the archive sorts them
		files = append(files, targz.File{Name: name + "/" + file, Data: data})
	}
	if err := writeArchive(filepath.Join(folder, name+".tar.gz"), files); err != nil {
		return err
	}
	modules, err := modulesOf(program)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, name+".cdx.json"), modules, 0o644)
}

func writeArchive(name string, files []targz.File) error {
	var out bytes.Buffer
	if err := targz.Write(&out, files); err != nil {
		return err
	}
	return os.WriteFile(name, out.Bytes(), 0o644)
}

// writeSums writes what `sha256sum -c` and `shasum -c` check, for all files of the folder.
func writeSums(folder string) error {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return err
	}
	var sums bytes.Buffer
	for _, e := range entries {
		data, err := os.ReadFile(filepath.Join(folder, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(data), e.Name())
	}
	return os.WriteFile(filepath.Join(folder, "SHA256SUMS"), sums.Bytes(), 0o644)
}

// output runs a command with more environment, and returns what it prints.
func output(env []string, name string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, &stderr)
	}
	return out, nil
}
