package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/protocol/mirroredacl"
)

// An ACL allows or denies one operation. The words are Kafka's.
type ACL struct {
	Permission string `json:"permission" doc:"ALLOW or DENY; DENY wins"`
	Principal  string `json:"principal" doc:"such as User:alice; User:* means all users"`
	Operation  string `json:"operation" doc:"such as READ; ALL is every operation"`
	Type       string `json:"resource_type" doc:"TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, DELEGATION_TOKEN or USER"`
	Resource   string `json:"resource" doc:"a name or, if the pattern is PREFIXED, a prefix; * means all"`
	Pattern    string `json:"pattern_type" doc:"LITERAL or PREFIXED"`
	Host       string `json:"host" doc:"an address, or a range such as 10.0.0.0/8; * means all hosts"`
}

// String says what the ACL does, as in "allow User:alice READ on topic orders".
func (l ACL) String() string {
	return strings.ToLower(l.Permission) + " " + l.Principal + " " + l.Operation + " on " + l.Where()
}

// Where says what the ACL is about, and for clients at which address, as in "topic logs.… from
// 10.0.0.7".
func (l ACL) Where() string {
	where := strings.ToLower(l.Type) + " " + l.Resource
	if l.Pattern == kmsg.ACLResourcePatternTypePrefixed.String() {
		where += "…"
	}
	if l.Host != acl.Any {
		where += " from " + l.Host
	}
	return where
}

// Compare orders ACLs by what they are about, and then by whom they are for.
func (l ACL) Compare(m ACL) int {
	return cmp.Or(cmp.Compare(l.Type, m.Type), cmp.Compare(l.Resource, m.Resource), cmp.Compare(l.Pattern, m.Pattern), cmp.Compare(l.Principal, m.Principal),
		cmp.Compare(l.Permission, m.Permission), cmp.Compare(l.Operation, m.Operation), cmp.Compare(l.Host, m.Host))
}

// Principal returns a principal as ACLs name it. A name without a type is that of a user.
func Principal(name string) string {
	if _, ok := acl.ParsePrincipal(name); ok {
		return name
	}
	return auth.UserType + ":" + name
}

// CheckPrincipal returns an error if a principal, as [Principal] returns it, is misspelt.
// Brokers store such an ACL, but compare principals letter by letter: it would apply to nobody.
// Other types than User and Group pass, since other brokers have them.
func CheckPrincipal(principal string) error {
	kind, name, _ := strings.Cut(principal, ":")
	meant, group := auth.UserType+":"+strings.TrimSpace(name), auth.GroupType+":"+name
	switch {
	case strings.TrimSpace(name) == "":
		return fmt.Errorf("principal %q has no name; * stands for all users", principal)
	case strings.EqualFold(strings.TrimSpace(kind), auth.UserType) && principal != meant:
		return fmt.Errorf("principal %q matches no user, because case and spaces are significant; write %q", principal, meant)
	case strings.EqualFold(strings.TrimSpace(kind), auth.GroupType) && principal != group:
		return fmt.Errorf("principal %q matches no group, because case and spaces are significant; write %q", principal, group)
	}
	return nil
}

// Operations are the operations of ACLs as people write them, in the order of Kafka's codes.
var Operations = []string{"all", "read", "write", "create", "delete", "alter", "describe", "cluster-action", "describe-configs", "alter-configs", "idempotent-write", "create-tokens", "describe-tokens", "two-phase-commit"}

// ParseOperation reads an operation in any of the forms that Kafka's tools take, such as
// DescribeConfigs. It returns false if there is none of that name.
func ParseOperation(text string) (kmsg.ACLOperation, bool) {
	plain := strings.NewReplacer("-", "", "_", "")
	for i, name := range Operations {
		if strings.EqualFold(plain.Replace(name), plain.Replace(text)) {
			return kmsg.ACLOperation(int(auth.All) + i), true
		}
	}
	return 0, false
}

// OperationName returns Kafka's name of an operation, such as DESCRIBE_CONFIGS.
func OperationName(op kmsg.ACLOperation) string {
	if i := int(op) - int(auth.All); i >= 0 && i < len(Operations) {
		return strings.ToUpper(strings.ReplaceAll(Operations[i], "-", "_"))
	}
	return op.String()
}

// An ACLFilter selects ACLs. The zero value selects all.
type ACLFilter struct {
	Type      kmsg.ACLResourceType
	Resource  string
	Pattern   kmsg.ACLResourcePatternType
	Principal string // with or without its type
}

// ACLs returns the ACLs that a filter selects, sorted.
func (c *Cluster) ACLs(ctx context.Context, f ACLFilter) ([]ACL, error) {
	acls, _, err := c.ACLsAndMirrors(ctx, f)
	return acls, err
}

// ACLsAndMirrors is like [Cluster.ACLs]. mirrorOf has the ACLs that an existing mirror has copied
// from its source, with the name of that mirror.
func (c *Cluster) ACLsAndMirrors(ctx context.Context, f ACLFilter) (acls []ACL, mirrorOf map[ACL]string, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	mirroredacl.Request(req)
	req.ResourceType, req.ResourcePatternType = cmp.Or(f.Type, kmsg.ACLResourceTypeAny), cmp.Or(f.Pattern, kmsg.ACLResourcePatternTypeAny)
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	if f.Resource != "" {
		req.ResourceName = &f.Resource
	}
	if f.Principal != "" {
		req.Principal = kmsg.StringPtr(Principal(f.Principal))
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, nil, Failed("list ACLs", err, "", aclHint(err))
	}
	mirrorOf = map[ACL]string{}
	for _, r := range resp.Resources {
		for _, e := range r.ACLs {
			l := ACL{
				Permission: e.PermissionType.String(), Principal: e.Principal, Operation: OperationName(e.Operation),
				Type: r.ResourceType.String(), Resource: r.ResourceName, Pattern: r.ResourcePatternType.String(), Host: e.Host,
			}
			if acls = append(acls, l); mirroredacl.Mirror(&e) != "" {
				mirrorOf[l] = mirroredacl.Mirror(&e)
			}
		}
	}
	slices.SortFunc(acls, ACL.Compare)
	return acls, mirrorOf, nil
}

// aclHint returns the next step if err says that there are no ACLs in this cluster, else "".
func aclHint(err error) string {
	if errors.Is(err, kerr.SecurityDisabled) {
		return "authorization is disabled, so every client has full access: authorizer.class.name is not set on the nodes"
	}
	return ""
}

// CreateACLs creates ACLs. It returns those that were created, and an error for each other.
func (c *Cluster) CreateACLs(ctx context.Context, acls []ACL) (created []ACL, err error) {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, l := range acls {
		f, err := l.filter()
		if err != nil {
			return nil, err
		}
		n := kmsg.NewCreateACLsRequestCreation()
		n.ResourceType, n.ResourceName, n.ResourcePatternType = f.ResourceType, l.Resource, f.ResourcePatternType
		n.Principal, n.Host, n.Operation, n.PermissionType = l.Principal, l.Host, f.Operation, f.PermissionType
		req.Creations = append(req.Creations, n)
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, Failed("create ACLs", err, "", "")
	}
	var errs []error
	for i, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			errs = append(errs, Failed("create ACL "+acls[i].String(), err, deref(r.ErrorMessage), aclHint(err)))
		} else {
			created = append(created, acls[i])
		}
	}
	return created, errors.Join(errs...)
}

// DeleteACLs deletes exactly these ACLs. One that does not exist is no error.
func (c *Cluster) DeleteACLs(ctx context.Context, acls []ACL) error {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, l := range acls {
		f, err := l.filter()
		if err != nil {
			return err
		}
		req.Filters = append(req.Filters, f)
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return Failed("delete ACLs", err, "", "")
	}
	for _, r := range resp.Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return Failed("delete ACLs", err, deref(r.ErrorMessage), aclHint(err))
		}
	}
	return nil
}

// Check says what the ACL lacks, or which of its words is none of Kafka's.
func (l ACL) Check() error {
	if _, name, _ := strings.Cut(l.Principal, ":"); name == "" || l.Resource == "" || l.Host == "" {
		return errors.New("an ACL needs a user, a resource and a host; * stands for all")
	}
	_, err := l.filter()
	return err
}

// filter returns what selects exactly this ACL. It fails if a word is none of Kafka's.
func (l ACL) filter() (f kmsg.DeleteACLsRequestFilter, err error) {
	f = kmsg.NewDeleteACLsRequestFilter()
	f.ResourceName, f.Principal, f.Host = &l.Resource, &l.Principal, &l.Host
	var errs [3]error
	f.ResourceType, errs[0] = kmsg.ParseACLResourceType(l.Type)
	f.ResourcePatternType, errs[1] = kmsg.ParseACLResourcePatternType(l.Pattern)
	f.PermissionType, errs[2] = kmsg.ParseACLPermissionType(l.Permission)
	op, ok := ParseOperation(l.Operation)
	if f.Operation = op; !ok {
		err = fmt.Errorf("there is no operation %q", l.Operation)
	}
	return f, errors.Join(append(errs[:], err)...)
}
