package catalog

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("-want +got:\n%s", diff)
	}
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

var definition = format.Definition{Location: "s3://b/t", Schema: typed.Type{Kind: typed.Struct, Fields: []typed.Field{{Name: "id", Type: typed.Type{Kind: typed.Long}}}}}

var errLost = errors.New("lost")

type pointer struct {
	location                  string
	loseRequest, loseResponse bool
}

func (p *pointer) Load(context.Context) (string, error) { return p.location, nil }

func (p *pointer) Swap(_ context.Context, old, next string) error {
	if p.loseRequest {
		return errLost
	}
	if p.location != old {
		return ErrConflict
	}
	if p.location = next; p.loseResponse {
		return errLost
	}
	return nil
}

func newBuiltin() (Builtin, *pointer) {
	p := new(pointer)
	return Builtin{datafile.Dir{Location: definition.Location, Store: objstore.NewDirectory(vfs.NewMem(), "/s")}, p}, p
}

func advance(ctx context.Context, b Builtin, base *format.Metadata, progress string) (*format.Metadata, error) {
	return b.Commit(ctx, base, must(format.Prepare(ctx, b.Dir, base, format.Change{Progress: progress})))
}

// stored returns the progress of each metadata file in the store, by version.
func stored(ctx context.Context, b Builtin) (progress []string) {
	for o, err := range b.Dir.Store.List(ctx, "") {
		if strings.Contains(must(o, err).Name, ".json") {
			progress = append(progress, must(b.read(ctx, b.Dir.LocationOf(o.Name))).metadata.Progress().Current)
		}
	}
	return progress
}

func TestStoreHasOnlyCommittedMetadata(t *testing.T) {
	ctx := t.Context()
	b, p := newBuiltin()
	_, err := b.Load(ctx)
	wantError(t, err, ErrNotFound)
	empty := must(b.Create(ctx, definition))
	_, err = b.Create(ctx, definition)
	wantError(t, err, ErrConflict)

	won := must(advance(ctx, b, empty, "won"))
	_, err = advance(ctx, b, empty, "lost race")
	wantError(t, err, ErrConflict)
	p.loseRequest = true
	_, err = advance(ctx, b, won, "lost request")
	wantError(t, err, ErrUnknownOutcome)
	p.loseRequest, p.loseResponse = false, true
	_, err = advance(ctx, b, won, "lost response")
	wantError(t, err, ErrUnknownOutcome)
	equal(t, must(b.published(ctx)).metadata.File, won.File)
	equal(t, stored(ctx, b), []string{"", "won"})

	equal(t, must(b.Load(ctx)).Progress().Current, "lost response")
	equal(t, must(b.published(ctx)).metadata.File, p.location)
	equal(t, stored(ctx, b), []string{"", "won", "lost response"})
}

func TestDamagedMetadataFile(t *testing.T) {
	ctx := t.Context()
	b, _ := newBuiltin()
	m := must(advance(ctx, b, must(b.Create(ctx, definition)), "1"))
	wantError(t, b.Dir.Put(ctx, m.File, []byte("{")), nil)
	equal(t, must(b.Load(ctx)).File, m.File)
	equal(t, stored(ctx, b), []string{"", "1"})

	flipped := strings.ReplaceAll(string(must(format.ReadFile(ctx, b.Dir, m.File))), `"1"`, `"3"`)
	wantError(t, b.Dir.Put(ctx, m.File, []byte(flipped)), nil)
	equal(t, must(b.Load(ctx)).Progress().Current, "1")

	wantError(t, errors.Join(b.Dir.Delete(ctx, m.File), b.Dir.Delete(ctx, staged(m.File))), nil)
	_, err := b.Load(ctx)
	wantError(t, err, fs.ErrNotExist)
	equal(t, errors.Is(err, ErrNotFound), false)
}

func TestOldMetadataIsDeleted(t *testing.T) {
	ctx := t.Context()
	b, _ := newBuiltin()
	m := must(b.Create(ctx, definition))
	for range 110 {
		m = must(b.Commit(ctx, m, format.Expire(m, nil)))
	}
	want := []string{m.File, staged(m.File)}
	var got []string
	for o, err := range b.Dir.Store.List(ctx, "") {
		got = append(got, b.Dir.LocationOf(must(o, err).Name))
	}
	equal(t, got[100:], want)
	equal(t, got[0], m.MetadataLog[0].File)
}

func TestHandler(t *testing.T) {
	b, _ := newBuiltin()
	m := must(b.Create(t.Context(), definition))
	uncommitted, _ := newBuiltin()
	broken, p := newBuiltin()
	p.location = "s3://b/t/secret"
	h := NewHandler(func(r *http.Request) ([]Entry, error) {
		if r.URL.Query().Has("stranger") {
			return nil, nil
		}
		return []Entry{{"n", "b.c", b, map[string]string{"s3.region": "r"}}, {"n", "a", uncommitted, nil}, {"m", "broken", broken, nil}}, nil
	}, slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		request string
		status  int
		body    string
	}{
		{"GET config", 200, `"HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}"`},
		{"GET namespaces", 200, `{"namespaces":[["m"],["n"]]}`},
		{"GET namespaces?parent=n", 200, `{"namespaces":[]}`},
		{"GET namespaces?parent=x", 404, "NoSuchNamespaceException"},
		{"GET namespaces?stranger", 200, `{"namespaces":[]}`},
		{"GET namespaces/n", 200, `{"namespace":["n"],"properties":{}}`},
		{"HEAD namespaces/n", 204, ""},
		{"HEAD namespaces/n?stranger", 404, ""},
		{"GET namespaces/n/tables", 200, `[{"namespace":["n"],"name":"a"},{"namespace":["n"],"name":"b.c"}]`},
		{"GET namespaces/n/tables?stranger", 404, "NoSuchNamespaceException"},
		{"GET namespaces/n/tables/b.c", 200, `"config":{"s3.region":"r"}`},
		{"HEAD namespaces/n/tables/b.c", 204, ""},
		{"GET namespaces/n/tables/b.c?stranger", 404, "NoSuchTableException"},
		{"GET namespaces/m/tables/b.c", 404, "NoSuchTableException"},
		{"GET namespaces/n/tables/a", 404, "no commit yet"},
		{"GET namespaces/m/tables/broken", 503, "log has the cause"},
		{"GET namespaces/n/tables/b.c/credentials", 404, "no such route"},
		{"POST namespaces/n/tables/b.c", 403, "read-only"},
		{"DELETE namespaces/n/tables/b.c", 403, "read-only"},
	} {
		method, route, _ := strings.Cut(c.request, " ")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(method, "/v1/"+route, nil))
		if body := w.Body.String(); w.Code != c.status || !strings.Contains(body, c.body) || strings.Contains(body, "secret") {
			t.Errorf("%s: got %d %s, want %d %s", c.request, w.Code, body, c.status, c.body)
		}
	}
	loaded := must(connect(RESTConfig{}, h.ServeHTTP).Table("n", "b.c").Load(t.Context()))
	equal(t, []string{loaded.File, loaded.UUID}, []string{m.File, m.UUID})
}
