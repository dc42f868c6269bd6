package pages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/admin/schemas"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
)

const (
	// subjectsPerPage is small, since each row takes three requests to the registry.
	subjectsPerPage = 50
	// registryRequests is how many requests a page has in flight.
	registryRequests = 4
)

// Subjects is a page of the schema registry's subjects.
type Subjects struct {
	Answer   Answer    `json:"answer"`
	Off      bool      `json:"off" doc:"there is no registry"`
	Total    int       `json:"total" doc:"subjects that the visitor may see"`
	Matches  int       `json:"matches" doc:"those of them that pass the filter"`
	Offset   int       `json:"offset" doc:"of this page among the matches"`
	Limit    int       `json:"limit" doc:"the most subjects that a page has"`
	Subjects []Subject `json:"subjects" doc:"sorted by name"`
}

// A Subject is a row of a list of subjects.
type Subject struct {
	schemas.Subject
	Compatibility schemas.Level `json:"compatibility" doc:"the level in force"`
}

// Subjects lists the subjects that the visitor may see and whose names contain filter, in upper or
// lower case. The page begins at offset, or is the last one if there are fewer.
func (p *Pages) Subjects(ctx context.Context, filter string, offset int) (Subjects, error) {
	page := Subjects{Limit: subjectsPerPage, Subjects: []Subject{}}
	names, err := remember(ctx, &p.memory, "subjects", p.schemas.Names)
	if errors.Is(err, schemas.ErrOff) {
		page.Off, page.Answer = true, Answer{Text: "The schema registry is off."}
		return page, nil
	}
	if err != nil {
		return page, fmt.Errorf("the schema registry: %w", err)
	}
	names, filter = only(names, func(name string) bool { return p.seesSubject(ctx, name) }), strings.ToLower(filter)
	page.Total, page.Answer = len(names), p.aboutSubjects(len(names))
	names = only(names, func(name string) bool { return strings.Contains(strings.ToLower(name), filter) })
	if offset >= len(names) {
		offset = max(len(names)-1, 0) / subjectsPerPage * subjectsPerPage
	}
	page.Matches, page.Offset = len(names), offset
	rows, err := schemas.RequestEach(ctx, registryRequests, names[offset:min(offset+subjectsPerPage, len(names))], p.subjectRow)
	page.Subjects = p.visibleRows(ctx, rows)
	return page, err
}

func (p *Pages) aboutSubjects(n int) Answer {
	switch all := p.rights.MayAll(auth.Describe, auth.Topic); {
	case n == 0 && all:
		return Answer{Text: "The registry has no subjects yet."}
	case n == 0:
		return Answer{Text: "There are no subjects that you may describe."}
	case all:
		return Answer{Text: fmt.Sprintf("The registry has %s.", humanize.Plural(n, "subject"))}
	}
	return Answer{Text: fmt.Sprintf("You may describe %s.", humanize.Plural(n, "subject"))}
}

// TopicSubjects returns the subjects of a topic's keys and values. There are none without a
// registry.
func (p *Pages) TopicSubjects(ctx context.Context, topic string) ([]Subject, error) {
	if err := p.require(auth.Describe, auth.Topic, topic); err != nil {
		return nil, err
	}
	rows, err := remember(ctx, &p.memory, "subjects of "+topic, func(ctx context.Context) ([]Subject, error) {
		rows, err := schemas.RequestEach(ctx, registryRequests, []string{topic + "-key", topic + "-value"}, p.subjectRow)
		if errors.Is(err, schemas.ErrOff) {
			return nil, nil
		}
		return rows, err
	})
	return p.visibleRows(ctx, rows), err
}

// subjectRow returns the row of the subject that a name leads to. The registry follows aliases, and
// searches other contexts, so that may be another subject. The row is zero if there is none.
func (s *Source) subjectRow(ctx context.Context, name string) (Subject, error) {
	return remember(ctx, &s.memory, "subject "+name, func(ctx context.Context) (Subject, error) {
		v, err := s.schemas.Version(ctx, name, schemas.Latest)
		if schemas.IsNotFound(err) {
			return Subject{}, nil
		}
		if err != nil {
			return Subject{}, err
		}
		config, _, err := s.schemas.Config(ctx, v.Subject)
		return Subject{schemas.Subject{Name: v.Subject, Type: v.Type, Version: v.Number, ID: v.ID}, config.Level}, err
	})
}

// visibleRows returns the rows that the visitor may see, sorted, and each subject once.
func (p *Pages) visibleRows(ctx context.Context, rows []Subject) []Subject {
	rows = only(rows, func(row Subject) bool { return row.Name != "" && p.seesSubject(ctx, row.Name) })
	slices.SortFunc(rows, func(a, b Subject) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(rows, func(a, b Subject) bool { return a.Name == b.Name })
}
