package pages

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
)

// An Overview is the first page. Its counts are those of the whole cluster.
type Overview struct {
	Served
	admin.ClusterStatus
	admin.ClusterHealth
	Summary string `json:"summary"`
}

// Overview says whether anything is wrong. It needs Describe on the cluster.
func (p *Pages) Overview(ctx context.Context) (Overview, error) {
	if err := p.requireCluster(auth.Describe); err != nil {
		return Overview{}, err
	}
	o, err := remember(ctx, &p.memory, "overview", p.overview)
	if err != nil {
		return o, err
	}
	if len(o.Problems) > 0 && !SeesAll(p.rights) {
		o.Problems = p.visibleProblems(o.Problems)
		o.Headline = health.Headline(o.Problems)
	}
	if len(o.Problems) == 0 {
		o.Headline = cmp.Or(p.aboutLagging(), o.Headline)
	}
	return o, nil
}

// A laggingGroup is one of which the page Groups warns. Health does so later, or not at all.
type laggingGroup struct {
	name   string
	topics []string
}

// noteLagging keeps the lagging groups, so that the overview need not describe all groups.
func (s *Source) noteLagging(groups []admin.GroupDetail) {
	var lagging []laggingGroup
	whole := s.For(Unrestricted)
	for i := range groups {
		if g := &groups[i]; isBehind(g.LagSeconds) || whole.trend(g) == Growing {
			lagging = append(lagging, laggingGroup{g.Name, topicsOf(g)})
		}
	}
	s.lagging.Store(&lagging)
}

// aboutLagging returns the headline of a cluster without problems if the visitor has lagging
// groups, or else "".
func (p *Pages) aboutLagging() string {
	lagging := p.lagging.Load()
	if lagging == nil {
		return ""
	}
	var names []string
	for _, g := range *lagging {
		if p.seesGroup(g.name) && !slices.ContainsFunc(g.topics, func(topic string) bool { return !p.seesTopic(topic) }) {
			names = append(names, g.name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("The cluster is healthy, but %s %s %s not keep up.", humanize.Word(len(names), "group", "groups"), list(names), humanize.Word(len(names), "does", "do"))
}

func (s *Source) overview(ctx context.Context) (o Overview, err error) {
	o.Served = s.served
	if o.ClusterHealth, err = s.askPromptly().Health(ctx); err != nil {
		return o, err
	}
	if o.ClusterStatus, err = s.askPromptly().Status(ctx); err != nil {
		return o, err
	}
	s.memory.partitions.Store(int64(o.Partitions))
	o.Summary = summary(o.ClusterStatus)
	return o, nil
}

// withheld replaces an explanation that may name a topic or a group.
const withheld = "The details are shown only to users who may describe all topics and groups"

// visibleProblems returns the problems for a visitor who may not describe everything. What names no
// topic, and only the group of the problem's page. Means is free text, so it is kept only if the
// problem is about a single topic that the visitor may describe.
func (p *Pages) visibleProblems(problems []health.Problem) []health.Problem {
	out := []health.Problem{}
	for _, problem := range problems {
		if escaped, ofGroup := strings.CutPrefix(problem.Path, "/groups/"); ofGroup {
			if group, err := url.PathUnescape(escaped); err != nil || !p.seesGroup(group) {
				continue
			}
		}
		switch topic, ofTopic := strings.CutPrefix(problem.Path, "/topics/"); {
		case !ofTopic:
			problem.Means = withheld + "."
		case !p.seesTopic(topic):
			problem.Means, problem.Path = withheld+".", "/topics"
		}
		out = append(out, problem)
	}
	return out
}
