package schemas

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/schema/registry/state"
)

// A fake is a registry behind a transport. Its zero value has no quirks.
type fake struct {
	mu       sync.Mutex
	versions []Version // one without a subject is served only by its id
	levels   map[string]Level
	lastID   int32
	requests int

	maxList   int  // truncates the lists of subjects and schemas, which then ignore paging
	apicurio  int  // the major version, whose levels of subjects it reports
	hidesUses bool // does not tell the versions of an id
	// intercept may change the response, after the request has taken effect.
	intercept func(*http.Request, *http.Response) error
}

func (f *fake) client() *Registry { return Over(f, time.Minute) }

func (f *fake) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	w := httptest.NewRecorder()
	body, err := f.respond(r, append(strings.Split(r.URL.Path, "/")[1:], "", "", ""))
	if body == nil {
		w.WriteHeader(http.StatusNotFound)
	} else if err == nil {
		err = json.NewEncoder(w).Encode(body)
	}
	resp := w.Result()
	if f.intercept != nil && err == nil {
		err = f.intercept(r, resp)
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func (f *fake) respond(r *http.Request, path []string) (any, error) {
	switch {
	case path[0] == "mode":
		return modeBody{state.ReadWrite}, nil
	case path[0] == "ottla" && r.Method == http.MethodGet:
		return lastIDBody{f.lastID}, nil
	case path[0] == "config" && r.Method == http.MethodGet:
		return f.config(path[1], r.URL.Query().Has("defaultToGlobal")), nil
	case r.Method == http.MethodGet:
		return f.get(r, path), nil
	}
	v := Version{Subject: path[1]}
	err := json.NewDecoder(r.Body).Decode(&v)
	if _, exists := indexed(f.versions)[versionKey{v.Subject, v.Number}]; path[0] == "subjects" && !exists {
		f.versions = append(f.versions, v)
	}
	f.lastID = max(f.lastID, v.ID)
	return v, err
}

func (f *fake) config(scope string, inForce bool) any {
	switch {
	case f.levels[scope] != "":
		return Config{Level: f.levels[scope]}
	case f.apicurio == 0 || scope == GlobalScope:
		return nil
	case f.apicurio > 2 && inForce:
		return Config{Level: f.levels[""]}
	}
	return Config{Level: "NONE"}
}

func (f *fake) get(r *http.Request, path []string) any {
	if path[0] == "contexts" || path[3] == "versions" && f.hidesUses {
		return nil
	}
	items, deleted := []any{}, r.URL.Query().Has("deleted")
	for _, v := range f.versions {
		hasID := path[1] == "ids" && path[2] == strconv.Itoa(int(v.ID))
		switch {
		case hasID && path[3] == "":
			return v.Content
		case v.Subject == "" || v.Deleted && !deleted:
		case hasID || r.URL.Path == "/schemas":
			items = append(items, v)
		case r.URL.Path == "/subjects":
			items = append(items, v.Subject)
		case path[1] == v.Subject && path[3] == "":
			items = append(items, v.Number)
		case path[1] == v.Subject && path[3] == strconv.Itoa(int(v.Number)):
			return v
		}
	}
	if path[1] == "ids" && path[3] == "" {
		return nil
	}
	if path[1] == "" && f.maxList > 0 {
		return items[:min(f.maxList, len(items))]
	}
	offset, _ := strconv.Atoi(r.URL.Query().Get("offset")) // 0 if there is none
	return items[min(offset, len(items)):]
}

func version(subject string, number, id int32) Version {
	return Version{Subject: subject, Number: number, ID: id, Content: Content{Type: "AVRO", Text: fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, id)}}
}

// subjectsWith returns a subject for each id.
func subjectsWith(ids ...int32) (versions []Version) {
	for i, id := range ids {
		versions = append(versions, version(fmt.Sprintf("s%03d", i), 1, id))
	}
	return versions
}

// runImport returns the notes of an import, or its error.
func runImport(t *testing.T, from, to *fake, o ImportOptions) (string, error) {
	plan, err := PlanImport(t.Context(), from.client(), to.client(), o)
	if err != nil {
		return "", err
	}
	return strings.Join(plan.Notes, "\n"), plan.Apply(t.Context(), func(int) {})
}

func TestImportNotesUnparsableText(t *testing.T) {
	from, to := &fake{versions: subjectsWith(1, 2)}, new(fake)
	from.versions[1].Text = `{"type":"Missing"}`
	notes, err := runImport(t, from, to, ImportOptions{})
	if diff := cmp.Diff(from.versions, to.versions); err != nil || diff != "" {
		t.Fatalf("%v, %s", err, diff)
	}
	if !strings.Contains(notes, "cannot parse "+from.versions[1].String()) || !strings.Contains(notes, "Missing") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestImportUnderRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, perSecond := new(fake), new(fake), map[int64]int{}
		for i := range int32(300) {
			from.versions = append(from.versions, version(fmt.Sprintf("s%03d", i/3), 1+i%3, 1+i))
		}
		from.intercept = func(_ *http.Request, resp *http.Response) error {
			if perSecond[time.Now().Unix()]++; perSecond[time.Now().Unix()] > 75 {
				resp.StatusCode = http.StatusTooManyRequests
				resp.Header.Set("Retry-After", "1")
			}
			return nil
		}
		_, err := runImport(t, from, to, ImportOptions{})
		if diff := cmp.Diff(from.versions, to.versions); err != nil || diff != "" || from.requests > 300 {
			t.Errorf("after %d requests: %v, %s", from.requests, err, diff)
		}
	})
}

// Every other attempt of each request fails, on both sides, and after it has taken effect.
func TestImportRetries(t *testing.T) {
	for name, fail := range map[string]func(*http.Response) error{
		"status":     func(r *http.Response) error { r.StatusCode = http.StatusBadGateway; return nil },
		"connection": func(*http.Response) error { return io.EOF },
		"body":       func(r *http.Response) error { r.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)); return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			from, to := &fake{versions: subjectsWith(1, 2, 7)}, new(fake)
			for _, f := range []*fake{from, to} {
				attempts := map[string]int{}
				f.intercept = func(r *http.Request, resp *http.Response) error {
					key := r.Method + r.URL.String()
					if attempts[key]++; attempts[key]%2 == 1 && f.requests > 1 {
						return fail(resp)
					}
					return nil
				}
			}
			_, err := runImport(t, from, to, ImportOptions{})
			if diff := cmp.Diff(from.versions, to.versions); err != nil || diff != "" {
				t.Errorf("%s: %v, %s", name, err, diff)
			}
		})
	}
}

func TestRetriesEnd(t *testing.T) {
	for _, test := range []struct {
		status      int // 0 for no response
		retryAfter  string
		least, most int // requests
	}{
		{0, "", 1, 1}, {401, "", 1, 1}, {503, "", 8, 12}, {429, "120", 3, 3}, {429, "Sat, 01 Jan 2000 01:00:00 GMT", 1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fake{intercept: func(_ *http.Request, resp *http.Response) error {
				if resp.StatusCode = test.status; test.status == 0 {
					return io.EOF
				}
				resp.Header.Set("Retry-After", test.retryAfter)
				return nil
			}}
			if _, _, err := f.client().retrying().OwnConfig(t.Context(), ""); !hasStatus(err, test.status) || f.requests < test.least || f.requests > test.most {
				t.Errorf("%v: %v after %d requests", test, err, f.requests)
			}
		})
	}
}

func TestImportOfTruncatedList(t *testing.T) {
	for want, from := range map[string]*fake{
		"id 3, id 40, id 80;": {versions: subjectsWith(1, 2, 3, 40, 80), maxList: 2, hidesUses: true},
		"s002 version 1;":     {versions: subjectsWith(1, 80, 35), maxList: 2},
		"s001 version 1;":     {versions: subjectsWith(80, 79), maxList: 1},
		"s500 version 1;":     {versions: subjectsWith(slices.Repeat([]int32{80}, 501)...), maxList: 500},
	} {
		to := new(fake)
		if _, err := runImport(t, from, to, ImportOptions{}); err == nil || !strings.Contains(err.Error(), "does not list: "+want) || to.lastID != 0 {
			t.Errorf("got %v, want %s", err, want)
		}
		if from.maxList > 2 {
			continue
		}
		notes, err := runImport(t, from, to, ImportOptions{AllowUnlisted: true})
		if err != nil || !strings.Contains(notes, "leaves out") || to.lastID != 80 || len(to.versions) != from.maxList {
			t.Errorf("%s: %d versions, the last id %d, %v, %s", want, len(to.versions), to.lastID, err, notes)
		}
	}
}

func TestImportOfChangingSource(t *testing.T) {
	from, to := &fake{versions: []Version{version("a", 1, 1), version("", 0, 30)}}, new(fake)
	from.intercept = func(r *http.Request, _ *http.Response) error {
		if r.URL.Path == "/config/a" && len(from.versions) == 2 {
			from.versions = append(from.versions, version("late", 1, 2))
		}
		return nil
	}
	if notes, err := runImport(t, from, to, ImportOptions{}); err != nil || len(to.versions) != 2 || to.lastID != 30 || !strings.Contains(notes, "id 30 without a subject") {
		t.Errorf("%v, the last id %d, %v, %s", to.versions, to.lastID, err, notes)
	}
}

func TestImportChecksTheCopyAndResumes(t *testing.T) {
	from, to := &fake{versions: subjectsWith(1, 2)}, new(fake)
	to.intercept = func(*http.Request, *http.Response) error {
		to.versions = to.versions[:min(len(to.versions), 1)]
		return nil
	}
	if _, err := runImport(t, from, to, ImportOptions{}); err == nil || !strings.Contains(err.Error(), "s001 version 1, id 2, is missing") {
		t.Errorf("a lost version gives %v", err)
	}
	to.intercept = nil
	if _, err := runImport(t, from, to, ImportOptions{}); err != nil || !cmp.Equal(from.versions, to.versions) {
		t.Errorf("the second run leaves %v, %v", to.versions, err)
	}
}

func TestBulkSnapshotHasDeletedVersions(t *testing.T) {
	for deleted := range 1 << 4 {
		f := new(fake)
		for i := range int32(4) {
			f.versions = append(f.versions, version("a", 1+i, 1+i))
			f.versions[i].Deleted = deleted>>i&1 == 1
		}
		for f.maxList = range 4 {
			if s, err := f.client().bulkSnapshot(t.Context(), nil); err != nil || !cmp.Equal(s.Versions, f.versions) {
				t.Errorf("deleted %04b, lists of %d: %v, %v", deleted, f.maxList, s, err)
			}
		}
	}
}

func TestImportOfInheritedLevels(t *testing.T) {
	for apicurio, want := range map[int][]string{0: {"", "s001"}, 3: {"", "s001"}, 2: {"", "s000", "s001"}} {
		from := &fake{versions: subjectsWith(1, 2), levels: map[string]Level{"": "FULL", "s001": "NONE"}, apicurio: apicurio}
		plan, err := PlanImport(t.Context(), from.client(), new(fake).client(), ImportOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if warned := strings.Contains(fmt.Sprint(plan.Notes), "inherits FULL"); !slices.Equal(plan.Configs, want) || warned != (apicurio == 2) {
			t.Errorf("Apicurio %d: the configs of %q, %q", apicurio, plan.Configs, plan.Notes)
		}
	}
}

func TestImportNotesSecrets(t *testing.T) {
	from := &fake{versions: subjectsWith(1, 2, 3, 4)}
	from.versions[0].RuleSet = &state.RuleSet{Domain: []state.Rule{{Name: "pii", Kind: "TRANSFORM", Mode: "WRITEREAD", Type: "ENCRYPT"}}}
	from.versions[1].Metadata = &state.Metadata{Properties: map[string]string{"a": "b"}, Sensitive: []string{"a"}}
	from.versions[2].Metadata = &state.Metadata{Properties: map[string]string{"__enc__": "true"}}
	notes, err := runImport(t, from, new(fake), ImportOptions{})
	for _, want := range []string{"rules of s000 need data keys", "of s001 are not encrypted", "of s002 are encrypted"} {
		if err != nil || !strings.Contains(notes, want) {
			t.Errorf("%v, %s; want %s", err, notes, want)
		}
	}
}

func TestCompare(t *testing.T) {
	from := &fake{versions: subjectsWith(1, 2, 3, 4, 5, 6), levels: map[string]Level{"": "FULL"}}
	here := &fake{versions: append(subjectsWith(1, 2, 9, 4, 5), version("own", 1, 10))}
	here.versions[0].Text = `{"name": "F", "size": 1, "type": "fixed"}`
	here.versions[1].Text = `"int"`
	from.versions[3].Deleted, here.versions[4].Deleted = true, true
	got, err := Compare(t.Context(), from.client(), here.client())
	want := &Comparison{Versions: 6, Notes: []string{}, Differences: []string{
		"id 2 is another schema here (s001 version 1) than in the source (s001 version 1)",
		"s002 version 1 has the id 9 here, and 3 in the source",
		"s003 version 1 is deleted only in the source",
		"s004 version 1 is deleted only here",
		"s005 version 1, id 6, is missing here",
		"the compatibility of the registry is BACKWARD here, and FULL in the source",
	}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v, %s", err, diff)
	}
}
