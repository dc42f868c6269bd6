package pages

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
)

// Access is the page of who may do what.
type Access struct {
	Answer      Answer                 `json:"answer"`
	Open        bool                   `json:"open" doc:"the nodes have no authorizer, so every client may do everything"`
	Users       []Grantee              `json:"users" doc:"User:* first, then by name"`
	Operations  []admin.OperationWords `json:"operations" doc:"that can be allowed"`
	OtherQuotas []admin.Quota          `json:"other_quotas" doc:"of client ids and addresses, whatever the user"`

	ConfigsDenied bool `json:"configs_denied,omitempty" doc:"quotas and super users are missing because the visitor lacks DESCRIBE_CONFIGS on the cluster"`
}

// A Grantee is a user, or everybody, with what the cluster knows of them.
type Grantee struct {
	Principal     string          `json:"principal" doc:"such as User:alice; User:* is all users"`
	Name          string          `json:"name"`
	Super         bool            `json:"super" doc:"may do everything, by super.users"`
	Mechanisms    []string        `json:"mechanisms" doc:"by which the user can authenticate with a password that the cluster has"`
	Rules         []admin.ACLRule `json:"rules"`
	Quotas        []admin.Quota   `json:"quotas"`
	DefaultQuotas []admin.Quota   `json:"default_quotas" doc:"of all users or all client ids, as far as the user has none that replace them"`
}

// userType is how the principals of users begin.
const userType = "User:"

// Access has what each user may do, and how much. It needs Describe on the cluster, and for quotas
// and super users DescribeConfigs. It leaves out the ACLs of resources that the visitor may not
// describe.
func (p *Pages) Access(ctx context.Context) (Access, error) {
	if err := p.requireCluster(auth.Describe); err != nil {
		return Access{}, err
	}
	facts, err := remember(ctx, &p.memory, "access", p.accessFacts)
	if err != nil {
		return Access{}, err
	}
	acls := only(facts.acls, p.seesACL)
	page := Access{Open: facts.open, Operations: admin.OperationsInWords, Answer: aboutAccess(facts.open, facts.uncovered, len(facts.users), len(facts.acls))}
	if hidden := len(facts.acls) - len(acls); hidden > 0 {
		page.Answer.Text += fmt.Sprintf(" Not shown: %s on resources that you may not describe.", humanize.Plural(hidden, "ACL"))
	}
	if page.ConfigsDenied = !p.mayCluster(auth.DescribeConfigs); page.ConfigsDenied {
		facts.quotas, facts.supers = nil, ""
	}
	page.Users = grantees(facts.users, acls, facts.quotas, facts.supers)
	page.OtherQuotas = only(facts.quotas, func(q admin.Quota) bool { return q.User == "" })
	return page, nil
}

// seesACL reports whether the visitor may describe the resource, or the prefix, that an ACL names.
func (p *Pages) seesACL(l admin.ACL) bool {
	resource, named := map[string]auth.ResourceType{"TOPIC": auth.Topic, "GROUP": auth.Group, "TRANSACTIONAL_ID": auth.TransactionalID}[l.Type]
	return !named || l.Resource == "*" || p.rights.May(auth.Describe, resource, l.Resource)
}

// accessFacts are what the cluster knows of its users.
type accessFacts struct {
	open      bool // there is no authorizer
	uncovered bool // allow.everyone.if.no.acl.found
	supers    string
	acls      []admin.ACL
	users     []admin.User
	quotas    []admin.Quota
}

func (s *Source) accessFacts(ctx context.Context) (f accessFacts, err error) {
	f.acls, err = s.ask().ACLs(ctx, admin.ACLFilter{})
	if f.open = errors.Is(err, kerr.SecurityDisabled); err != nil && !f.open {
		return f, err
	}
	if f.users, err = s.ask().Users(ctx); err != nil {
		return f, err
	}
	if f.quotas, err = s.ask().Quotas(ctx); err != nil {
		return f, err
	}
	brokers, err := s.admin().ListBrokers(ctx)
	if err != nil {
		return f, admin.Failed("list brokers", err, "", "")
	}
	const supers, uncovered = "super.users", "allow.everyone.if.no.acl.found"
	settings, err := s.settingsOf(ctx, s.shown(brokers.NodeIDs()), supers, uncovered)
	set := map[string]string{}
	for _, setting := range settings {
		set[setting.Key] = text(setting.Value)
	}
	f.supers, f.uncovered = set[supers], set[uncovered] == "true"
	return f, err
}

// grantees puts together what is known of each user. supers is the value of super.users.
func grantees(users []admin.User, acls []admin.ACL, quotas []admin.Quota, supers string) []Grantee {
	all := map[string]*Grantee{}
	of := func(principal string) *Grantee {
		if all[principal] == nil {
			all[principal] = &Grantee{Principal: principal, Name: admin.NameOf(principal), Mechanisms: []string{}, Quotas: []admin.Quota{}}
		}
		return all[principal]
	}
	for _, u := range users {
		of(userType + u.Name).Mechanisms = u.Mechanisms
	}
	for principal := range strings.SplitSeq(supers, ";") {
		if principal = strings.TrimSpace(principal); principal != "" {
			of(principal).Super = true
		}
	}
	for _, q := range quotas {
		if q.User != "" {
			g := of(userType + q.User)
			g.Quotas = append(g.Quotas, q)
		}
	}
	own := map[string][]admin.ACL{}
	for _, l := range acls {
		of(l.Principal)
		own[l.Principal] = append(own[l.Principal], l)
	}
	out := make([]Grantee, 0, len(all))
	for _, principal := range slices.Sorted(maps.Keys(all)) {
		all[principal].Rules = admin.ACLRules(own[principal])
		all[principal].DefaultQuotas = defaultQuotas(all[principal], quotas)
		out = append(out, *all[principal])
	}
	return out
}

// defaultQuotas returns the default quotas that limit a user. For each key, the user's own come
// first, then those of all users, and then that of all client ids.
func defaultQuotas(g *Grantee, quotas []admin.Quota) []admin.Quota {
	if !strings.HasPrefix(g.Principal, userType) { // a group has no quota
		return []admin.Quota{}
	}
	notReplacedBy := func(first []admin.Quota) func(admin.Quota) bool {
		return func(q admin.Quota) bool {
			return !slices.ContainsFunc(first, func(o admin.Quota) bool {
				return o.Key == q.Key && (o.ClientID == "" || o.ClientID == "*" || o.ClientID == q.ClientID)
			})
		}
	}
	ofUsers := only(only(quotas, func(q admin.Quota) bool { return q.User == "*" }), notReplacedBy(g.Quotas))
	ofClients := only(quotas, func(q admin.Quota) bool { return q.User == "" && q.ClientID == "*" })
	return append(ofUsers, only(ofClients, notReplacedBy(slices.Concat(g.Quotas, ofUsers)))...)
}

func aboutAccess(open, uncovered bool, users, acls int) Answer {
	switch {
	case open:
		return Answer{health.Warning, "Authorization is off: the brokers have no authorizer, so every client may do everything."}
	case uncovered:
		return Answer{health.Warning, "Every user may do everything with resources that have no ACL, since allow.everyone.if.no.acl.found is true."}
	}
	return Answer{Text: fmt.Sprintf("Authorization is on: %s, %s with a password.", humanize.Plural(acls, "ACL"), humanize.Plural(users, "user"))}
}
