package storage

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/storage/segment"
)

// appendToGroup appends an awaited batch to each of n new logs, as one request does.
func appendToGroup(t *testing.T, d *Dir, g *CommitGroup, n int) (logs []*Log) {
	t.Helper()
	for i := range n {
		l, err := d.Create("t", int32(i), topicID, testConfig())
		if err != nil {
			t.Fatal(err)
		}
		b, h := batch(t, 1, 10, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{Awaited: true, Group: g}); err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
	}
	return logs
}

func wantDurable(t *testing.T, logs []*Log, want int64) {
	t.Helper()
	synctest.Wait()
	for _, l := range logs {
		if got := l.DurableOffset(); got != want {
			t.Errorf("%s is durable up to %d, want %d", l.tp, got, want)
		}
	}
}

func TestCommitGroupHoldsSyncsBack(t *testing.T) {
	for name, end := range map[string]func(*CommitGroup){"Start": (*CommitGroup).Start, "Commit": (*CommitGroup).Commit} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := loaded(t, DirOptions{FS: newMem(t)})
				var g CommitGroup
				logs := appendToGroup(t, d, &g, 5)
				wantDurable(t, logs, 0)
				end(&g)
				wantDurable(t, logs, 1)
				closeClean(t, d)
			})
		})
	}
}

// A request may append to more logs than the node can keep open. It must not wait for the syncs
// that it holds back itself.
func TestCommitGroupWithFewDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := loaded(t, DirOptions{FS: newMem(t), Segments: segment.NewCache(4, slog.New(slog.DiscardHandler))})
		var g CommitGroup
		began := time.Now()
		logs := appendToGroup(t, d, &g, 10)
		g.Start()
		wantDurable(t, logs, 1)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the appends have taken %v", took)
		}
		closeClean(t, d)
	})
}

// A caller that makes its own commit is none of the directory's workers, and may come after Close.
// It must not open the journal again: that empties it, and it has acknowledged records.
func TestCommitAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys})
		var g CommitGroup
		l := appendToGroup(t, d, &g, 1)[0]
		noError(t, l.Flush(1))
		appendAwaited := func() {
			b, h := batch(t, 1, 10, 1)
			_, err := l.AppendAsLeader(b, h, LeaderAppend{Awaited: true, Group: &g})
			noError(t, err)
		}
		appendAwaited()
		g.Start()
		wantDurable(t, []*Log{l}, 2)

		appendAwaited()
		c := g.schedule() // Commit, step by step
		if c == nil || !c.prompt.join(g.due...) {
			t.Fatal("the caller makes no commit")
		}
		noError(t, d.Close(t.Context(), 1, false))
		c.commitOnce(&c.prompt)

		d = loaded(t, DirOptions{FS: fsys.Crash(0, nil)})
		if end := d.Logs()[0].End().Offset; end != 2 {
			t.Errorf("after a power failure the log ends at %d, want 2", end)
		}
		closeClean(t, d)
	})
}
