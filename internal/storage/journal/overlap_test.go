package journal

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// overlapping returns a journal whose file has room for some commits.
func overlapping(t *testing.T, fsys vfs.FS) *Journal {
	t.Helper()
	j := mustOpen(t, fsys, Options{MaxBytes: 8 * MinBytes})
	mustCommit(t, j, 100, 0)
	return j
}

func mustBegin(t *testing.T, j *Journal, token uint64) *Commit {
	t.Helper()
	c, err := begin(j, token, 100)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestOverlapPowerCuts cuts the power before every file operation of commits that end in any order,
// beside releases and growth. No cut may look like corruption, or leave a later commit without an
// earlier one.
func TestOverlapPowerCuts(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			rng, fsys := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem()
			j := overlapping(t, fsys)
			var mu sync.Mutex
			var releasing, acknowledged uint64 // the tokens between them must be there
			overlapped := 0
			fsys.Inject(func(op vfs.Op) error {
				mu.Lock()
				tokens, corruption := read(t, fsys.Crash(rng.Float64(), rng))
				if n := len(tokens); corruption != "" || n > 0 && tokens[n-1]-tokens[0] != uint64(n-1) {
					t.Errorf("seed %d, %+v: tokens %v, corruption %q", seed, op, tokens, corruption)
				}
				if releasing <= acknowledged && !(slices.Contains(tokens, releasing) && slices.Contains(tokens, acknowledged)) {
					t.Errorf("seed %d, %+v: tokens %v lack some of %d to %d", seed, op, tokens, releasing, acknowledged)
				}
				delay := time.Duration(rng.IntN(3000)) * time.Microsecond
				mu.Unlock()
				time.Sleep(delay)
				return nil
			})
			var running sync.WaitGroup
			for token := uint64(1); token < 120; token++ {
				c, err := begin(j, token, int(token*977%(2*blockBytes)))
				if err != nil {
					t.Fatal(err)
				}
				running.Go(func() {
					err := c.Finish()
					mu.Lock()
					defer mu.Unlock()
					if acknowledged = max(acknowledged, token); err != nil {
						t.Error(err)
					}
				})
				if c.previousInFlight() {
					overlapped++
				}
				running.Go(func() { _, _ = j.Grow(2 * blockBytes) }) // the next commit meets its error
				if time.Sleep(500 * time.Microsecond); token%20 == 0 {
					mu.Lock()
					releasing = token + 1
					mu.Unlock()
					if err := j.Release(j.Mark()); err != nil {
						t.Fatal(err)
					}
				}
			}
			if running.Wait(); overlapped < 30 {
				t.Errorf("only %d commits have overlapped", overlapped)
			}
		})
	}
}

// previousInFlight reports whether an earlier commit has not ended.
func (c *Commit) previousInFlight() bool {
	c.j.mu.Lock()
	defer c.j.mu.Unlock()
	return c.j.mu.ended < c.sequence
}

// A commit that later ones know to be durable is corrupt if it is missing. Another one is torn.
func TestOverlapCorruption(t *testing.T) {
	for _, c := range []struct {
		commit     int
		tokens     []uint64
		corruption string
	}{
		{0, []uint64{1, 2, 3}, "commit 0 is corrupt"},
		{1, []uint64{0, 2, 3}, "commit 1 is corrupt"},
		{2, []uint64{0, 1}, ""},
	} {
		fsys := vfs.NewMem()
		j := overlapping(t, fsys)
		first, second := mustBegin(t, j, 1), mustBegin(t, j, 2)
		if err := first.Finish(); err != nil {
			t.Fatal(err)
		}
		third := mustBegin(t, j, 3)
		if err := errors.Join(second.Finish(), third.Finish()); err != nil {
			t.Fatal(err)
		}
		edit(t, fsys, func(b []byte) []byte {
			b[firstCommit+c.commit*blockBytes+20] ^= 1
			return b
		})
		tokens, corruption := read(t, fsys)
		if !slices.Equal(tokens, c.tokens) || !strings.Contains(corruption, c.corruption) || (corruption == "") != (c.corruption == "") {
			t.Errorf("commit %d: tokens %v, corruption %q; want %v, %q", c.commit, tokens, corruption, c.tokens, c.corruption)
		}
	}
}

// A commit that fails takes those in flight with it, although their own writes succeed. After a
// full disk the journal goes on once all are released.
func TestOverlapFailure(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfs.NewMem()
			j := overlapping(t, fsys)
			first, second := mustBegin(t, j, 1), mustBegin(t, j, 2)
			fsys.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpWrite && op.Off == first.pos {
					return cause
				}
				return nil
			})
			later := make(chan error)
			go func() { later <- second.Finish() }()
			synctest.Wait()
			for i, err := range []error{first.Finish(), <-later, commit(j, 3, 100)} {
				if err == nil || errors.Is(err, ErrFull) != errors.Is(cause, syscall.ENOSPC) {
					t.Errorf("%v: commit %d ends with %v", cause, i+1, err)
				}
			}
			if tokens, corruption := read(t, fsys.Crash(1, nil)); !slices.Equal(tokens, []uint64{0}) || corruption != "" {
				t.Errorf("%v: tokens %v, corruption %q", cause, tokens, corruption)
			}
			if err := errors.Join(j.Release(j.Mark()), commit(j, 4, 100)); (err == nil) != errors.Is(cause, syscall.ENOSPC) {
				t.Errorf("%v: after a release: %v", cause, err)
			}
		})
	}
}
