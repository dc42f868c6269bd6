package declare

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
)

// quotas is the section of client quotas.
type quotas map[entity]quota

// An entity is whom a quota limits. A part is "" if it does not count, and "*" for the default.
type entity struct{ user, clientID, ip string }

type quota struct {
	at     value
	limits map[string]float64
}

var quotaKeys = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}

// parts returns the keys and values by which a file names the entity.
func (e entity) parts() [][2]string {
	return slices.DeleteFunc([][2]string{{"user", e.user}, {"clientId", e.clientID}, {"ip", e.ip}}, func(part [2]string) bool { return part[1] == "" })
}

func (e entity) String() string {
	var words []string
	for _, part := range e.parts() {
		words = append(words, part[0]+" "+part[1])
	}
	return "quota of " + strings.Join(words, ", ")
}

func (s quotas) sorted() []entity {
	return slices.SortedFunc(maps.Keys(s), func(a, b entity) int { return strings.Compare(a.String(), b.String()) })
}

func (s quotas) read(v value) {
	for _, entry := range v.list() {
		m := entry.fields(append([]string{"user", "clientId", "ip"}, quotaKeys...)...)
		e := entity{m.get("user").textOr(""), m.get("clientId").textOr(""), m.get("ip").textOr("")}
		if e == (entity{}) {
			entry.fail("a quota needs a user, a clientId or an ip; '*' is the default for all")
		}
		limits := map[string]value{}
		for _, key := range quotaKeys {
			limits[key] = m.get(key)
		}
		s.add(entry, e, limits)
	}
}

// add declares a quota. limits has values by quota key; missing ones are left out.
func (s quotas) add(at value, e entity, limits map[string]value) {
	if first, ok := s[e]; ok {
		at.failTwice("the "+e.String(), first.at)
	}
	s[e] = quota{at, map[string]float64{}}
	for _, key := range sortedKeys(limits) {
		v := limits[key]
		if text := v.textOr(""); text != "" {
			limit, err := admin.ParseLimit(key, text)
			if err != nil {
				v.fail("%s", err)
			}
			s[e].limits[key] = limit
		}
	}
}

func (c *Cluster) quotas(ctx context.Context) (quotas, error) {
	rows, err := c.admin.Quotas(ctx)
	all := quotas{}
	for _, q := range rows {
		e := entity{q.User, q.ClientID, q.Address}
		if all[e].limits == nil {
			all[e] = quota{limits: map[string]float64{}}
		}
		all[e].limits[q.Key] = q.Value
	}
	return all, err
}

// shown returns one limit for files and for [Step.Details].
func (q quota) shown(key string) string {
	if limit, ok := q.limits[key]; ok {
		return strconv.FormatFloat(limit, 'f', -1, 64)
	}
	return notSet
}

func (s quotas) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	actual, err := p.quotas(ctx)
	if err != nil {
		return err
	}
	declared := s
	s = quotas{}
	for _, e := range declared.sorted() {
		meant := entity{p.changes.QuotaUser(e.user), e.clientID, e.ip}
		if first, ok := s[meant]; ok {
			return declared[e].at.errorf("the %s is also declared at %s", meant, first.at.place())
		}
		s[meant] = declared[e]
	}
	for _, e := range s.sorted() {
		differing := slices.DeleteFunc(sortedKeys(s[e].limits), func(key string) bool {
			return s[e].shown(key) == actual[e].shown(key) || p.onlyAdds() && actual[e].shown(key) != notSet
		})
		p.planQuota(e, actual[e], s[e], differing)
	}
	undeclared := 0
	for _, e := range actual.sorted() {
		if s[e].limits == nil {
			if p.files.strimzi.isPaused(e.user) {
				continue
			}
			undeclared++
		}
		p.planQuota(e, actual[e], s[e], slices.DeleteFunc(sortedKeys(actual[e].limits), func(key string) bool { return s[e].shown(key) != notSet }))
	}
	p.weigh("quotas", undeclared, len(actual))
	return nil
}

// planQuota adds the step that makes these keys of a quota as declared, if there are any.
func (p *planner) planQuota(e entity, actual, declared quota, keys []string) {
	if len(keys) == 0 {
		return
	}
	s := Step{Action: Update, Resource: e.String(), extends: p.onlyAdds()}
	if actual.limits == nil {
		s.Action = Create
	} else if declared.limits == nil {
		s.Action = Delete
	}
	var ops []kadm.AlterClientQuotaOp
	for _, key := range keys {
		limit, set := declared.limits[key]
		if !set {
			s.deletions++
		}
		ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: limit, Remove: !set})
		s.Details = append(s.Details, changed(key, actual.shown(key), declared.shown(key)))
	}
	s.plan = planned(func(ctx context.Context) (*admin.Plan[[]admin.Quota], error) {
		return p.changes.Quotas(ctx, admin.Quota{User: e.user, ClientID: e.clientID, Address: e.ip}, ops)
	})
	p.add(s)
}

func (quotas) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	actual, err := c.quotas(ctx)
	all := newList()
	for _, e := range actual.sorted() {
		node := newMapping()
		for _, part := range e.parts() {
			put(node, part[0], stringNode(part[1]))
		}
		for _, key := range sortedKeys(actual[e].limits) {
			put(node, key, plainNode(actual[e].shown(key)))
		}
		all.Content = append(all.Content, node)
	}
	return all, err
}
