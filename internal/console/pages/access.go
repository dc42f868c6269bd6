package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
)

// Access is the page of who may do what.
type Access struct {
	Answer     Answer      `json:"answer"`
	Open       bool        `json:"open" doc:"the nodes have no authorizer, so every client may do everything"`
	Users      []Grantee   `json:"users" doc:"User:* first, then by name"`
	Operations []Operation `json:"operations" doc:"that can be allowed"`
}

// A Grantee is a user, or everybody, with what the cluster knows of them.
type Grantee struct {
	Principal  string        `json:"principal" doc:"such as User:alice; User:* is all users"`
	Name       string        `json:"name"`
	Super      bool          `json:"super" doc:"may do everything, by super.users"`
	Mechanisms []string      `json:"mechanisms" doc:"by which the user can authenticate with a password that the cluster has"`
	Rules      []Rule        `json:"rules"`
	Quotas     []admin.Quota `json:"quotas"`
}

// A Rule has ACLs that differ only in their operations.
type Rule struct {
	Text string      `json:"text" doc:"what they say, such as: may read topic orders"`
	ACLs []admin.ACL `json:"acls"`
}

// An Operation is an operation of ACLs with the words for it, which a resource follows.
type Operation struct {
	Name  string `json:"name"`
	Words string `json:"words"`
}

var operations = []Operation{
	{"READ", "read"}, {"WRITE", "write"}, {"CREATE", "create"}, {"DELETE", "delete"}, {"ALTER", "alter"}, {"DESCRIBE", "describe"},
	{"DESCRIBE_CONFIGS", "describe settings of"}, {"ALTER_CONFIGS", "alter settings of"}, {"ALL", "do everything with"},
	{"IDEMPOTENT_WRITE", "write idempotently to"}, {"CLUSTER_ACTION", "act as a node of"}, {"TWO_PHASE_COMMIT", "commit in two phases with"},
	{"CREATE_TOKENS", "create tokens for"}, {"DESCRIBE_TOKENS", "describe tokens of"},
}

func operationIndex(l admin.ACL) int {
	return slices.IndexFunc(operations, func(o Operation) bool { return o.Name == l.Operation })
}

// rulesOf groups ACLs that differ only in their operations.
func rulesOf(acls []admin.ACL) []Rule {
	rules := []Rule{}
	for _, l := range acls {
		i := slices.IndexFunc(rules, func(r Rule) bool {
			same := r.ACLs[0]
			same.Operation = l.Operation
			return same == l
		})
		if i < 0 {
			i, rules = len(rules), append(rules, Rule{})
		}
		rules[i].ACLs = append(rules[i].ACLs, l)
	}
	for i := range rules {
		r := &rules[i]
		slices.SortFunc(r.ACLs, func(a, b admin.ACL) int { return cmp.Compare(operationIndex(a), operationIndex(b)) })
		var words []string
		all := false
		for _, l := range r.ACLs {
			all = all || l.Operation == "ALL"
			if i := operationIndex(l); i >= 0 {
				words = append(words, operations[i].Words)
			} else {
				words = append(words, l.Operation)
			}
		}
		deny := r.ACLs[0].Permission == kmsg.ACLPermissionTypeDeny.String()
		switch {
		case all && deny:
			r.Text = "may do nothing with "
		case all:
			r.Text = "may do everything with "
		case deny:
			r.Text = "may not " + strings.Join(words, " or ") + " "
		default:
			r.Text = "may " + series(words) + " "
		}
		r.Text += r.ACLs[0].Where()
	}
	return rules
}

// userType is how the principals of users begin.
const userType = "User:"

// nameOf returns the name of a principal without the type that nearly all have.
func nameOf(principal string) string {
	if name := strings.TrimPrefix(principal, userType); name != "*" {
		return name
	}
	return "everybody"
}

// Access has what each user may do, and how much.
func (p *Pages) Access(ctx context.Context) (Access, error) {
	return remember(ctx, &p.memory, "access", func(ctx context.Context) (page Access, err error) {
		acls, err := p.ask().ACLs(ctx, admin.ACLFilter{})
		if page.Open = errors.Is(err, kerr.SecurityDisabled); err != nil && !page.Open {
			return page, err
		}
		users, err := p.ask().Users(ctx)
		if err != nil {
			return page, err
		}
		quotas, err := p.ask().Quotas(ctx)
		if err != nil {
			return page, err
		}
		brokers, err := p.admin().ListBrokers(ctx)
		if err != nil {
			return page, admin.Failed("list brokers", err, "", "")
		}
		const supers, uncovered = "super.users", "allow.everyone.if.no.acl.found"
		settings, err := p.settingsOf(ctx, p.shown(brokers.NodeIDs()), supers, uncovered)
		if err != nil {
			return page, err
		}
		set := map[string]string{}
		for _, s := range settings {
			set[s.Key] = text(s.Value)
		}
		page.Operations = operations
		page.Users = grantees(users, acls, quotas, set[supers])
		page.Answer = aboutAccess(page.Open, set[uncovered] == "true", len(users), len(acls))
		return page, nil
	})
}

// grantees puts together what is known of each user. supers is the value of super.users.
func grantees(users []admin.User, acls []admin.ACL, quotas []admin.Quota, supers string) []Grantee {
	all := map[string]*Grantee{}
	of := func(principal string) *Grantee {
		if all[principal] == nil {
			all[principal] = &Grantee{Principal: principal, Name: nameOf(principal), Mechanisms: []string{}, Quotas: []admin.Quota{}}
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
		all[principal].Rules = rulesOf(own[principal])
		out = append(out, *all[principal])
	}
	return out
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
