package admin

import (
	"cmp"
	"encoding/csv"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth/acl"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// An ACLRule has ACLs that differ only in their operations.
type ACLRule struct {
	Text string `json:"text" doc:"what they say, such as: may read topic orders"`
	ACLs []ACL  `json:"acls"`
}

// OperationWords are an operation of ACLs with the words for it, which a resource follows.
type OperationWords struct {
	Name  string `json:"name"`
	Words string `json:"words"`
}

// OperationsInWords has all operations, the common ones first.
var OperationsInWords = []OperationWords{
	{"READ", "read"}, {"WRITE", "write"}, {"CREATE", "create"}, {"DELETE", "delete"}, {"ALTER", "alter"}, {"DESCRIBE", "describe"},
	{"DESCRIBE_CONFIGS", "describe settings of"}, {"ALTER_CONFIGS", "alter settings of"}, {"ALL", "do everything with"},
	{"IDEMPOTENT_WRITE", "write idempotently to"}, {"CLUSTER_ACTION", "act as a node of"}, {"TWO_PHASE_COMMIT", "commit in two phases with"},
	{"CREATE_TOKENS", "create tokens for"}, {"DESCRIBE_TOKENS", "describe tokens of"},
}

func operationIndex(l ACL) int {
	return slices.IndexFunc(OperationsInWords, func(o OperationWords) bool { return o.Name == l.Operation })
}

// ACLRules groups ACLs that differ only in their operations.
func ACLRules(acls []ACL) []ACLRule {
	rules := []ACLRule{}
	at := map[ACL]int{} // indexes in rules, by the ACL without its operation
	for _, l := range acls {
		key := l
		key.Operation = ""
		i, known := at[key]
		if !known {
			i, at[key], rules = len(rules), len(rules), append(rules, ACLRule{})
		}
		rules[i].ACLs = append(rules[i].ACLs, l)
	}
	for i := range rules {
		r := &rules[i]
		slices.SortFunc(r.ACLs, func(a, b ACL) int { return cmp.Compare(operationIndex(a), operationIndex(b)) })
		var words []string
		all := false
		for _, l := range r.ACLs {
			all = all || l.Operation == "ALL"
			if i := operationIndex(l); i >= 0 {
				words = append(words, OperationsInWords[i].Words)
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
			r.Text = "may " + humanize.Series(words) + " "
		}
		r.Text += r.ACLs[0].whereInWords()
	}
	return rules
}

// whereInWords is [ACL.Where] with a prefix in words.
func (l ACL) whereInWords() string {
	if l.Pattern == kmsg.ACLResourcePatternTypePrefixed.String() {
		l.Type, l.Resource, l.Pattern = l.Type+"s", "with the prefix “"+l.Resource+"”", ""
	}
	return l.Where()
}

// NameOf returns the name of a principal without the type that nearly all have.
func NameOf(principal string) string {
	if name := strings.TrimPrefix(principal, userPrefix); name != acl.Any {
		return name
	}
	return "everybody"
}

// says returns the rule with its principal: "alice may read topic orders".
func (r ACLRule) says() string {
	return strings.Replace(NameOf(r.ACLs[0].Principal)+" "+r.Text, "everybody may not ", "no user may ", 1)
}

// resourceFlags are the flags of `ottla acl` that name resources.
var resourceFlags = map[string]string{
	"TOPIC": "--topic", "GROUP": "--group", "TRANSACTIONAL_ID": "--transactional-id", "DELEGATION_TOKEN": "--delegation-token", "USER": "--user-principal",
}

// command returns the command that creates, or deletes, just the ACLs of the rule.
func (r ACLRule) command(deletes bool) string {
	l, ops := r.ACLs[0], []string{}
	for _, each := range r.ACLs {
		ops = append(ops, strings.ToLower(strings.ReplaceAll(each.Operation, "_", "-")))
	}
	who, permission := l.Principal, strings.ToLower(l.Permission)
	if name := strings.TrimPrefix(who, userPrefix); Principal(name) == who {
		who = name
	}
	words := []string{"create", "--" + permission + "-principal", who}
	if deletes {
		words = []string{"delete", "--principal", who, "--permission", permission, "--host", l.Host}
	} else if l.Host != acl.Any {
		words = append(words, "--"+permission+"-host", l.Host)
	}
	words = append(words, "--operation", strings.Join(ops, ","))
	if flag := resourceFlags[l.Type]; flag != "" {
		words = append(words, flag, listItem(l.Resource))
	} else {
		words = append(words, "--cluster")
	}
	if deletes || l.isPrefixed() {
		words = append(words, "--resource-pattern-type", strings.ToLower(l.Pattern))
	}
	return "ottla acl " + quote.Words(words...)
}

func (l ACL) isPrefixed() bool { return l.Pattern == kmsg.ACLResourcePatternTypePrefixed.String() }

// listItem quotes a name for a flag that takes several, separated by commas.
func listItem(name string) string {
	var text strings.Builder
	_ = csv.NewWriter(&text).WriteAll([][]string{{name}}) // a Builder does not fail
	return strings.TrimSuffix(text.String(), "\n")
}
