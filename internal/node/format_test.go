package node_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/node"
	"ottla/internal/observe/health"
	"ottla/test/testnode"
)

// twoDirs is a disk where a node has run on /a and /b and left a topic with a record in each of its
// partitions, of which both directories have some.
func twoDirs(t *testing.T) *vfs.Mem {
	t.Helper()
	disk := testnode.NewDisk(t)
	b, connect, err := testnode.StartOnTwoDirs(t, disk, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := connect()
	topic := c.CreateTopic("t", 4)
	for id := range int32(4) {
		c.Produce(topic, id, testnode.Batch(10))
	}
	testnode.MustClose(t, b)
	return disk
}

// ends are the log end offsets of the partitions of t, -1 for one that is offline.
func ends(t *testing.T, b *node.Node) (ends [4]int64) {
	t.Helper()
	synctest.Wait() // until they are open
	for id := range int32(4) {
		p, err := b.Broker().Replicas.GetByName("t", id)
		if err != nil {
			t.Fatal(err)
		}
		ends[id] = p.LogEndOffset()
	}
	return ends
}

// A disk that is not there does not read as an empty one. Where the node can do without, it is
// offline, with what the metadata places there.
func TestDirectoryOfMissingDisk(t *testing.T) {
	for missing, declared := range map[string]string{"/b": "", "/a": "held the only copy of the cluster's metadata"} {
		t.Run(missing, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := twoDirs(t)
				if err := disk.Rename(missing, "/elsewhere"); err != nil {
					t.Fatal(err)
				}
				b, _, err := testnode.StartOnTwoDirs(t, disk, nil)
				if (err == nil) != (declared == "") {
					t.Fatalf("the start ended with %v", err)
				}
				if err == nil {
					if got := ends(t, b); got[0]+got[1]+got[2]+got[3] != 2 {
						t.Errorf("the partitions end at %v, two of them at 1", got)
					}
					time.Sleep(time.Second)
					err = health.Ready(b.Problems())
					if offline := leaderless(b); len(offline) != 2 {
						t.Errorf("offline are %+v", offline)
					}
					testnode.MustClose(t, b)
				}
				if err == nil || !strings.Contains(err.Error(), "--format-new "+missing) {
					t.Errorf("error %q does not say what to do", err)
				}
				if _, err := disk.Stat(missing + "/meta.properties"); !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("the directory was formatted (%v)", err)
				}

				// An administrator in another directory says that it is new.
				here, err := os.Getwd()
				if err != nil {
					t.Fatal(err)
				}
				relative, err := filepath.Rel(here, missing)
				if err != nil {
					t.Fatal(err)
				}
				b, _, err = testnode.StartOnTwoDirs(t, disk, nil, relative)
				if declared != "" {
					if err == nil || !strings.Contains(err.Error(), declared) {
						t.Errorf("error %v, want one that says %q", err, declared)
					}
				} else if err != nil {
					t.Fatal(err)
				} else {
					testnode.MustClose(t, b) // at once: the metadata still names the old one
					if b, _, err = testnode.StartOnTwoDirs(t, disk, nil); err != nil {
						t.Fatalf("what the administrator said is forgotten: %v", err)
					}
					if got := ends(t, b); got[0]+got[1]+got[2]+got[3] != 2 {
						t.Errorf("the partitions end at %v, two of them at 1", got)
					}
					time.Sleep(time.Second) // until the controller knows where the partitions are now
					testnode.MustClose(t, b)
				}

				// The disk is mounted again.
				if err := errors.Join(disk.RemoveAll(missing), disk.Rename("/elsewhere", missing)); err != nil {
					t.Fatal(err)
				}
				b, _, err = testnode.StartOnTwoDirs(t, disk, nil)
				if declared == "" { // the new one has the partitions now
					if err == nil || !strings.Contains(err.Error(), "which is none of log.dirs") {
						t.Errorf("with the old disk instead of the new one: %v", err)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				defer testnode.MustClose(t, b)
				if got := ends(t, b); got != [4]int64{1, 1, 1, 1} {
					t.Errorf("the partitions end at %v", got)
				}
			})
		})
	}
}

// The partitions of a disk that was replaced begin anew, and have leaders again.
func TestPartitionsOfReplacedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := twoDirs(t)
		if err := disk.RemoveAll("/b"); err != nil {
			t.Fatal(err)
		}
		b, _, err := testnode.StartOnTwoDirs(t, disk, nil, "/b")
		if err != nil {
			t.Fatal(err)
		}
		defer testnode.MustClose(t, b)
		time.Sleep(time.Second) // until the controller knows where the partitions are now
		if offline := leaderless(b); len(offline) > 0 {
			t.Errorf("offline are %+v", offline)
		}
	})
}

// TestMetadataLogIsElsewhere: two disks are swapped, log.dirs gets another order, or the key
// metadata.log.dir is lost. The node must not begin a new metadata log, to which all partitions
// would be strays.
func TestMetadataLogIsElsewhere(t *testing.T) {
	for _, test := range []struct {
		name     string
		moved    [][2]string // from where, and to where
		settings map[string]string
	}{
		{"swapped disks", [][2]string{{"/a", "/x"}, {"/b", "/a"}, {"/x", "/b"}}, nil},
		{"another order", nil, map[string]string{"log.dirs": "/b,/a"}},
		{"in none of log.dirs", [][2]string{{"/a/__cluster_metadata-0", "/log"}, {"/a/ottla-voter", "/voter"}}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := twoDirs(t)
				for _, m := range test.moved {
					if err := disk.Rename(m[0], m[1]); err != nil {
						t.Fatal(err)
					}
				}
				b, _, err := testnode.StartOnTwoDirs(t, disk, test.settings)
				if err == nil {
					testnode.MustClose(t, b)
				}
				if err == nil || !strings.Contains(err.Error(), "metadata.log.dir") {
					t.Errorf("error %v does not say what to do", err)
				}
				for _, m := range slices.Backward(test.moved) {
					if err := disk.Rename(m[1], m[0]); err != nil {
						t.Fatal(err)
					}
				}
				if b, _, err = testnode.StartOnTwoDirs(t, disk, nil); err != nil {
					t.Fatal(err)
				}
				if got := ends(t, b); got != [4]int64{1, 1, 1, 1} {
					t.Errorf("afterwards the partitions end at %v", got)
				}
				testnode.MustClose(t, b)
			})
		})
	}
}

func TestDirectoryWithoutMetaProperties(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := twoDirs(t)
		for _, dir := range []string{"/a", "/b"} {
			if err := disk.Remove(dir + "/meta.properties"); err != nil {
				t.Fatal(err)
			}
			b, _, err := testnode.StartOnTwoDirs(t, disk, nil, "/a", "/b")
			if err == nil {
				testnode.MustClose(t, b)
				t.Fatal("it started")
			}
			if !strings.Contains(err.Error(), "no meta.properties") && !strings.Contains(err.Error(), "only copy") {
				t.Errorf("error %q", err)
			}
		}
	})
}

func TestFormatNewNamesNoDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _, err := testnode.StartOnTwoDirs(t, testnode.NewDisk(t), nil, "/c")
		if err == nil {
			testnode.MustClose(t, b)
		}
		if err == nil || !strings.Contains(err.Error(), "none of this node's log directories") {
			t.Errorf("error %v", err)
		}
	})
}

// A first start that the power ends at any moment goes on with the next.
func TestFirstStartInterrupted(t *testing.T) {
	errPower := errors.New("the power was cut")
	for stop, ended := 1, false; !ended; stop++ {
		synctest.Test(t, func(t *testing.T) {
			disk := testnode.NewDisk(t)
			if err := disk.SyncDir("/"); err != nil {
				t.Fatal(err)
			}
			var after *vfs.Mem
			n := 0
			cut := make(chan struct{}, 1)
			cut <- struct{}{}
			disk.Inject(func(op vfs.Op) error {
				<-cut
				defer func() { cut <- struct{}{} }()
				if strings.Contains(op.Path, "__cluster_metadata-0") {
					return nil // the quorum's own tests interrupt that
				}
				if n++; n == stop {
					after = disk.Crash(1, nil)
				}
				if after != nil {
					return errPower
				}
				return nil
			})
			b, _, err := testnode.StartOnTwoDirs(t, disk, nil)
			if err == nil {
				_ = b.Close() // the power is out, or it was never cut
			}
			if after == nil {
				ended = true
				return
			}
			b, _, err = testnode.StartOnTwoDirs(t, after, nil)
			if err != nil {
				t.Fatalf("after a cut at operation %d: %v", stop, err)
			}
			testnode.MustClose(t, b)
			if _, err := after.Stat("/a/.ottla-first-start"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the mark of the first start is left (%v)", err)
			}
		})
	}
}

// The disk of /b is mounted after the first start. Later it is not, and what that start left at the
// mount point shows.
func TestUnderTheMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		b, _, err := testnode.StartOnTwoDirs(t, disk, nil)
		if err != nil {
			t.Fatal(err)
		}
		testnode.MustClose(t, b)
		if err := disk.Rename("/b", "/under"); err != nil { // mount
			t.Fatal(err)
		}
		b, connect, err := testnode.StartOnTwoDirs(t, disk, nil, "/b")
		if err != nil {
			t.Fatal(err)
		}
		c := connect()
		topic := c.CreateTopic("t", 4)
		for id := range int32(4) {
			c.Produce(topic, id, testnode.Batch(10))
		}
		time.Sleep(time.Second) // until the controller knows where the partitions are
		testnode.MustClose(t, b)
		if err := errors.Join(disk.Rename("/b", "/disk"), disk.Rename("/under", "/b")); err != nil { // unmounted
			t.Fatal(err)
		}
		b, _, err = testnode.StartOnTwoDirs(t, disk, nil)
		if err == nil {
			defer testnode.MustClose(t, b)
			t.Errorf("it started, and the partitions end at %v", ends(t, b))
		} else if !strings.Contains(err.Error(), "which is none of log.dirs") {
			t.Error(err)
		}
	})
}

// A disk that fails while a node starts, or cannot be written to, costs what is on it and nothing
// else. Once it is mended all is there.
func TestDirectoryFailsAtStart(t *testing.T) {
	for name, failure := range map[string]func(op vfs.Op) error{
		"nothing can be read": func(vfs.Op) error { return syscall.EIO },
		"read-only": func(op vfs.Op) error {
			if slices.Contains([]vfs.OpKind{vfs.OpLock, vfs.OpWrite, vfs.OpRemove, vfs.OpRename, vfs.OpMkdir}, op.Kind) {
				return syscall.EROFS
			}
			return nil
		},
		"a log cannot be read": func(op vfs.Op) error {
			if strings.HasSuffix(op.Path, ".log") {
				return syscall.EIO
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := twoDirs(t)
				disk.Inject(func(op vfs.Op) error {
					if strings.HasPrefix(op.Path, "/b") {
						return failure(op)
					}
					return nil
				})
				b, connect, err := testnode.StartOnTwoDirs(t, disk, nil)
				if err != nil {
					t.Fatal(err)
				}
				if got := ends(t, b); got[0]+got[1]+got[2]+got[3] != 2 {
					t.Errorf("the partitions end at %v, two of them at 1", got)
				}
				c := connect()
				topic := c.CreateTopic("new", 2)
				c.Produce(topic, 0, testnode.Batch(10))
				c.Produce(topic, 1, testnode.Batch(10))
				_ = b.Close() // which may report the disk
				disk.Inject(nil)
				if b, _, err = testnode.StartOnTwoDirs(t, disk, nil); err != nil {
					t.Fatal(err)
				}
				defer testnode.MustClose(t, b)
				if got := ends(t, b); got != [4]int64{1, 1, 1, 1} {
					t.Errorf("with the disk mended, the partitions end at %v", got)
				}
				if problems := b.Problems(); len(problems) > 0 {
					t.Errorf("with the disk mended: %+v", problems)
				}
			})
		})
	}
}

// A node whose one disk is not mounted and whose other one fails does not take this for its first
// start.
func TestNoDirectoryTells(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := twoDirs(t)
		if err := disk.Rename("/a", "/elsewhere"); err != nil {
			t.Fatal(err)
		}
		testnode.BreakDisk(disk, "/b")
		b, _, err := testnode.StartOnTwoDirs(t, disk, nil)
		if err == nil {
			testnode.MustClose(t, b)
		}
		if err == nil || !strings.Contains(err.Error(), "no log directory has a cluster id") {
			t.Errorf("the start ended with %v", err)
		}
		if _, err := disk.Stat("/a/meta.properties"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the directory was formatted (%v)", err)
		}
	})
}

// leaderless returns the partitions of a lone node that have no leader, and so no in-sync replica.
func leaderless(b *node.Node) (names []string) {
	for topic := range b.View().Image().Topics() {
		for id, p := range topic.Partitions() {
			if p.Leader == metadata.NoLeader || len(p.ISR) < len(p.Replicas) {
				names = append(names, fmt.Sprintf("%s-%d", topic.Name, id))
			}
		}
	}
	return names
}
