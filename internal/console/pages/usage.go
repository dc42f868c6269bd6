package pages

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
	"ottla/internal/observe/history"
)

// Usage is the page that says who loads the cluster.
type Usage struct {
	Answer Answer `json:"answer"`
	admin.Usage
}

// Usage asks all brokers. Its prefixes have only the topics that the visitor may describe. Without
// Describe on the cluster, it has only the load of the visitor, whose name is user.
func (p *Pages) Usage(ctx context.Context, user string) (Usage, error) {
	u, err := remember(ctx, &p.memory, "usage", func(ctx context.Context) (admin.Usage, error) { return p.ask().Usage(ctx) })
	if err != nil {
		return Usage{}, err
	}
	return p.visibleUsage(ctx, u, user)
}

// A pastUsage is the usage of a span, as it is remembered.
type pastUsage struct{ admin.Usage }

// freshAtLeast implements costly.
func (pastUsage) freshAtLeast() time.Duration { return recorded{}.freshAtLeast() }

// UsageOver is [Pages.Usage] with the mean rates of a span.
func (p *Pages) UsageOver(ctx context.Context, user string, span history.Span) (Usage, error) {
	u, err := remember(ctx, &p.memory, "usage "+span.String(), func(ctx context.Context) (pastUsage, error) {
		u, err := p.ask().UsageOver(ctx, span)
		return pastUsage{u}, err
	})
	if err != nil {
		return Usage{}, err
	}
	return p.visibleUsage(ctx, u.Usage, user)
}

func (p *Pages) visibleUsage(ctx context.Context, u admin.Usage, user string) (Usage, error) {
	if !p.mayCluster(auth.Describe) {
		u = u.OfUser(user)
	}
	topics, err := p.visibleTopics(ctx)
	u = u.WithPrefixes(topics, nil, p.seesTopic)
	return Usage{aboutUsage(u), u}, err
}

func aboutUsage(u admin.Usage) Answer {
	a := Answer{Text: "No client has sent a request lately."}
	if u.OnlyUser != "" {
		a.Text = "None of your clients has sent a request lately."
	}
	if len(u.Users) > 0 {
		top, who := u.Users[0], "The heaviest user, by bytes and requests together,"
		if u.OnlyUser != "" {
			who = "Your user"
		}
		a.Text = fmt.Sprintf("%s is %s: it writes %s/s and reads %s/s, in %.1f requests a second.",
			who, top.User, humanize.Bytes(top.Produced), humanize.Bytes(top.Fetched), top.Requests)
		if most := slices.MaxFunc(u.Users, func(x, y admin.ClientRates) int { return cmp.Compare(x.Produced, y.Produced) }); most.Produced > top.Produced {
			a.Text += fmt.Sprintf(" User %s writes the most, %s/s.", most.User, humanize.Bytes(most.Produced))
		}
	}
	var throttled []string
	for _, r := range only(u.Users, func(r admin.ClientRates) bool { return r.Throttled > 0 }) {
		throttled = append(throttled, r.User)
	}
	if len(throttled) > 0 {
		a.Text += fmt.Sprintf(" Throttled: %s.", list(throttled))
	}
	if n := len(u.Missing); n > 0 {
		a.Severity = health.Warning
		a.Text += fmt.Sprintf(" The load of %s is missing.", humanize.Plural(n, "broker"))
	}
	return a
}
