package rest

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"ottla/internal/auth"
	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/state"
)

func (r *request) listSubjects() (any, error) {
	prefix := r.qualify(r.query.Get("subjectPrefix"))
	if !r.query.Has("subjectPrefix") && r.context == schema.DefaultContext {
		prefix = state.AnyContext
	}
	subjects, err := read(r, func(s *state.State) ([]string, error) { return s.Subjects(prefix, r.listFilter()), nil })
	if err != nil {
		return nil, err
	}
	return page(r, slices.DeleteFunc(subjects, func(subject string) bool { return !r.sees(subject) }), same)
}

// versionsOfSubject returns the versions of the subject in the path.
func (r *request) versionsOfSubject(f state.Filter) ([]*state.Version, error) {
	subject, err := r.subject(auth.Describe)
	if err != nil {
		return nil, err
	}
	return read(r, func(s *state.State) ([]*state.Version, error) { return s.Versions(subject, f) })
}

func (r *request) listVersions() (any, error) {
	f, negative := r.listFilter(), r.flag("deletedAsNegative")
	if negative {
		f = state.LiveOrDeleted
	}
	versions, err := r.versionsOfSubject(f)
	if err != nil {
		return nil, err
	}
	return page(r, versions, func(v *state.Version) int32 {
		if negative && v.Deleted {
			return -v.Number
		}
		return v.Number
	})
}

func (r *request) latestWithMetadata() (any, error) {
	versions, err := r.versionsOfSubject(r.filter())
	if err != nil {
		return nil, err
	}
	keys, values := r.query["key"], r.query["value"]
	for i := range min(len(keys), len(values)) {
		versions = slices.DeleteFunc(versions, func(v *state.Version) bool { return v.Metadata.Property(keys[i]) != values[i] })
	}
	if versions = slices.DeleteFunc(versions, func(v *state.Version) bool { return v.Metadata == nil }); len(versions) == 0 {
		return nil, state.Errorf(state.SchemaNotFound, "Schema not found")
	}
	return r.render(versions[len(versions)-1])
}

// search returns the version that find has for the subject in the path, if the client may read it.
// One that may read only referenced versions does not learn which others exist.
func (r *request) search(find func(subject string) (*state.Version, error)) (v *state.Version, err error) {
	subject, err := r.resolve()
	if err != nil {
		return nil, err
	}
	if r.sees(subject) {
		return r.searchContexts(subject, find)
	}
	if r.readsPart(subject) && r.confirmed(func() bool {
		v, err = r.searchContexts(subject, find)
		return err == nil && r.reads(v) || isServerError(err)
	}) {
		return v, err
	}
	return nil, r.deny(auth.Describe, subject)
}

// isServerError reports whether an error is one that clients retry.
func isServerError(err error) bool {
	e, ok := errors.AsType[*state.Error](err)
	return ok && e.Code.Status() >= http.StatusInternalServerError
}

// searchContexts calls find for a subject, and then for those of its name in other contexts, until
// one has a version. Otherwise it returns the first error.
func (r *request) searchContexts(subject string, find func(subject string) (*state.Version, error)) (*state.Version, error) {
	v, notFound := find(subject)
	if notFound == nil || isServerError(notFound) {
		return v, notFound
	}
	candidates, err := read(r, func(s *state.State) ([]string, error) { return s.Candidates(subject), nil })
	if err != nil {
		return nil, err
	}
	for _, other := range candidates[1:] {
		if v, err := find(other); err == nil && r.reads(v) {
			return v, nil
		}
	}
	return nil, notFound
}

// findVersion returns the version that the path names.
func (r *request) findVersion(f state.Filter) (*state.Version, error) {
	number, err := r.version()
	if err != nil {
		return nil, err
	}
	return r.search(func(subject string) (*state.Version, error) {
		return read(r, func(s *state.State) (*state.Version, error) { return s.Version(subject, number, f) })
	})
}

func (r *request) getVersion() (any, error) {
	v, err := r.findVersion(r.filter())
	if err != nil {
		return nil, err
	}
	return r.render(v)
}

// submission decodes the body, if the client may read the versions that it references. Errors and
// stored schemas would reveal their content.
func (r *request) submission(subject string) (s state.Submission, err error) {
	if err := r.decode(&s); err != nil {
		return s, err
	}
	if len(s.References) > schema.MaxImports {
		return s, state.ErrTooManyReferences
	}
	for _, ref := range s.References {
		if err := r.authorizeReference(ref, subject); err != nil {
			return s, err
		}
	}
	return s, nil
}

// withDraft returns what f makes of a submission, once there is memory for that. f may run again.
func withDraft[T any](r *request, subject string, c state.Content, references state.Filter, f func(*state.Draft) (T, error)) (result T, err error) {
	err = r.compute(func(lease *budget.Lease) error {
		d, err := read(r, func(s *state.State) (*state.Draft, error) {
			return s.Draft(subject, c, r.flag("normalize"), references, r.Registry.Cache())
		})
		if err == nil {
			d.Done, d.Lease = r.ctx.Done(), lease
			result, err = f(d)
		}
		return err
	})
	if err != nil {
		return *new(T), registry.ExplainBusy(err)
	}
	return result, nil
}

func (r *request) lookup() (any, error) {
	v, err := r.search(func(subject string) (*state.Version, error) {
		submitted, err := r.submission(subject)
		if err != nil {
			return nil, err
		}
		if _, err := read(r, func(s *state.State) ([]*state.Version, error) { return s.Versions(subject, r.filter()) }); err != nil {
			return nil, err
		}
		v, err := withDraft(r, subject, submitted.Content, state.LiveOrDeleted, func(d *state.Draft) (*state.Version, error) { return d.Lookup(r.filter()) })
		if v == nil && err == nil {
			err = state.Errorf(state.SchemaNotFound, "Schema not found")
		}
		return v, err
	})
	if err != nil {
		return nil, err
	}
	return r.render(v)
}

// register needs only the right to read a version that exists. Serializers register their schema
// and its imports at each start, also where new versions are reserved for others.
func (r *request) register() (any, error) {
	subject, err := r.resolve()
	if err != nil {
		return nil, err
	}
	if !r.may(r.RegisterOperation, subject) && !r.readsPart(subject) {
		return nil, r.deny(r.RegisterOperation, subject)
	}
	submitted, err := r.submission(subject)
	if err != nil {
		return nil, err
	}
	var v *state.Version
	if !r.confirmed(func() bool {
		v, err = r.registered(subject, &submitted)
		return err != nil || r.mayRegister(subject, &submitted.Content) || v != nil && r.reads(v)
	}) {
		return nil, r.deny(r.RegisterOperation, subject)
	}
	if err != nil {
		return nil, err
	}
	if v == nil {
		result, err := r.execute(&state.Command{Op: state.Register, Scope: subject, Named: r.scope(), Submission: submitted,
			Normalize: r.flag("normalize"), AllowUnparsable: true})
		if err != nil {
			return nil, err
		}
		v = result.Version
	}
	response, err := r.render(v)
	if err != nil {
		return nil, err
	}
	response.Subject = ""
	return response, nil
}

// registered returns the version that a submission already is, or nil. Producers register at each
// start, which must not fail without a leader. But while there is one, it has to confirm that the
// version was not deleted. Errors of the submission are left to the leader.
func (r *request) registered(subject string, submitted *state.Submission) (*state.Version, error) {
	find := func() (*state.Version, error) {
		v, err := withDraft(r, subject, submitted.Content, state.Live, func(d *state.Draft) (*state.Version, error) {
			return d.Existing(submitted.ID, submitted.Version)
		})
		if isServerError(err) {
			return nil, err
		}
		return v, nil
	}
	if v, err := find(); v == nil {
		return nil, err
	}
	if err := r.Registry.SyncIfWritable(r.ctx); err != nil {
		return nil, err
	}
	if now, err := r.resolve(); err != nil || now != subject { // its alias has changed
		return nil, err
	}
	return find()
}

func (r *request) checkCompatibility() (any, error) {
	subject, err := r.subject(auth.Describe)
	if err != nil {
		return nil, err
	}
	var number int32
	if len(r.args) > 1 {
		number, err = r.version()
	}
	submitted, invalid := r.submission(subject)
	if err := cmp.Or(err, invalid); err != nil {
		return nil, err
	}
	if err := r.Registry.Sync(r.ctx); err != nil { // a stale state would give a wrong verdict
		return nil, err
	}
	if subject, err = r.subject(auth.Describe); err != nil { // its alias may have changed
		return nil, err
	}
	reasons, err := withDraft(r, subject, submitted.Content, state.Live, func(d *state.Draft) ([]string, error) { return d.Check(number) })
	if e, ok := errors.AsType[*state.Error](err); ok && e.Code == state.InvalidSchema && r.flag("verbose") {
		reasons, err = []string{e.Message}, nil
	}
	response := map[string]any{"is_compatible": len(reasons) == 0}
	if r.flag("verbose") {
		response["messages"] = append([]string{}, reasons...)
	}
	return response, err
}

func (r *request) deleteSubject() (any, error) {
	subject, err := r.subject(auth.Delete)
	if err != nil {
		return nil, err
	}
	result, err := r.execute(&state.Command{Op: state.DeleteSubject, Scope: subject, Named: r.scope(), Permanent: r.flag("permanent")})
	return result.Deleted, err
}

func (r *request) deleteVersion() (any, error) {
	subject, denied := r.subject(auth.Delete)
	number, invalid := r.version()
	if err := cmp.Or(denied, invalid); err != nil {
		return nil, err
	}
	result, err := r.execute(&state.Command{Op: state.DeleteVersion, Scope: subject, Named: r.scope(), Number: number, Permanent: r.flag("permanent")})
	if err != nil {
		return nil, err
	}
	return result.Deleted[0], nil
}
