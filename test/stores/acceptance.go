// Package stores has the acceptance test of [objstore.Store]. The tests of objstore run it on
// in-process stores. With the build tag stores (make stores), this package runs it on third-party
// servers, followed by a broker.
package stores

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/objstore"
)

// Acceptance tests the contract of [objstore.Store] on an empty store, and leaves it empty.
//
// Like a broker, it never uses one name for both an object and a folder. Servers that are backed by
// a file system refuse that, some even after the folder was emptied.
func Acceptance(t *testing.T, s objstore.Store) {
	t.Run("PutAndGet", func(t *testing.T) { testPutAndGet(t, s) })
	t.Run("GetBeyondTheEnd", func(t *testing.T) { testGetBeyondTheEnd(t, s) })
	t.Run("List", func(t *testing.T) { testList(t, s) })
	t.Run("Delete", func(t *testing.T) { testDelete(t, s) })
	t.Run("PutIsCutOff", func(t *testing.T) { testPutIsCutOff(t, s) })
	t.Run("ListIsCutOff", func(t *testing.T) { testListIsCutOff(t, s) })
	t.Run("ManyObjects", func(t *testing.T) { testManyObjects(t, s) })
}

func testPutAndGet(t *testing.T, s objstore.Store) {
	large := make([]byte, 33<<20+5) // several parts

	_, _ = rand.NewChaCha8([32]byte{}).Read(large) // never fails
	put(t, s, "topic/0/large", large)
	put(t, s, "topic/0/empty", nil)
	put(t, s, "topic/0/small", []byte("old"))
	put(t, s, "topic/0/small", []byte("newer"))
	for _, part := range [][2]int64{{0, 1}, {0, int64(len(large))}, {16<<20 - 1, 2}, {33 << 20, 5}} {
		got, err := Get(t.Context(), s, "topic/0/large", part[0], part[1])
		if err != nil || !bytes.Equal(got, large[part[0]:part[0]+part[1]]) {
			t.Errorf("%d bytes from %d: %d others, %v", part[1], part[0], len(got), err)
		}
	}
	if got, err := Get(t.Context(), s, "topic/0/small", 0, 5); string(got) != "newer" || err != nil {
		t.Errorf("after a second Put: %q, %v", got, err)
	}
	for o, err := range s.List(t.Context(), "topic/0/large") {
		if err != nil || o.Size != int64(len(large)) || o.Modified.IsZero() {
			t.Errorf("listed as %+v, %v", o, err)
		}
	}
}

func testGetBeyondTheEnd(t *testing.T, s objstore.Store) {
	put(t, s, "short", []byte("12345"))
	if got, err := Get(t.Context(), s, "short", 3, 4); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("4 of 2 bytes: %q, %v", got, err)
	}
	if _, err := Get(t.Context(), s, "short", 9, 1); err == nil {
		t.Error("a byte behind the end was read")
	}
	if _, err := Get(t.Context(), s, "missing", 0, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing object: %v", err)
	}
}

func testList(t *testing.T, s objstore.Store) {
	names := []string{"a-b/1", "a/1", "a/2/3", "a/20", "ab", "b"} // as bytes are ordered
	for _, name := range slices.Backward(names) {
		put(t, s, name, []byte(name))
	}
	for prefix, want := range map[string][]string{
		"": names, "a": names[:5], "a/": names[1:4], "a/2": names[2:4], "a/2/": names[2:3], "c/": nil, "b/": nil,
	} {
		if diff := cmp.Diff(want, List(t, s, prefix)); diff != "" {
			t.Errorf("with prefix %q (-want +got)\n%s", prefix, diff)
		}
	}
	for o, err := range s.List(t.Context(), "a") { // a caller may stop early
		if err != nil {
			t.Error(err)
		}
		if !slices.Contains(names[:5], o.Name) {
			t.Errorf("first is %s", o.Name)
		}
		break
	}
}

func testDelete(t *testing.T, s objstore.Store) {
	put(t, s, "a/b/c", []byte("1"))
	put(t, s, "a/b/d", []byte("1"))
	for range 2 { // the second time there is none
		if err := s.Delete(t.Context(), "a/b/c"); err != nil {
			t.Fatal(err)
		}
	}
	if got := List(t, s, ""); !slices.Equal(got, []string{"a/b/d"}) {
		t.Errorf("left are %v", got)
	}
}

// A Put that fails half-way leaves nothing that anybody would find.
func testPutIsCutOff(t *testing.T, s objstore.Store) {
	broken := errors.New("disk is broken")
	if err := s.Put(t.Context(), "broken", brokenAt{20 << 20, broken}, 33<<20); !errors.Is(err, broken) {
		t.Errorf("the error is %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Put(ctx, "canceled", brokenAt{1 << 30, nil}, 33<<20); !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
	if got := List(t, s, ""); got != nil {
		t.Errorf("found %v", got)
	}
}

// brokenAt reads as zeros up to a byte, and fails there.
type brokenAt struct {
	at  int64
	err error
}

func (b brokenAt) ReadAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) > b.at {
		return 0, b.err
	}
	return len(p), nil
}

// A listing that is cut off says so. Otherwise the objects that it left out would count as missing.
func testListIsCutOff(t *testing.T, s objstore.Store) {
	put(t, s, "listed", []byte("1"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var last error
	for _, err := range s.List(ctx, "") {
		last = err
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("the error is %v", last)
	}
}

// A listing continues after its first page, which in S3 has 1,000 objects.
func testManyObjects(t *testing.T, s objstore.Store) {
	if _, ok := s.(*objstore.Directory); ok {
		t.Skip("a directory has no pages")
	}
	var want []string
	for i := range 1100 {
		want = append(want, fmt.Sprintf("%s/%d/%d", []string{"many", "many-more"}[i%2], i%11, i))
		put(t, s, want[i], []byte("1"))
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, List(t, s, "many")); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func put(t *testing.T, s objstore.Store, name string, data []byte) {
	t.Helper()
	if err := s.Put(t.Context(), name, bytes.NewReader(data), int64(len(data))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Delete(context.Background(), name); err != nil {
			t.Error(err)
		}
	})
}

// Open returns the store at an address.
func Open(t *testing.T, address string) objstore.Store {
	t.Helper()
	s, err := objstore.Open(address)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Get returns n bytes of an object, from off on.
func Get(ctx context.Context, s objstore.Store, name string, off, n int64) ([]byte, error) {
	r, err := s.Get(ctx, name, off, n)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

// List returns the sorted names that [objstore.Store.List] yields.
func List(t *testing.T, s objstore.Store, prefix string) (names []string) {
	t.Helper()
	for o, err := range s.List(t.Context(), prefix) {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, o.Name)
	}
	slices.Sort(names)
	return names
}
