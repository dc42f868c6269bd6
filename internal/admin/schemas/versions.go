package schemas

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"ottla/internal/schema"
	"ottla/internal/schema/registry/state"
)

// Latest stands for the highest version of a subject that is not deleted.
const Latest = state.Latest

// The parts of a schema, as the REST API has them.
type (
	// Content is all that an id stands for: type, text, references, metadata and rules.
	Content = state.Content
	// A Reference names a version that a schema imports.
	Reference = state.Reference
)

// A Version is a schema under a subject. Its JSON is that of the REST API.
type Version struct {
	Subject string `json:"subject"`
	Number  int32  `json:"version"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid,omitempty"`
	Content
	Deleted bool `json:"deleted" doc:"softly: its records can still be read"`
}

func (v Version) String() string { return fmt.Sprintf("%s version %d", v.Subject, v.Number) }

// A Subject is the summary of a subject by one of its versions.
type Subject struct {
	Name    string      `json:"subject"`
	Type    schema.Type `json:"type" doc:"AVRO, JSON or PROTOBUF"`
	Version int32       `json:"version"`
	ID      int32       `json:"id"`
	Deleted bool        `json:"deleted" doc:"softly"`
}

// Summary returns the version without its content.
func (v Version) Summary() Subject { return Subject{v.Subject, v.Type, v.Number, v.ID, v.Deleted} }

// Subjects returns the subjects of all contexts that the client may read, sorted, each by its
// latest version. Softly deleted ones are included if deleted is set.
func (r *Registry) Subjects(ctx context.Context, deleted bool) ([]Subject, error) {
	subjects, live := []Subject{}, map[string]bool{}
	for _, withDeleted := range slices.Compact([]bool{false, deleted}) {
		query := flag("deleted", withDeleted)
		query.Set("latestOnly", "true")
		query.Set("subjectPrefix", state.AnyContext)
		query.Set("summary", "true") // other registries ignore it, and have their own limit
		query.Set("limit", strconv.Itoa(longPageSize))
		latest, err := list(ctx, r, request{what: "list subjects", path: "/schemas", query: query}, func(v Version) string { return v.Subject })
		if err != nil {
			return nil, err
		}
		for _, v := range latest {
			if !live[v.Subject] {
				live[v.Subject] = true
				subjects = append(subjects, Subject{v.Subject, cmp.Or(v.Type, schema.Avro), v.Number, v.ID, withDeleted})
			}
		}
	}
	slices.SortFunc(subjects, func(a, b Subject) int { return cmp.Compare(a.Name, b.Name) })
	return subjects, nil
}

// Numbers returns the version numbers of a subject, ascending. Those of softly deleted versions are
// included if deleted is set.
func (r *Registry) Numbers(ctx context.Context, subject string, deleted bool) ([]int32, error) {
	numbers, err := list(ctx, r, request{what: "list the versions of " + subject, path: versionsPath(subject), query: flag("deleted", deleted)}, itself[int32])
	slices.Sort(numbers)
	return numbers, err
}

// Versions returns the versions of a subject, ascending, with a request for each. Softly deleted
// ones are included if deleted is set.
func (r *Registry) Versions(ctx context.Context, subject string, deleted bool) ([]Version, error) {
	live, err := r.Numbers(ctx, subject, false)
	numbers := live
	if deleted && (err == nil || IsNotFound(err)) {
		numbers, err = r.Numbers(ctx, subject, true)
	}
	if err != nil {
		return nil, err
	}
	versions := make([]Version, len(numbers))
	for i, number := range numbers {
		if versions[i], err = r.Version(ctx, subject, number); err != nil {
			return nil, err
		}
		versions[i].Deleted = !slices.Contains(live, number) // not every registry says so
	}
	return versions, nil
}

// Version returns a version of a subject, also a softly deleted one. number may be [Latest].
func (r *Registry) Version(ctx context.Context, subject string, number int32) (Version, error) {
	return r.version(ctx, request{what: "get " + subject, method: http.MethodGet, path: versionPath(subject, number), query: flag("deleted", number != Latest)})
}

// ByID returns the schema with an id, in the context of a subject, which may be "". ottla's
// registry also names one of its versions.
func (r *Registry) ByID(ctx context.Context, id int32, subject string) (Version, error) {
	req := request{what: fmt.Sprintf("get schema %d", id), method: http.MethodGet, path: fmt.Sprintf("/schemas/ids/%d", id)}
	if subject != "" {
		req.query = map[string][]string{"subject": {subject}}
	}
	v, err := r.version(ctx, req)
	v.ID = id
	return v, err
}

// Lookup returns the version of a subject that has a content. See [IsNotFound].
func (r *Registry) Lookup(ctx context.Context, subject string, c Content, normalize bool) (Version, error) {
	return r.version(ctx, request{"look up a schema in " + subject, http.MethodPost, "/subjects/" + segment(subject), flag("normalize", normalize), c})
}

// Register adds a version to a subject, unless it has one with that content. It returns either.
func (r *Registry) Register(ctx context.Context, subject string, c Content, normalize bool) (Version, error) {
	v, err := r.version(ctx, request{"register " + subject, http.MethodPost, versionsPath(subject), flag("normalize", normalize), c})
	if err == nil && v.Number == 0 { // older registries respond with the id alone
		return r.Lookup(ctx, subject, c, normalize)
	}
	v.Subject = subject
	return v, err
}

func (r *Registry) version(ctx context.Context, req request) (v Version, err error) {
	err = r.do(ctx, req, &v)
	v.Type = cmp.Or(v.Type, schema.Avro)
	return v, err
}

// A Verdict says whether a subject would accept a schema.
type Verdict struct {
	Subject    string   `json:"subject"`
	Compatible bool     `json:"compatible"`
	Reasons    []string `json:"reasons" doc:"why it is incompatible or invalid"`
}

// Check checks a schema against a subject, at the subject's level. If number is not 0 it compares
// with that version only.
func (r *Registry) Check(ctx context.Context, subject string, number int32, c Content, normalize bool) (Verdict, error) {
	path, query := versionsPath(subject), flag("normalize", normalize)
	if number != 0 {
		path = versionPath(subject, number)
	}
	query.Set("verbose", "true")
	var response struct {
		Compatible bool     `json:"is_compatible"`
		Messages   []string `json:"messages"`
	}
	err := r.do(ctx, request{"check a schema against " + subject, http.MethodPost, "/compatibility" + path, query, c}, &response)
	return Verdict{subject, response.Compatible, append([]string{}, response.Messages...)}, err
}

// Delete deletes a version softly, or all of a subject if number is 0. With permanent it deletes
// them for good, softly deleted or not, and their records can no longer be decoded. It refuses an
// alias, whose target the registry would delete instead.
func (r *Registry) Delete(ctx context.Context, subject string, number int32, permanent bool) error {
	if err := r.RefuseAlias(ctx, subject); err != nil {
		return err
	}
	if number == Latest { // after the soft deletion it would be another version
		v, err := r.Version(ctx, subject, Latest)
		if err != nil {
			return err
		}
		number = v.Number
	}
	req := request{what: "delete " + subject, method: http.MethodDelete, path: "/subjects/" + segment(subject)}
	if number != 0 {
		req.path = versionPath(subject, number)
	}
	err := r.do(ctx, req, nil)
	if permanent && (err == nil || IsNotFound(err)) { // a softly deleted one has that status, too
		req.query = flag("permanent", true)
		return r.do(ctx, req, nil)
	}
	return err
}

func versionsPath(subject string) string { return "/subjects/" + segment(subject) + "/versions" }

func versionPath(subject string, number int32) string {
	if number == Latest {
		return versionsPath(subject) + "/latest"
	}
	return versionsPath(subject) + "/" + strconv.Itoa(int(number))
}
