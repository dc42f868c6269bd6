//go:build slow

package acceptance

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// An incident is a history that leaves files which an undisturbed node lacks, or does not need. It
// has an archive of its own in a release's directory.
//
// The release's binary writes all of ottla's files. The test only acts as the disk, which loses or
// corrupts bytes. For a file that exists only for a moment, strace kills the binary: see killedAt.
//
// A check asserts what users see, and not how today's code stores it. Like that of a dataContent,
// it must pass on any date.
type incident struct {
	name   string
	leaves []string // patterns of the files that it is recorded for
	write  func(t *testing.T, s site)
	checks checks // each gets a fresh copy
}

type checks map[string]func(t *testing.T, s site)

var incidents = slices.Concat(corruptionIncidents, interruptionIncidents, clusterIncidents, historyIncidents)

// A site is a directory that has log directories, and the build of ottla that runs on them.
type site struct {
	root     string
	build    program
	settings []string // as those of a dataContent
}

func (s site) path(name string) string { return filepath.Join(s.root, name) }

func (s site) with(settings ...string) site {
	s.settings = slices.Concat(s.settings, settings)
	return s
}

func (s site) launch(t *testing.T) *dataNode {
	t.Helper()
	return launchDataNode(t, s.build, s.root, []dataContent{{settings: s.settings}},
		smallBallast, "ottla.quarantine.retention.ms="+century, "transaction.state.log.num.partitions=1")
}

func (s site) start(t *testing.T) *dataNode {
	t.Helper()
	n := s.launch(t)
	n.awaitReady(t)
	return n
}

// eachStart runs a check after a start, after a crash and after a clean stop. So a start that
// converts the release's files must keep their meaning. The last node is left running.
func (s site) eachStart(t *testing.T, check func(n *dataNode)) *dataNode {
	t.Helper()
	n := s.start(t)
	check(n)
	n.kill()
	n = s.start(t)
	check(n)
	n.stop(t)
	n = s.start(t)
	check(n)
	return n
}

// killedAt returns a site whose processes get SIGKILL in place of their first system call on a
// file; "" is any file. call is a pattern for the start of the call's name. more are further
// arguments of strace.
func (s site) killedAt(call, file string, more ...string) site {
	if file != "" {
		more = append(more, "-P", s.path(file))
	}
	return s.traced(append([]string{"-e", "inject=/^" + call + ":error=EIO:signal=KILL"}, more...)...)
}

// traced returns a site whose processes run under strace with some options.
func (s site) traced(options ...string) site {
	build := s.build
	s.build = func(ctx context.Context, t *testing.T, args ...string) *exec.Cmd {
		// With -D the test's child is ottla, and not strace.
		return exec.CommandContext(ctx, "strace", slices.Concat([]string{"-D", "-f", "-o", os.DevNull}, options, build(ctx, t, args...).Args)...)
	}
	return s
}

// awaitExit waits until the process has ended by itself, and returns how.
func (p *process) awaitExit(t *testing.T) string {
	t.Helper()
	timeout := time.AfterFunc(answerWithin, func() { _ = p.cmd.Process.Kill() })
	err := p.cmd.Wait()
	if !timeout.Stop() {
		t.Fatal("the node keeps running")
	}
	return words(err)
}

// awaitKill waits until a process of [site.killedAt] has reached its system call.
func (p *process) awaitKill(t *testing.T) {
	t.Helper()
	equal(t, "the node's end", p.awaitExit(t), "signal: killed")
}

// find returns the files that match a pattern, relative to the root.
func (s site) find(t *testing.T, pattern string) []string {
	t.Helper()
	found, err := fs.Glob(os.DirFS(s.root), pattern)
	must(t, err)
	return found
}

// require is find for a pattern that must match.
func (s site) require(t *testing.T, pattern string) []string {
	t.Helper()
	found := s.find(t, pattern)
	if len(found) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	return found
}

// lose removes files and directories.
func (s site) lose(t *testing.T, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		for _, name := range s.require(t, pattern) {
			must(t, os.RemoveAll(s.path(name)))
		}
	}
}

// flip inverts the lowest bit of a file's byte. A negative position counts from the end.
func (s site) flip(t *testing.T, name string, pos int) {
	t.Helper()
	content := []byte(readText(t, s.path(name)))
	if pos < 0 {
		pos += len(content)
	}
	content[pos] ^= 1
	must(t, os.WriteFile(s.path(name), content, 0o644))
}

// endOf returns the position of the last byte of a text in a file.
func (s site) endOf(t *testing.T, name, text string) int {
	t.Helper()
	pos := strings.Index(readText(t, s.path(name)), text)
	if pos < 0 {
		t.Fatalf("%s lacks %q", name, text)
	}
	return pos + len(text) - 1
}

// awaitProblem waits until `ottla cluster health` reports a problem that matches a pattern.
func (n *dataNode) awaitProblem(t *testing.T, pattern string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	await(t, pattern, func() string {
		found := problems(t, n.address, "")
		if slices.ContainsFunc(found, wanted.MatchString) {
			return pattern
		}
		return words(found)
	})
}

// record writes the incident's archive. It fails unless today's code passes the checks on it.
func (in incident) record(t *testing.T, r release, build program) {
	if t.Run("write", func(t *testing.T) {
		s := site{root: t.TempDir(), build: build}
		in.write(t, s)
		pack(t, s.root, r.path(in.name+".tar.gz"))
	}) {
		in.check(t, r)
	}
}

func (in incident) check(t *testing.T, r release) {
	for _, name := range slices.Sorted(maps.Keys(in.checks)) {
		t.Run(name, func(t *testing.T) {
			s := site{root: t.TempDir(), build: ottlaCommand}
			unpack(t, r.path(in.name+".tar.gz"), s.root)
			for _, pattern := range in.leaves {
				s.require(t, pattern)
			}
			in.checks[name](t, s)
		})
	}
}

func incidentsOf(t *testing.T, r release) (found []incident) {
	t.Helper()
	for _, name := range r.Incidents {
		i := slices.IndexFunc(incidents, func(in incident) bool { return in.name == name })
		if i < 0 {
			t.Fatalf("release %s has recorded %q, which incidents no longer checks", r.Version, name)
		}
		found = append(found, incidents[i])
	}
	return found
}

var (
	firstCell   = regexp.MustCompile("(?m)^\\| `[^|]*")
	codeSpan    = regexp.MustCompile("`([^`]+)`")
	placeholder = regexp.MustCompile(`[A-Z]+(-ID)?|…`)
)

// documentedFiles returns the kinds of files that a release keeps in addition to Kafka's, as its
// manual names them.
func documentedFiles(t *testing.T, source string) (kinds []string) {
	t.Helper()
	for _, cell := range firstCell.FindAllString(readText(t, filepath.Join(source, "docs/reference/format/files.md")), -1) {
		for _, span := range codeSpan.FindAllStringSubmatch(cell, -1) {
			kinds = append(kinds, span[1])
		}
	}
	if len(kinds) == 0 {
		t.Fatal("files.md has no table of files")
	}
	slices.Sort(kinds)
	return slices.DeleteFunc(slices.Compact(kinds), func(kind string) bool {
		return kind == "BASE.….aside" // only releases before 0.10.0 wrote it
	})
}

// TestReleasedFiles: each kind of file in a release's manual is in the archive of an incident that
// was recorded for it.
func TestReleasedFiles(t *testing.T) {
	for _, r := range recordedReleases(t) {
		checkFilesRecorded(t, r)
	}
}

func checkFilesRecorded(t *testing.T, r release) {
	t.Helper()
	var recorded []string
	for _, in := range incidentsOf(t, r) {
		s := site{root: t.TempDir()}
		unpack(t, r.path(in.name+".tar.gz"), s.root)
		for _, pattern := range in.leaves {
			recorded = append(recorded, s.require(t, pattern)...)
		}
	}
	for _, kind := range r.Files {
		pattern := placeholder.ReplaceAllString(strings.ReplaceAll(path.Base(kind), "BASE", strings.Repeat("[0-9]", 20)), "*")
		if !slices.ContainsFunc(recorded, func(name string) bool {
			matches, err := path.Match(pattern, path.Base(name))
			must(t, err)
			return matches
		}) {
			t.Errorf("release %s can leave %s, and no incident has recorded one", r.Version, kind)
		}
	}
}
