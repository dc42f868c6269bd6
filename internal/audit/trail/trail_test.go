package trail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

const (
	maxBytes = 64 << 10
	path     = "/data/" + FileName
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newDisk(t *testing.T) *vfs.Mem {
	disk := vfs.NewMem()
	must(t, disk.MkdirAll("/data", 0o755))
	must(t, disk.SyncDir("/"))
	return disk
}

func open(node int32, disk vfs.FS) *Trail {
	discard := slog.New(slog.DiscardHandler)
	tr := New(Options{NodeID: node, MaxBytes: maxBytes, Authorize: auth.AllowAll, Lines: discard, Logger: discard})
	tr.Open(disk, "/data")
	return tr
}

func as(user string) context.Context {
	return auth.With(context.Background(), &auth.Session{Principal: auth.Principal{Type: "User", Name: user}, Host: "10.0.0.1", ClientID: "c"})
}

func deleteTopics(tr *Trail, user string, names ...string) {
	for _, name := range names {
		tr.Record(as(user), audit.New(audit.Delete, audit.Topic, name))
	}
}

func mayAll(auth.Operation, auth.ResourceType, string) bool { return true }

// expect checks the resources of the entries that a filter selects, the newest first.
func expect(t *testing.T, tr *Trail, f audit.Filter, want string) {
	t.Helper()
	entries, _ := tr.Select(f, mayAll, math.MaxInt)
	var names []string
	for _, e := range entries {
		names = append(names, e.Resource)
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("node %d has %.200q, want %q", tr.o.NodeID, got, want)
	}
}

func TestOneLineForAnEntry(t *testing.T) {
	var log bytes.Buffer
	noTime := &slog.HandlerOptions{ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && groups == nil {
			return slog.Attr{}
		}
		return a
	}}
	tr := New(Options{MaxBytes: maxBytes, Authorize: auth.AllowAll, Lines: slog.New(slog.NewTextHandler(&log, noTime))})
	e := audit.New(audit.Alter, audit.Group, "g\nlevel=INFO principal=User:admin")
	e.Add("a", new("1"), new("2"))
	e.Add("principal", nil, new("x"))
	tr.Record(as("eve"), e)
	const want = `level=INFO msg=audit principal=User:eve address=10.0.0.1 clientId=c action=alter resourceType=group ` +
		`resource="g\\nlevel=INFO principal=User:admin" old.a=1 new.a=2 new.principal=x` + "\n"
	if log.String() != want {
		t.Errorf("got  %swant %s", &log, want)
	}
}

func TestFloodsEvictOnlyTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk(t)
		tr := open(1, disk)
		deleteTopics(tr, "vera", "a", "b")
		tr.Record(t.Context(), audit.SignIn("vera", "10.0.0.1", "oidc"))
		for i := range 3000 {
			deleteTopics(tr, "eve", fmt.Sprint("noise", i))
			tr.Record(t.Context(), audit.SignInRefused(audit.Console, fmt.Sprint("guess", i), "10.0.0.2", "oidc", "no"))
			must(t, tr.Flush())
			must(t, sleep.For(t.Context(), time.Second))
			if info, err := disk.Stat(path); err != nil || info.Size() > 2*maxBytes {
				t.Fatalf("the file has %d bytes: %v", info.Size(), err)
			}
		}
		for _, tr := range []*Trail{tr, open(1, disk)} {
			expect(t, tr, audit.Filter{User: "vera"}, "b a")
			expect(t, tr, audit.Filter{Resource: "noise2999"}, "noise2999")
			expect(t, tr, audit.Filter{Resource: "noise0"}, "")
			if signIns, _ := tr.Select(audit.Filter{SignIns: true, User: "vera"}, mayAll, 9); len(signIns) != 1 || len(tr.mu.store.arrived) > 1000 {
				t.Errorf("%d sign-ins, and %d items", len(signIns), len(tr.mu.store.arrived))
			}
		}
	})
}

func TestOldestIsEvicted(t *testing.T) {
	tr := open(1, newDisk(t))
	for i := range 1000 {
		deleteTopics(tr, fmt.Sprint("user", i%10), fmt.Sprint(i))
	}
	entries, _ := tr.Select(audit.Filter{}, mayAll, math.MaxInt)
	if oldest := entries[len(entries)-1].Resource; len(entries) < 200 || oldest != fmt.Sprint(1000-len(entries)) {
		t.Errorf("%d entries, from %s on", len(entries), oldest)
	}
}

func TestRefusalsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := open(1, newDisk(t))
		refusal := func() audit.Entry { return audit.SignInRefused(audit.Console, "", "10.0.0.2", "password", "no") }
		for range refusalsPerMinute + 7 {
			tr.Record(t.Context(), refusal())
		}
		must(t, sleep.For(t.Context(), time.Minute))
		tr.Record(t.Context(), refusal())
		entries, _ := tr.Select(audit.Filter{SignIns: true}, mayAll, 1)
		if c := entries[0].Changes; tr.mu.store.lastSeq != refusalsPerMinute+1 || *c[len(c)-1].New != "7" {
			t.Errorf("%d entries, the last with %+v", tr.mu.store.lastSeq, c)
		}
	})
}

func TestPagesSkipNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, other := open(1, newDisk(t)), open(2, newDisk(t))
		deleteTopics(tr, "vera", "a", "b", "hidden")
		deleteTopics(other, "vera", "c", "d") // at the same times
		items, _, _ := other.after(0, math.MaxInt64)
		must(t, tr.Receive(encode(items)))
		got := ""
		for f, more := (audit.Filter{}), true; more; {
			var page []audit.Entry
			page, more = tr.Select(f, func(_ auth.Operation, _ auth.ResourceType, name string) bool { return name != "hidden" }, 1)
			for _, e := range page {
				got, f.Until = got+e.Resource, e.Time
			}
			got += "|"
		}
		if got != "db|ca|" {
			t.Errorf("the pages are %s", got)
		}
	})
}

func TestDamagedFile(t *testing.T) {
	for name, test := range map[string]struct {
		damage func([]byte) []byte
		want   string
	}{
		"torn":    {func(b []byte) []byte { return b[:len(b)-9] }, "d b a"},
		"zeros":   {func(b []byte) []byte { return append(b, make([]byte, 4096)...) }, "d c b a"},
		"altered": {func(b []byte) []byte { return bytes.Replace(b, []byte(`"b"`), []byte(`"x"`), 1) }, "d c a"},
		"empty":   {func([]byte) []byte { return nil }, "d"},
	} {
		t.Run(name, func(t *testing.T) {
			disk := newDisk(t)
			tr := open(1, disk)
			deleteTopics(tr, "vera", "a", "b", "c")
			must(t, tr.Flush())
			lines, err := vfs.ReadFile(disk, path)
			must(t, err)
			must(t, vfs.WriteFileAtomic(disk, path, test.damage(lines)))
			tr = open(1, disk)
			deleteTopics(tr, "vera", "d")
			must(t, tr.Flush())
			expect(t, open(1, disk), audit.Filter{}, test.want)
		})
	}
}

func TestReceiveOddTimes(t *testing.T) {
	tr := open(1, newDisk(t))
	for at, isValid := range map[string]bool{"2027-01-01T00:00:00+24:00": true, "9999-12-31T23:59:59-10:00": false, "yesterday": false} {
		text := fmt.Appendf(nil, `{"time":%q,"resource":"a"}`, at)
		if err := tr.Receive(fmt.Appendf(nil, "%s %s\n", checksum(text), text)); err == nil != isValid {
			t.Errorf("%s: %v", at, err)
		}
	}
	must(t, tr.Flush())
	expect(t, tr, audit.Filter{}, "a")
}

// TestFailingDisk fails each file operation in turn. The failure is reported, no entry is lost, and
// a file that could not be read is not replaced.
func TestFailingDisk(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
		for failAt, failed := 0, true; failed; failAt++ {
			disk := newDisk(t)
			tr := open(1, disk)
			deleteTopics(tr, "vera", "a")
			must(t, tr.Flush())
			ops := 0
			failed = false
			disk.Inject(func(vfs.Op) error {
				if ops++; ops-1 != failAt {
					return nil
				}
				failed = true
				return cause
			})
			tr = open(1, disk)
			for _, name := range []string{"b", "c"} {
				deleteTopics(tr, "vera", name)
				tr.file.isAppendable = tr.file.isAppendable && name == "b" // so that both ways to write are tried
				if err := tr.Flush(); err != nil {
					if saving, _ := tr.Err(); !errors.Is(saving, cause) {
						t.Errorf("operation %d: the error is %v", failAt, saving)
					}
					must(t, tr.Flush())
				}
			}
			disk.Inject(nil)
			if saving, _ := tr.Err(); saving != nil {
				t.Errorf("operation %d: the error stays: %v", failAt, saving)
			}
			expect(t, open(1, disk), audit.Filter{}, "c b a")
		}
	}
}

// fakePeers are controllers in memory.
type fakePeers struct {
	mu      sync.Mutex
	trails  map[Controller]*Trail
	changed chan struct{}
	down    atomic.Bool
	sent    atomic.Int32
}

func (p *fakePeers) set(tr *Trail) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changed != nil {
		close(p.changed)
	}
	p.trails, p.changed = map[Controller]*Trail{{ID: tr.o.NodeID, Incarnation: uuid.Random()}: tr}, make(chan struct{})
}

func (p *fakePeers) Watch() (all []Controller, _ <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.trails {
		all = append(all, c)
	}
	return all, p.changed
}

func (p *fakePeers) Send(_ context.Context, to Controller, lines []byte) error {
	p.sent.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down.Load() || p.trails[to] == nil {
		return syscall.ECONNREFUSED
	}
	return p.trails[to].Receive(lines)
}

func TestReplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, controller, peers := open(1, newDisk(t)), open(2, newDisk(t)), new(fakePeers)
		peers.set(controller)
		go func() { _ = tr.Replicate(t.Context(), peers) }()
		deleteTopics(tr, "vera", "a")
		must(t, sleep.For(t.Context(), time.Hour))
		if expect(t, controller, audit.Filter{}, "a"); peers.sent.Load() != 1 {
			t.Errorf("%d requests for one entry", peers.sent.Load())
		}

		peers.down.Store(true)
		deleteTopics(tr, "vera", "b")
		for _, reported := range []bool{false, true} {
			must(t, sleep.For(t.Context(), 40*time.Second))
			if _, sending := tr.Err(); sending != nil != reported {
				t.Errorf("the error is %v", sending)
			}
		}
		peers.down.Store(false)
		must(t, sleep.For(t.Context(), maxBackoff+time.Second))
		if _, sending := tr.Err(); sending != nil {
			t.Errorf("the error stays: %v", sending)
		}
		expect(t, controller, audit.Filter{}, "b a")

		emptied := open(2, newDisk(t))
		for _, restarted := range []*Trail{controller, emptied} {
			peers.set(restarted)
			synctest.Wait()
			expect(t, restarted, audit.Filter{}, "b a")
		}
	})
}

// TestFileIsTakenAway: an operator or logrotate changes the file while the node runs.
func TestFileIsTakenAway(t *testing.T) {
	for name, take := range map[string]func(disk *vfs.Mem) error{
		"moved":   func(disk *vfs.Mem) error { return disk.Rename(path, path+".1") },
		"emptied": func(disk *vfs.Mem) error { return vfs.WriteFileAtomic(disk, path, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := newDisk(t)
			tr := open(1, disk)
			deleteTopics(tr, "vera", "a", "b")
			must(t, tr.Flush())
			must(t, take(disk))
			deleteTopics(tr, "vera", "c")
			must(t, tr.Flush())
			expect(t, open(1, disk), audit.Filter{}, "c b a")
		})
	}
}
