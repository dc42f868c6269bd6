package demo

import (
	"bufio"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestRemoveDead: the folder of a killed process goes. That of a living one stays, as does one that
// only has such a name.
func TestRemoveDead(t *testing.T) {
	if os.Getenv("DEMO_FOLDER") != "" { // this is the process that will be killed
		f, err := newFolder()
		fmt.Println(f.path, err)
		_, _ = os.Stdin.Read(make([]byte, 1))
		return
	}
	t.Setenv("TMPDIR", t.TempDir())
	other := exec.Command(os.Args[0], "-test.run=^TestRemoveDead$")
	other.Env = append(os.Environ(), "DEMO_FOLDER=1")
	if _, err := other.StdinPipe(); err != nil { // which keeps it waiting
		t.Fatal(err)
	}
	out, err := other.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	killed, _, _ := strings.Cut(line, " ")
	if _, missing := os.Stat(killed); err != nil || missing != nil {
		t.Fatalf("%q, %v, %v", line, err, missing)
	}
	foreign := filepath.Join(os.TempDir(), folderPrefix+"foreign")
	if err := os.Mkdir(foreign, 0o755); err != nil {
		t.Fatal(err)
	}
	stays := func(path string) bool {
		removeDead(slog.New(slog.DiscardHandler))
		_, err := os.Stat(path)
		return err == nil
	}
	if !stays(killed) {
		t.Error("the folder of a living demo was removed")
	}
	if err := other.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = other.Wait() // it was killed
	if stays(killed) {
		t.Error("the folder of a killed demo is still there")
	}
	if !stays(foreign) {
		t.Error("a folder that is no demo's was removed")
	}
}
