package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestLogInterventions runs the commands that stand in for edits of a log directory's files.
func TestLogInterventions(t *testing.T) {
	dir := t.TempDir()
	partition := filepath.Join(dir, "t-0")
	for _, name := range []string{
		"t-0/00000000000000000000.log", "t-0/00000000000000000000.log.3-5.torn", "t-0/ottla-loss-9", "t-0/ottla-remote",
		"__cluster_metadata-0/00000000000000000000.log",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	identity := []string{"--cluster-id", "MkU3OEVBNTcwNTJENDM2Qg", "--node-id", "4", "--yes"}
	for _, step := range []struct {
		args []string
		code int
		want string // in all output
	}{
		{[]string{"log", "forget-store", partition, "--yes"}, ExitFailed, "no meta.properties"},
		{[]string{"log", "restore-meta", dir, "--yes"}, ExitUsage, "--cluster-id and --node-id are required"},
		{append([]string{"log", "restore-meta", t.TempDir()}, identity...), ExitFailed, "holds no partition"},
		{append([]string{"log", "restore-meta", dir}, identity...), 0, "those of node 4"},
		{append([]string{"log", "restore-meta", dir}, identity...), ExitFailed, "is intact"},

		{[]string{"log", "accept-loss", dir}, ExitUsage, "--yes"},
		{[]string{"log", "accept-loss", dir, "--dry-run"}, 0, "t-0: offsets 3 to 4"},
		{[]string{"log", "accept-loss", partition, "--yes"}, 0, "t-0: records at offset 9"},
		{[]string{"log", "accept-loss", dir, "--yes"}, 0, "no losses found"},

		{[]string{"log", "forget-store", dir, "--yes"}, ExitFailed, "name the directory of one partition"},
		{[]string{"log", "forget-store", partition, "--dry-run"}, 0, "nothing changed"},
		{[]string{"log", "forget-store", partition, "--yes"}, 0, "changed " + partition},
		{[]string{"log", "forget-store", partition, "--yes"}, ExitFailed, "no segments in an object store"},
		{[]string{"log", "reset-start", partition, "--yes"}, ExitFailed, "hides no record"},

		{[]string{"quorum", "forget-vote", partition, "--yes"}, ExitFailed, "name the log directory"},
		{[]string{"quorum", "forget-vote", dir, "--yes"}, 0, "node 4 gives up its vote"},
		{[]string{"log", "discard", dir, "--dry-run"}, 0, "__cluster_metadata-0."},
	} {
		if code, stdout, stderr := run(t, "", step.args...); code != step.code || !strings.Contains(stdout+stderr, step.want) {
			t.Errorf("%v ended with %d and printed %q", step.args, code, stdout+stderr)
		}
	}
}
