package tiered

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
)

// openLogDir returns a log directory that is loaded, and closed at the end of the test.
func openLogDir(t *testing.T, disk vfs.FS, name string) *storage.Dir {
	t.Helper()
	d, err := storage.OpenDir(t.Context(), storage.DirOptions{FS: disk, Path: name, NodeID: 1, JournalBytes: 64 << 10})
	if err == nil {
		t.Cleanup(func() { _ = d.Close(context.Background(), 1, false) })
		err = d.Format("cluster", 1)
	}
	if err == nil {
		_, err = d.Load(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// A cachedTopic has cachedExtents extents in the store, each of two batches with one record.
type cachedTopic struct {
	pluginTopic
	t      *testing.T
	disk   *vfs.Mem
	dirs   []*storage.Dir // /a and /b
	object []byte
	batch  int // bytes of each
}

const cachedExtents, cachedValue = 8, 20_000

// openCachedTopic returns a topic whose reader has memory for one extent. prepare runs before the
// reader starts.
func openCachedTopic(t *testing.T, prepare func(*cachedTopic)) *cachedTopic {
	p := &cachedTopic{t: t, disk: vfs.NewMem()}
	p.dirs = []*storage.Dir{openLogDir(t, p.disk, "/a"), openLogDir(t, p.disk, "/b")}
	_, _, p.object = storedExtent(t, slices.Repeat([]int{cachedValue}, 2*cachedExtents)...)
	p.batch = len(p.object) / (2 * cachedExtents)
	prepare(p)
	p.pluginTopic = openPluginTopicIn(t, p.disk, int64(2*p.batch), p.dirs...)
	r, s := p.reader, *p.segment
	r.o.Store, s.Size = emptyStore(), int64(len(p.object))
	if err := r.o.Store.Put(t.Context(), s.String()+LogSuffix, bytes.NewReader(p.object), s.Size); err != nil {
		t.Fatal(err)
	}
	c := &contents{Segment: &s}
	for i := range int64(cachedExtents) {
		c.extents = append(c.extents, extent{first: 2*i + 1, pos: 2 * i * int64(p.batch)}) // so offset 2*i is sought in the extent before
	}
	r.contents.get(s.ID, contentsSize, func(context.Context) (*contents, error) { return c, nil }, func() {})
	return p
}

// fetch returns the batch at an offset, which has to arrive within a time and without an error.
func (p *cachedTopic) fetch(offset int64, within time.Duration) storage.Slice {
	p.t.Helper()
	for end := time.Now().Add(within); ; time.Sleep(10 * time.Millisecond) {
		s, _, err := p.reader.Read(p.log, offset, 1, p.log.End(), true)
		if time.Now().After(end) || err != nil && !errors.Is(err, storage.ErrRemote) {
			p.t.Fatalf("offset %d has not arrived within %v: %v", offset, within, err)
		}
		if err == nil {
			return s
		}
	}
}

// expect reads the offsets [from, to), each within a time, and compares them with the store's.
func (p *cachedTopic) expect(from, to int64, within time.Duration) {
	p.t.Helper()
	for offset := from; offset < to; offset++ {
		s := p.fetch(offset, within)
		var got bytes.Buffer
		_, err := s.SendRange(&got, 0, s.Size())
		if s.Release(); err != nil || !bytes.Equal(got.Bytes(), p.object[int(offset)*p.batch:][:p.batch]) {
			p.t.Fatalf("offset %d is not as it was stored: %v", offset, err)
		}
	}
	synctest.Wait()
}

func (p *cachedTopic) expectAll(within time.Duration) {
	p.t.Helper()
	p.expect(0, 2*cachedExtents, within)
}

// files returns the paths of the cached files in a log directory.
func (p *cachedTopic) files(dir string) (paths []string) {
	dir = path.Join(dir, storage.RemoteCacheDir)
	entries, _ := p.disk.Crash(1, nil).ReadDir(dir) // it may be missing
	for _, e := range entries {
		paths = append(paths, path.Join(dir, e.Name()))
	}
	return paths
}

// inCache has hook decide the operations on the cache's files whose paths have a prefix.
func (p *cachedTopic) inCache(prefix string, hook func(vfs.Op) error) {
	p.disk.Inject(func(op vfs.Op) error {
		if strings.HasPrefix(op.Path, prefix) && strings.Contains(op.Path, storage.RemoteCacheDir) {
			return hook(op)
		}
		return nil
	})
}

// leave shrinks the disk until so many bytes are free, and waits until the directories know it.
func (p *cachedTopic) leave(bytes int) {
	total, free, _ := p.disk.Space("/")
	p.disk.SetCapacity(total - free + uint64(bytes))
	time.Sleep(2 * time.Second)
}

func (p *cachedTopic) memoryUsed() int64 {
	c := p.reader.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.memoryUsed
}

// Whichever operation fails or hangs on one disk, or on all, readers get their records and no
// error. The directory is used again later.
func TestCacheDiskFails(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpOpen, vfs.OpMkdir, vfs.OpWrite, vfs.OpPrefetch, vfs.OpRemove} {
		for _, c := range []struct {
			name, prefix string
			hangs        bool
		}{{"fails", "/a", false}, {"hangs", "/a", true}, {"fails everywhere", "/", false}, {"hangs everywhere", "/", true}} {
			t.Run(string(kind)+" "+c.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var met atomic.Bool
					repaired, repair := context.WithCancel(t.Context())
					p := openCachedTopic(t, func(p *cachedTopic) {
						p.inCache(c.prefix, func(op vfs.Op) error {
							if op.Kind != kind && (kind != vfs.OpPrefetch || op.Kind != vfs.OpRead) || repaired.Err() != nil {
								return nil
							}
							if met.Store(true); !c.hangs {
								return syscall.EIO
							}
							if op.Kind != vfs.OpRead { // which the page cache serves
								<-repaired.Done()
							}
							return nil
						})
					})
					defer repair()
					for range 2 {
						p.expectAll(2*diskTimeout + time.Second)
						p.disk.DropCaches()
					}
					if !met.Load() || c.prefix == "/a" && len(p.files("/b")) == 0 {
						t.Errorf("the fault was met: %t; the other directory has %v", met.Load(), p.files("/b"))
					}
					repair()
					p.dirs[1].TakeOffline(syscall.EIO)
					time.Sleep(suspension)
					p.reader.pieces.expire(time.Now())
					synctest.Wait()
					if p.expectAll(time.Second); len(p.files("/a")) != cachedExtents {
						t.Errorf("after its repair the directory has %v", p.files("/a"))
					}
				})
			})
		}
	}
}

// The failure of one file breaks no response that is being sent from another.
func TestResponseSurvivesCacheFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(*cachedTopic) {})
		sending := p.fetch(0, time.Second)
		defer sending.Release()
		p.inCache("/a", func(op vfs.Op) error {
			if op.Kind == vfs.OpWrite {
				return syscall.EIO
			}
			return nil
		})
		p.expectAll(time.Second)
		var got bytes.Buffer
		if _, err := sending.SendRange(&got, 0, sending.Size()); err != nil || !bytes.Equal(got.Bytes(), p.object[:p.batch]) || len(p.files("/a")) > 0 {
			t.Errorf("the response has %d bytes and ends with %v; the failed directory has %v", got.Len(), err, p.files("/a"))
		}
	})
}

// A log directory that is offline at the start is never touched, and one that fails later is left.
func TestCacheAvoidsOfflineDirs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(p *cachedTopic) {
			p.dirs[0].TakeOffline(syscall.EIO)
			p.inCache("/a", func(op vfs.Op) error {
				t.Errorf("%+v in an offline directory", op)
				return nil
			})
		})
		if p.expectAll(time.Second); len(p.files("/b")) != cachedExtents || p.memoryUsed() > 0 {
			t.Errorf("the other directory has %v, and the memory %d bytes", p.files("/b"), p.memoryUsed())
		}
		p.dirs[1].TakeOffline(syscall.EIO)
		if p.expectAll(time.Second); len(p.files("/b")) > 0 {
			t.Errorf("a failed directory has %v", p.files("/b"))
		}
	})
}

// A start removes what an earlier process has cached, in each directory.
func TestCacheStartsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := path.Join("/b", storage.RemoteCacheDir)
		p := openCachedTopic(t, func(p *cachedTopic) {
			if err := errors.Join(p.disk.MkdirAll(dir, 0o755), vfs.WriteFileAtomic(p.disk, dir+"/old.tmp", []byte("x"))); err != nil {
				t.Fatal(err)
			}
		})
		if _, err := p.disk.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the old cache is there: %v", err)
		}
	})
}

// Without a disk, one extent of memory serves two readers far apart, at full speed.
func TestCacheInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(p *cachedTopic) { p.leave(1000) })
		p.expectAll(time.Second)
		for offset := int64(0); offset < cachedExtents; offset += 2 {
			p.expect(offset, offset+2, time.Second)
			p.expect(cachedExtents+offset, cachedExtents+offset+2, time.Second)
			if used := p.memoryUsed(); used != int64(2*p.batch) {
				t.Errorf("%d bytes are in memory, want one extent", used)
			}
		}
		if files := append(p.files("/a"), p.files("/b")...); len(files) > 0 {
			t.Errorf("a full disk has %v", files)
		}
	})
}

// A consumer that reads nothing keeps an extent in memory, but only for a while. It counts so long.
func TestStalledConsumerLosesMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(p *cachedTopic) { p.leave(1000) })
		stalled := p.fetch(0, time.Second)
		defer stalled.Release()
		began := time.Now()
		p.expect(5, 6, pieceHold+sendTimeout+time.Second)
		if _, err := stalled.SendRange(new(bytes.Buffer), 0, stalled.Size()); err == nil || time.Since(began) < sendTimeout {
			t.Errorf("another extent is in memory after %v, and the stalled response ends with %v", time.Since(began), err)
		}
	})
}

// The cache takes a quarter of the free space. Records get that too, even from a stalled response.
func TestCacheCostsNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log *storage.Log
		var free int
		p := openCachedTopic(t, func(p *cachedTopic) {
			var err error
			if log, err = p.dirs[0].Create("live", 0, uuid.Random(), storage.DefaultLogConfig()); err != nil {
				t.Fatal(err)
			}
			p.dirs, free = p.dirs[:1], len(p.object)+1000
			p.leave(free)
		})
		if p.expectAll(time.Second); len(p.files("/a")) != cachedExtents/4 {
			t.Errorf("the disk has space for %d extents, and %d are cached", cachedExtents, len(p.files("/a")))
		}
		stalled := p.fetch(2*cachedExtents-1, time.Second)
		defer stalled.Release()
		file, err := p.disk.Open(slices.Max(p.files("/a")))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		for log.Size() < int64(free)*3/4 {
			b := slices.Clone(p.object[:p.batch])
			h, err := record.ParseHeader(b)
			if err == nil {
				_, err = log.AppendAsLeader(b, h, storage.LeaderAppend{LeaderEpoch: 1})
			}
			if err != nil {
				t.Fatalf("after %d of %d bytes: %v", log.Size(), free, err)
			}
		}
		if size, err := file.Size(); size > 0 || err != nil || len(p.files("/a")) > 0 {
			t.Errorf("the cache has %v, and an open file %d bytes: %v", p.files("/a"), size, err)
		}
		p.expectAll(time.Second)
	})
}

// No change of a cached file reaches a reader, in records or in headers, whether or not the system
// tells that the bytes come from the disk.
func TestCorruptCacheIsNotServed(t *testing.T) {
	flip := func(pos int64) func(vfs.File) error {
		return func(f vfs.File) error {
			var b [1]byte
			_, err := f.ReadAt(b[:], pos)
			_, writeErr := f.WriteAt([]byte{b[0] ^ 1}, pos)
			return errors.Join(err, writeErr)
		}
	}
	for name, damage := range map[string]func(vfs.File) error{
		"base offset": flip(7), "length": flip(10), "leader epoch": flip(15), "value": flip(cachedValue / 2), "second batch": flip(cachedValue * 3 / 2),
		"truncation": func(f vfs.File) error { return f.Truncate(100) },
	} {
		for _, tells := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				p := openCachedTopic(t, func(*cachedTopic) {})
				p.expectAll(time.Second)
				for _, file := range p.files("/a") {
					f, err := p.disk.OpenReadWrite(file)
					if err != nil || errors.Join(damage(f), f.Close()) != nil {
						t.Fatalf("%s cannot be damaged", file)
					}
				}
				if tells {
					p.disk.DropCaches()
				} else {
					time.Sleep(freshFor)
				}
				if p.expectAll(time.Second); len(p.files("/a")) > 0 || len(p.files("/b")) != cachedExtents {
					t.Errorf("%s: the corrupt directory has %v, and the other %v", name, p.files("/a"), p.files("/b"))
				}
			})
		}
	}
}

// Fresh bytes are not read for a check, and bytes from the disk only once.
func TestCacheVerifiesOnlyMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var verified atomic.Int64
		p := openCachedTopic(t, func(p *cachedTopic) {
			p.inCache("/", func(op vfs.Op) error {
				if op.Kind == vfs.OpPrefetch {
					verified.Add(int64(op.Bytes))
				}
				return nil
			})
		})
		if p.expectAll(time.Second); verified.Load() != 0 {
			t.Errorf("%d fresh bytes were verified", verified.Load())
		}
		p.disk.DropCaches()
		if p.expectAll(time.Second); verified.Load() != int64(len(p.object)) {
			t.Errorf("%d of %d bytes from the disk were verified", verified.Load(), len(p.object))
		}
	})
}

// A write after an evicted page loads that page, so no later read would miss it.
func TestWriteAfterEvictedPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(*cachedTopic) {})
		file, err := p.reader.cache.allocate(t.Context(), cacheName{}, 200, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer file.discard()
		f, err := file.Create(segment.LogSuffix)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		b := p.object[:100]
		_, first := f.WriteAt(b, 0)
		file.blocks.add(100, crc32.Checksum(b, castagnoli))
		flip := p.disk.Flip(file.path, 50, 1)
		p.disk.DropCaches()
		_, second := f.WriteAt(b, 100)
		if err := errors.Join(first, flip, second); err != nil {
			t.Fatal(err)
		}
		f.(*diskHandle).File.Prefetch(0, 200) // as the kernel has for the write
		if _, err := f.ReadAt(make([]byte, 100), 0); !errors.Is(err, ErrNotCached) {
			t.Errorf("the corrupt page is read: %v", err)
		}
	})
}

// The block after the one that a read begins in is verified too.
func TestWholeRangeIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(*cachedTopic) {})
		_, c, object := storedExtent(t, minChunk, minChunk)
		c.Segment = new(*p.segment)
		c.Size = int64(len(object))
		if err := p.reader.o.Store.Put(t.Context(), c.String()+LogSuffix, bytes.NewReader(object), c.Size); err != nil {
			t.Fatal(err)
		}
		piece, err := p.reader.pieces.await(t.Context(), p.reader.fetch(c, 0))
		if err != nil {
			t.Fatal(err)
		}
		object[len(object)-1] ^= 1
		f, err := p.disk.OpenReadWrite(piece.file.path)
		if err == nil {
			_, err = f.WriteAt(object, 0)
		}
		if err != nil || f.Close() != nil {
			t.Fatal(err)
		}
		p.disk.DropCaches()
		s, err := storage.SliceOf(piece.Segment, 0, math.MaxInt64, len(object), true)
		if err == nil {
			defer s.Release()
			_, err = s.SendRange(io.Discard, 0, s.Size())
		}
		if !errors.Is(err, ErrNotCached) {
			t.Errorf("a range with a corrupt end is read: %v", err)
		}
	})
}

// A file that is created while its directory is emptied does not stay there.
func TestCacheFileOfEmptiedDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(*cachedTopic) {})
		c := p.reader.cache
		f := c.claim(c.dirs[0], cacheName{}, 1)
		defer f.discard()
		p.inCache("/a", func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen {
				time.Sleep(time.Second)
			}
			return nil
		})
		time.AfterFunc(time.Millisecond, func() { f.dir.fail(syscall.EIO) })
		if _, err := f.Create(segment.LogSuffix); !errors.Is(err, ErrNotCached) || len(p.files("/a")) > 0 {
			t.Errorf("the creation ends with %v, and the directory has %v", err, p.files("/a"))
		}
	})
}

// The close of an evicted file begins its removal, also while the cache is being closed.
func TestCacheClosesWithEvictedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(*cachedTopic) {})
		c := p.reader.cache
		f := c.claim(c.dirs[0], cacheName{}, 1)
		handle, err := f.Create(segment.LogSuffix)
		if err != nil {
			t.Fatal(err)
		}
		f.discard()
		f.dir.tidy(func() error { // another file is before it
			time.Sleep(time.Second)
			return nil
		})
		synctest.Wait()
		if err := handle.Close(); err != nil {
			t.Fatal(err)
		}
		// A failed test would hang in its clean-up, so another goroutine ends the process.
		defer time.AfterFunc(diskTimeout, func() { panic("the cache does not close") }).Stop()
		c.close()
		if left := p.files("/a"); len(left) > 0 {
			t.Errorf("the directory still has %v", left)
		}
	})
}

func TestClosedReaderReleasesCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openCachedTopic(t, func(*cachedTopic) {})
		open := func() []string {
			return slices.DeleteFunc(p.disk.OpenFiles(), func(name string) bool { return !strings.Contains(name, storage.RemoteCacheDir) })
		}
		p.expectAll(time.Second)
		if len(open()) == 0 {
			t.Fatal("the reads have left no file of the cache open")
		}
		p.reader.Close()
		if left := open(); len(left) > 0 {
			t.Errorf("a closed reader leaves these files open: %v", left)
		}
	})
}
