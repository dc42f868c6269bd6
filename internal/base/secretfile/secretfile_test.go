package secretfile

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestCreateAndReplace(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "secret")
	check(t, Create(path, []byte("first")))
	if err := Create(path, []byte("second")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second Create returns %v", err)
	}
	wantFiles(t, dir, map[string]string{"secret": "first"})

	check(t, os.Chmod(path, 0o644))
	check(t, Replace(path, []byte("third")))
	wantFiles(t, dir, map[string]string{"secret": "third"})
}

// Another writer creates the file after this one has begun, and keeps it.
func TestCreateLosesRace(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "secret")
	err := write(path, halting("loser", func() error {
		check(t, write(path, strings.NewReader("winner"), renameExclusive))
		return io.EOF
	}), renameExclusive)
	if !errors.Is(err, fs.ErrExist) {
		t.Errorf("the slower writer gets %v", err)
	}
	wantFiles(t, dir, map[string]string{"secret": "winner"})
}

func TestCreateFollowsNoSymlink(t *testing.T) {
	path, elsewhere := filepath.Join(t.TempDir(), "secret"), t.TempDir()
	if err := os.Symlink(filepath.Join(elsewhere, "target"), path); err != nil {
		t.Skip(err)
	}
	if err := write(path, strings.NewReader("secret"), renameExclusive); !errors.Is(err, fs.ErrExist) {
		t.Errorf("got %v", err)
	}
	wantFiles(t, elsewhere, nil)
}

// A write stops halfway. The path is unchanged at that moment, which is what a crash would leave,
// and the error leaves no temporary file.
func TestInterruptedWrite(t *testing.T) {
	for name, c := range map[string]struct {
		rename func(from, to string) error
		before map[string]string
	}{
		"create":  {renameExclusive, nil},
		"replace": {os.Rename, map[string]string{"secret": "old"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir, full := t.TempDir(), errors.New("the disk is full")
			for name, text := range c.before {
				check(t, Create(filepath.Join(dir, name), []byte(text)))
			}
			err := write(filepath.Join(dir, "secret"), halting("half", func() error {
				during := files(t, dir)
				maps.DeleteFunc(during, func(name, text string) bool { return strings.HasSuffix(name, ".tmp") && text == "half" })
				if !maps.Equal(during, c.before) {
					t.Errorf("a crash would leave %q", during)
				}
				return full
			}), c.rename)
			if !errors.Is(err, full) {
				t.Errorf("got %v", err)
			}
			wantFiles(t, dir, c.before)
		})
	}
}

// halting returns a reader of text, which then ends with the error of halt.
func halting(text string, halt func() error) io.Reader {
	return io.MultiReader(strings.NewReader(text), haltingReader(halt))
}

type haltingReader func() error

func (halt haltingReader) Read([]byte) (int, error) { return 0, halt() }

// files returns the contents of the files in dir by name. Only their owner may have access.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	check(t, err)
	contents := map[string]string{}
	for _, e := range entries {
		info, err := e.Info()
		check(t, err)
		if info.Mode() != 0o600 && runtime.GOOS != "windows" {
			t.Errorf("%s has mode %v", e.Name(), info.Mode())
		}
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		check(t, err)
		contents[e.Name()] = string(data)
	}
	return contents
}

func wantFiles(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	if got := files(t, dir); !maps.Equal(got, want) {
		t.Errorf("the directory has %q, want %q", got, want)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
