package pages

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ottla/internal/admin/schemas"
	"ottla/internal/base/humanize"
	"ottla/internal/schema"
	"ottla/internal/schema/registry/state"
)

const (
	versionsPerPage = 20 // each takes a request to the registry
	contextLines    = 3  // around the changes of a difference
)

// A SubjectDetail is the page of a subject. It shows one version, and lists those near it.
type SubjectDetail struct {
	Answer        Answer           `json:"answer"`
	Subject       string           `json:"subject"`
	Compatibility schemas.Level    `json:"compatibility" doc:"the level in force"`
	First         int32            `json:"first" doc:"the lowest version, deleted or not"`
	Last          int32            `json:"last" doc:"the highest, likewise"`
	Shown         schemas.Version  `json:"shown" doc:"its text is indented, and its references name their context"`
	Against       int32            `json:"against" doc:"the version that it is compared with; 0 for none"`
	Difference    [][]schemas.Line `json:"difference" doc:"the runs of lines that have changed since that version"`
	Versions      []VersionRow     `json:"versions" doc:"the page of versions that has the shown one, the newest first"`
	Newer         int32            `json:"newer" doc:"the next version above this page; 0 for none"`
	Older         int32            `json:"older" doc:"the next below it, likewise"`
}

// A VersionRow is a row of a list of versions.
type VersionRow struct {
	Version  int32       `json:"version"`
	ID       int32       `json:"id"`
	Type     schema.Type `json:"type"`
	Deleted  bool        `json:"deleted" doc:"softly: its records can still be read"`
	Previous int32       `json:"previous" doc:"the version before it; 0 for none"`
}

// Subject describes a subject, and shows a version of it: the latest if version is 0. Unless
// against is 0, it compares the two. The error is a [NotFoundError] if any of them is missing.
func (p *Pages) Subject(ctx context.Context, name string, version, against int32) (page SubjectDetail, err error) {
	facts, err := p.visibleFacts(ctx, state.Normalize(name), version)
	if err != nil {
		return page, err
	}
	page = SubjectDetail{Answer: facts.answer(), Subject: facts.name, Compatibility: facts.level, First: facts.all[0], Last: facts.all[len(facts.all)-1], Against: against}
	if page.Shown, err = p.version(ctx, facts, cmp.Or(version, facts.latest())); err != nil {
		return page, err
	}
	var from schemas.Version
	if against != 0 {
		if from, err = p.version(ctx, facts, against); err != nil {
			return page, err
		}
	}
	if err := p.printVersions(ctx, from.Content, &page); err != nil {
		return page, err
	}
	page.Shown.References = slices.Clone(page.Shown.References)
	for i, r := range page.Shown.References {
		page.Shown.References[i].Subject = state.Qualify(r.Subject, facts.name)
	}
	err = p.listVersions(ctx, facts, &page)
	return page, err
}

// printVersions indents the text of a page, and adds its difference. It waits for the memory.
func (p *Pages) printVersions(ctx context.Context, from schemas.Content, page *SubjectDetail) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	lease, err := p.budget.Parsing.Acquire(ctx, "", schemas.PrettyCost(from)+schemas.PrettyCost(page.Shown.Content))
	if err != nil {
		return err
	}
	defer lease.Release()
	if page.Against != 0 {
		page.Difference = schemas.Hunks(schemas.Diff(from, page.Shown.Content), contextLines)
	}
	page.Shown.Text = schemas.Pretty(page.Shown.Content)
	return nil
}

// visibleFacts returns what the visitor may know of a subject. That is only the one version, if the
// visitor may read it because another schema references it.
func (p *Pages) visibleFacts(ctx context.Context, name string, version int32) (subjectFacts, error) {
	if !p.seesVersion(ctx, schemas.Use{Subject: name, Version: version}) {
		return subjectFacts{}, subjectDenied(name)
	}
	facts, err := p.subjectFacts(ctx, name)
	if err != nil || p.seesSubject(ctx, facts.name) { // name may be an alias
		return facts, err
	}
	if !p.seesVersion(ctx, schemas.Use{Subject: facts.name, Version: version}) {
		return subjectFacts{}, subjectDenied(facts.name)
	}
	live := only(facts.live, func(number int32) bool { return number == version })
	return subjectFacts{name: facts.name, all: []int32{version}, live: live, byReference: true}, nil
}

// listVersions adds the versions to a page. Pages are counted from the newest version.
func (p *Pages) listVersions(ctx context.Context, facts subjectFacts, page *SubjectDetail) error {
	at, _ := slices.BinarySearch(facts.all, page.Shown.Number)
	end := len(facts.all) - (len(facts.all)-1-at)/versionsPerPage*versionsPerPage
	start := max(end-versionsPerPage, 0)
	versions, err := schemas.RequestEach(ctx, registryRequests, facts.all[start:end], func(ctx context.Context, number int32) (schemas.Version, error) {
		return p.version(ctx, facts, number)
	})
	for i, v := range slices.Backward(versions) {
		page.Versions = append(page.Versions, VersionRow{v.Number, v.ID, v.Type, v.Deleted, facts.numberAt(start + i - 1)})
	}
	page.Newer, page.Older = facts.numberAt(end), facts.numberAt(start-1)
	return err
}

// version returns a version of a subject, whose references are shared.
func (p *Pages) version(ctx context.Context, facts subjectFacts, number int32) (schemas.Version, error) {
	what := fmt.Sprintf("%d of %s", number, facts.name)
	v, err := remember(ctx, &p.memory, "version "+what, func(ctx context.Context) (schemas.Version, error) {
		return p.schemas.Version(ctx, facts.name, number)
	})
	// For a version that a subject lacks, the registry returns that of another context.
	if _, listed := slices.BinarySearch(facts.all, number); !listed || schemas.IsNotFound(err) || err == nil && v.Subject != facts.name {
		return schemas.Version{}, &NotFoundError{"version", what}
	}
	_, live := slices.BinarySearch(facts.live, number)
	v.Deleted = !live
	return v, err
}

// subjectFacts are the part of a subject's page that is the same for all visitors and versions.
type subjectFacts struct {
	name        string  // not an alias
	all, live   []int32 // versions, ascending; all has at least one
	level       schemas.Level
	byReference bool // see visibleFacts
}

func (s *Source) subjectFacts(ctx context.Context, name string) (subjectFacts, error) {
	return remember(ctx, &s.memory, "versions of "+name, func(ctx context.Context) (f subjectFacts, err error) {
		f.all, err = s.schemas.Numbers(ctx, name, true)
		if schemas.IsNotFound(err) || err == nil && len(f.all) == 0 {
			return f, &NotFoundError{"subject", name}
		}
		if err != nil {
			return f, err
		}
		if f.live, err = s.schemas.Numbers(ctx, name, false); err != nil && !schemas.IsNotFound(err) {
			return f, err
		}
		latest, err := s.schemas.Version(ctx, name, f.latest())
		if err != nil {
			return f, err
		}
		config, _, err := s.schemas.Config(ctx, latest.Subject)
		f.name, f.level = latest.Subject, config.Level
		return f, err
	})
}

// latest returns the highest version that is not deleted, or else the highest.
func (f subjectFacts) latest() int32 {
	if len(f.live) > 0 {
		return f.live[len(f.live)-1]
	}
	return f.all[len(f.all)-1]
}

// numberAt returns all[i], or 0 if there is none.
func (f subjectFacts) numberAt(i int) int32 {
	if i < 0 || i >= len(f.all) {
		return 0
	}
	return f.all[i]
}

func (f subjectFacts) answer() Answer {
	if f.byReference {
		return Answer{Text: "You may read this version because a schema of your topics references it."}
	}
	if len(f.live) == 0 {
		return Answer{Text: "The subject is deleted. Records that name its schemas can still be read."}
	}
	return Answer{Text: fmt.Sprintf("The subject has %s, and the compatibility level %s.", humanize.Plural(len(f.live), "version"), f.level)}
}
