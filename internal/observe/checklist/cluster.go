package checklist

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
)

// A Cluster has the facts that no single broker knows.
type Cluster struct {
	Problems []health.Problem
	Voters   []int32 // empty if the quorum does not respond
	Reports  []Report
}

// A Report is the response of a broker that is in service.
type Report struct {
	Broker   int32
	Rack     string
	Failure  error // why the fields below are unset, or nil
	Findings []Finding
	// MinAhead and MaxAhead bound how far its clock is ahead of the client's. They differ by the
	// round trip.
	MinAhead, MaxAhead time.Duration
}

var clusterChecks = []check[*Cluster]{
	{"health", (*Cluster).health},
	{"nodes", (*Cluster).nodes},
	{"controllers", (*Cluster).controllers},
	{"brokers", (*Cluster).brokers},
	{"racks", (*Cluster).racks},
	{"clocks", (*Cluster).clocks},
	{"monitoring", manual("Prometheus scrapes each node, and has the alerts", "See docs/howto/watch.md.")},
	{"backup", manual("the backup has run, and you have tried a restore", "See docs/howto/back-up.md.")},
	{"restart", manual("you have tried a rolling restart, and stopped a node under load", "See docs/howto/upgrade.md.")},
}

func manual(detail, remedy string) func(*Cluster) []Finding {
	return func(*Cluster) []Finding { return []Finding{{Status: Manual, Detail: detail, Remedy: remedy}} }
}

// Check returns the findings about the cluster and those of its brokers, the worst first.
func (c *Cluster) Check() []Finding {
	all := append(run(clusterChecks, c), c.merged()...)
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(slices.Index(Statuses, a.Status), slices.Index(Statuses, b.Status)), cmp.Compare(a.Check, b.Check))
	})
	return all
}

// merged returns the brokers' findings, with one for those that are equal.
func (c *Cluster) merged() (all []Finding) {
	for _, r := range c.Reports {
		for _, f := range r.Findings {
			i := slices.IndexFunc(all, func(g Finding) bool { return f.Check == g.Check && f.Status == g.Status && f.Detail == g.Detail })
			if i < 0 {
				i, all = len(all), append(all, f)
			}
			all[i].Brokers = slices.Compact(append(all[i].Brokers, r.Broker))
		}
	}
	for i := range all {
		if len(all[i].Brokers) == len(c.Reports) {
			all[i].Brokers = []int32{}
		}
	}
	return all
}

// health has the problems that no other check reports.
func (c *Cluster) health() (out []Finding) {
	reported := c.merged()
	for _, p := range c.Problems {
		if slices.ContainsFunc(reported, func(f Finding) bool { return f.Detail == p.What }) {
			continue
		}
		f := Finding{Status: Warn, Detail: p.What, Remedy: p.Means}
		if p.Severity == health.Critical {
			f.Status = Fail
		}
		out = append(out, f)
	}
	return orElse(out, "the cluster is healthy")
}

// nodes has the nodes that were not checked. For a broker that fails: most checks are the brokers',
// and a cluster must not pass because they were left out.
func (c *Cluster) nodes() (out []Finding) {
	for _, r := range c.Reports {
		if r.Failure != nil {
			out = append(out, Finding{Status: Fail, Detail: fmt.Sprintf("broker %d was not checked: %v", r.Broker, r.Failure),
				Remedy: "It must be reachable, and run ottla."})
		}
	}
	for _, id := range c.Voters {
		if !slices.ContainsFunc(c.Reports, func(r Report) bool { return r.Broker == id }) {
			out = append(out, Finding{Status: Manual, Detail: fmt.Sprintf("controller %d is no broker in service, and was not checked", id),
				Remedy: "Run `ottla config check FILE` on its machine."})
		}
	}
	return orElse(out, "all nodes were checked")
}

func (c *Cluster) controllers() []Finding {
	n := len(c.Voters)
	f := found("%s", humanize.Plural(n, "voter"))
	switch {
	case n == 0:
		return []Finding{{Status: Fail, Detail: "the quorum does not respond", Remedy: "Start a majority of the controllers."}}
	case n < 3:
		return f.require(false, Fail, "Run three controllers, or five: `ottla quorum add`.")
	}
	return f.require(n%2 == 1, Warn, "An even number survives no more failures than one fewer. Add or remove a voter.")
}

func (c *Cluster) brokers() []Finding {
	n := len(c.Reports)
	return found("%s in service", humanize.Plural(n, "broker")).require(n >= health.CoveredReplicas, Fail, "Run at least three brokers.")
}

func (c *Cluster) racks() []Finding {
	const remedy = "Set broker.rack on each broker, and spread them over three racks or zones."
	racks := map[string]int{}
	for _, r := range c.Reports {
		racks[r.Rack]++
	}
	if n := racks[""]; n > 0 {
		return found("%s without a rack", humanize.Plural(n, "broker")).require(false, Warn, remedy)
	}
	return found("%s", humanize.Plural(len(racks), "rack")).require(len(racks) >= health.CoveredReplicas, Warn, remedy)
}

// maxClockSkew is far above what NTP leaves.
const maxClockSkew = time.Second

// clocks reports only skew that the round trips cannot explain. The client's clock cancels out.
func (c *Cluster) clocks() []Finding {
	known := slices.DeleteFunc(slices.Clone(c.Reports), func(r Report) bool { return r.Failure != nil })
	if len(known) == 0 {
		return []Finding{{Status: Unknown, Detail: "no broker has reported its time", Remedy: "Check that NTP runs on each machine."}}
	}
	fast := slices.MaxFunc(known, func(a, b Report) int { return cmp.Compare(a.MinAhead, b.MinAhead) })
	slow := slices.MinFunc(known, func(a, b Report) int { return cmp.Compare(a.MaxAhead, b.MaxAhead) })
	if skew := fast.MinAhead - slow.MaxAhead; skew > maxClockSkew {
		return found("broker %d is %s ahead of broker %d", fast.Broker, humanize.Duration(skew), slow.Broker).require(false, Fail, "Synchronize the clocks by NTP.")
	}
	return []Finding{found("no skew above a second was found")}
}
