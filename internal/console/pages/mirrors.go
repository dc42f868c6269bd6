package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// Mirrors is the page of all mirrors.
type Mirrors struct {
	Answer  Answer            `json:"answer"`
	Mirrors []mirrors.Summary `json:"mirrors"`
}

// mirroredPerPage is how many partitions the page of a mirror has.
const mirroredPerPage = 100

// A MirrorDetail is the page of a mirror.
type MirrorDetail struct {
	mirrors.Summary
	Answer            Answer              `json:"answer"`
	Topics            string              `json:"topics" doc:"the pattern; empty unless the visitor may describe all topics"`
	Exclude           string              `json:"exclude" doc:"likewise"`
	Follows           []string            `json:"follows" doc:"what follows the source besides records"`
	Throttle          int64               `json:"throttle" doc:"bytes a second; 0 for none"`
	Problems          []string            `json:"problems" doc:"that are not of one partition, each a sentence"`
	PartitionProblems []PartitionProblem  `json:"partition_problems"`
	Matches           int                 `json:"matches" doc:"partitions whose topic passes the filter"`
	Offset            int                 `json:"offset" doc:"of the first partition here among those"`
	Limit             int                 `json:"limit" doc:"partitions on a page"`
	Partitions        []mirrors.Partition `json:"partitions" doc:"those with a problem first, then those furthest behind"`
}

// A PartitionProblem stands for the partitions of a mirror that have the same problem.
type PartitionProblem struct {
	Count int               `json:"count"`
	First mirrors.Partition `json:"first"`
}

// allMirrors returns the mirrors, which the caller must not change. It needs Describe on the
// cluster.
func (p *Pages) allMirrors(ctx context.Context) ([]mirrors.Mirror, error) {
	if err := p.requireCluster(auth.Describe); err != nil {
		return nil, err
	}
	return remember(ctx, &p.memory, "mirrors", func(ctx context.Context) ([]mirrors.Mirror, error) {
		all, err := mirrors.New(p.client, patience).List(ctx)
		if errors.Is(err, mirrors.ErrUnsupported) {
			return nil, nil
		}
		return all, err
	})
}

// visibleMirror returns a mirror without the topics that the visitor may not describe. Its patterns
// and its own problems are free text, which can name any topic or group.
func (p *Pages) visibleMirror(m mirrors.Mirror) mirrors.Mirror {
	if SeesAll(p.rights) {
		return m
	}
	m.Spec.Topics, m.Spec.Exclude, m.Notes = "", "", nil
	if len(m.Problems) > 0 {
		m.Problems = []string{"The mirror cannot follow its source. " + withheld + "."}
	}
	return m.OnlyTopics(p.seesTopic)
}

func (p *Pages) mirror(ctx context.Context, name string) (mirrors.Mirror, error) {
	all, err := p.allMirrors(ctx)
	i := slices.IndexFunc(all, func(m mirrors.Mirror) bool { return m.Name == name })
	if i < 0 {
		return mirrors.Mirror{}, cmp.Or[error](err, &NotFoundError{"mirror", name})
	}
	return p.visibleMirror(all[i]), nil
}

// Mirrors lists the mirrors. Their counts and lags are of the topics that the visitor may describe.
func (p *Pages) Mirrors(ctx context.Context) (Mirrors, error) {
	all, err := p.allMirrors(ctx)
	if err != nil {
		return Mirrors{}, err
	}
	page := Mirrors{Mirrors: []mirrors.Summary{}}
	for _, m := range all {
		page.Mirrors = append(page.Mirrors, p.visibleMirror(m).Summary)
	}
	page.Answer = aboutMirrors(page.Mirrors)
	return page, nil
}

// Mirror describes a mirror, with one page of the partitions whose topic has filter in its name.
// The error is a [NotFoundError] if there is no mirror of that name.
func (p *Pages) Mirror(ctx context.Context, name, filter string, offset int) (MirrorDetail, error) {
	m, err := p.mirror(ctx, name)
	if err != nil {
		return MirrorDetail{}, err
	}
	filter = strings.ToLower(filter)
	rows := only(m.Partitions, func(row mirrors.Partition) bool { return strings.Contains(strings.ToLower(row.Topic), filter) })
	slices.SortStableFunc(rows, func(a, b mirrors.Partition) int { // by whole seconds, so that rows that keep up stay in place
		return cmp.Or(cmp.Compare(b.Problem, a.Problem), cmp.Compare(int64(max(b.LagSeconds, 0)), int64(max(a.LagSeconds, 0))))
	})
	if offset >= len(rows) {
		offset = max(len(rows)-1, 0) / mirroredPerPage * mirroredPerPage
	}
	return MirrorDetail{
		Summary: m.Summary, Answer: aboutMirror(&m), Topics: m.Spec.Topics, Exclude: m.Spec.Exclude, Follows: mirrors.Followed(&m.Spec), Throttle: m.Spec.Rate,
		Problems: m.Problems, PartitionProblems: partitionProblems(only(m.Partitions, m.HasOwnProblem)),
		Matches: len(rows), Offset: offset, Limit: mirroredPerPage, Partitions: rows[offset:min(offset+mirroredPerPage, len(rows))],
	}, nil
}

func partitionProblems(rows []mirrors.Partition) []PartitionProblem {
	problems := []PartitionProblem{}
	for _, row := range rows {
		switch i := slices.IndexFunc(problems, func(known PartitionProblem) bool { return known.First.Problem == row.Problem }); {
		case i >= 0:
			problems[i].Count++
		case row.Problem != "":
			problems = append(problems, PartitionProblem{1, row})
		}
	}
	return problems
}

func aboutMirrors(all []mirrors.Summary) Answer {
	var troubled []string
	for _, m := range all {
		if m.ProblemCount > 0 {
			troubled = append(troubled, m.Name)
		}
	}
	switch {
	case len(all) == 0:
		return Answer{Text: "There are no mirrors."}
	case len(troubled) > 0:
		return Answer{health.Warning, fmt.Sprintf("%s %s %s problems.", humanize.Word(len(troubled), "Mirror", "Mirrors"), list(troubled), humanize.Word(len(troubled), "has", "have"))}
	}
	return Answer{Text: "No mirror has a problem."}
}

func aboutMirror(m *mirrors.Mirror) Answer {
	stopping := len(only(m.Partitions, func(row mirrors.Partition) bool { return row.Phase == protocol.PhaseStopping }))
	var a Answer
	switch {
	case stopping > 0:
		a = Answer{health.Warning, fmt.Sprintf("The mirror is stopping. %s not writable yet.", humanize.PluralOf(stopping, "partition is", "partitions are"))}
	case m.State.IsStopped():
		a.Text = "The mirror has stopped, and its topics are writable."
	case m.State == protocol.Paused:
		a.Text = "The mirror is paused, and its topics stay read-only."
	case m.PartitionCount == 0:
		a.Text = "The mirror has no topics to show."
	case m.LagSeconds < 0:
		a = Answer{health.Warning, "The mirror's lag is unknown."}
	case m.LagSeconds < 1:
		a.Text = "The mirror keeps up with its source."
	default:
		a.Text = fmt.Sprintf("The mirror is %s behind its source.", humanize.Duration(toDuration(m.LagSeconds, time.Second)))
	}
	if m.ProblemCount > 0 {
		a = Answer{health.Warning, fmt.Sprintf("%s It has %s.", a.Text, humanize.Plural(m.ProblemCount, "problem"))}
	}
	return a
}

// PauseMirror pauses a mirror, or resumes it. It needs Alter on the cluster.
func (p *Pages) PauseMirror(ctx context.Context, name string, wanted Pausing) (*admin.Plan[any], error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return nil, err
	}
	m, err := p.mirror(ctx, name)
	if err != nil {
		return nil, err
	}
	if m.State.IsStopped() {
		return nil, wrong("mirror %s is %s, and copies nothing any more", name, m.State)
	}
	client := mirrors.New(p.client, patience)
	if !wanted.Paused {
		return harmless(admin.Preview{
			Command: quote.Command("ottla mirror resume", "", name), Effects: []string{"resumes mirror " + name + " where it has paused"}, Done: "mirror " + name + " is resumed",
		}, func(ctx context.Context) error { return client.Resume(ctx, name, nil) }), nil
	}
	return harmless(admin.Preview{
		Command: quote.Command("ottla mirror pause", "", name), Effects: []string{"pauses mirror " + name + " until it is resumed", "its topics stay read-only"}, Done: "mirror " + name + " is paused",
		Notes: []string{"its lag grows meanwhile", "resume it before the source's retention deletes what is not copied"},
	}, func(ctx context.Context) error { return client.Pause(ctx, name) }), nil
}
