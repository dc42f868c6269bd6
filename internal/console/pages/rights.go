package pages

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
)

// Rights say what a visitor may do. The cluster is asked with the rights of the node, and its
// answers are shared. So each exported method of [Pages] checks the visitor's rights itself, with
// the operations that Kafka requires of a client, and leaves out what the visitor may not describe.
type Rights interface {
	// Authorize reports whether the visitor may do op to a resource, and audits a denial.
	Authorize(op auth.Operation, resource auth.ResourceType, name string) bool
	// May is Authorize without the audit, for lists and for pages that poll.
	May(op auth.Operation, resource auth.ResourceType, name string) bool
	// MayAny reports whether the visitor may do op to at least one resource of a type.
	MayAny(op auth.Operation, resource auth.ResourceType) bool
	// MayAll reports whether the visitor may do op to every resource of a type, existing or not.
	MayAll(op auth.Operation, resource auth.ResourceType) bool
}

// Unrestricted are the rights in a cluster without authentication.
var Unrestricted Rights = unrestricted{}

type unrestricted struct{}

func (unrestricted) Authorize(auth.Operation, auth.ResourceType, string) bool { return true }
func (unrestricted) May(auth.Operation, auth.ResourceType, string) bool       { return true }
func (unrestricted) MayAny(auth.Operation, auth.ResourceType) bool            { return true }
func (unrestricted) MayAll(auth.Operation, auth.ResourceType) bool            { return true }

// SeesAll reports whether a visitor may describe all topics and groups. Free text, such as the log,
// can name any of them, so it is shown to no other visitor.
func SeesAll(r Rights) bool {
	return r.MayAll(auth.Describe, auth.Topic) && r.MayAll(auth.Describe, auth.Group)
}

// A DeniedError says that the visitor lacks a permission. It does not tell whether the resource
// exists.
type DeniedError struct {
	Operation auth.Operation
	Resource  auth.ResourceType
	Name      string // empty for all resources of the type
}

func (e *DeniedError) Error() string {
	kind := map[auth.ResourceType]string{auth.Topic: "topic", auth.Group: "group", auth.TransactionalID: "transactional id"}[e.Resource]
	what := kind + " " + e.Name
	switch {
	case e.Resource == auth.Cluster:
		what = "the cluster"
	case e.Name == "":
		what = "every " + kind
	}
	return fmt.Sprintf("this needs the permission %s on %s, which no ACL gives you", kmsg.ACLOperation(e.Operation), what)
}

// authorize returns a [DeniedError] unless the visitor may do op. It audits the denial.
func (p *Pages) authorize(op auth.Operation, resource auth.ResourceType, name string) error {
	if !p.rights.Authorize(op, resource, name) {
		return &DeniedError{op, resource, name}
	}
	return nil
}

func (p *Pages) authorizeCluster(op auth.Operation) error {
	return p.authorize(op, auth.Cluster, auth.ClusterName)
}

// authorizeTopic authorizes Create or Delete, which an ACL on the cluster allows for all topics.
func (p *Pages) authorizeTopic(op auth.Operation, name string) error {
	if p.mayCluster(op) {
		return nil
	}
	return p.authorize(op, auth.Topic, name)
}

// authorizeRecords authorizes Read or Write. A client also needs Describe, to find the leaders.
func (p *Pages) authorizeRecords(op auth.Operation, topic string) error {
	if err := p.authorize(op, auth.Topic, topic); err != nil {
		return err
	}
	return p.authorize(auth.Describe, auth.Topic, topic)
}

// require is authorize without the audit. An open page asks every two seconds, and would fill the
// audit log.
func (p *Pages) require(op auth.Operation, resource auth.ResourceType, name string) error {
	if !p.rights.May(op, resource, name) {
		return &DeniedError{op, resource, name}
	}
	return nil
}

func (p *Pages) requireCluster(op auth.Operation) error {
	return p.require(op, auth.Cluster, auth.ClusterName)
}

func (p *Pages) mayCluster(op auth.Operation) bool {
	return p.rights.May(op, auth.Cluster, auth.ClusterName)
}

func (p *Pages) seesTopic(name string) bool { return p.rights.May(auth.Describe, auth.Topic, name) }

func (p *Pages) seesGroup(name string) bool { return p.rights.May(auth.Describe, auth.Group, name) }

// operations returns the names of those of ops that the visitor may do to a resource.
func (p *Pages) operations(resource auth.ResourceType, name string, ops ...auth.Operation) []string {
	names := []string{}
	for _, op := range ops {
		if p.rights.May(op, resource, name) {
			names = append(names, kmsg.ACLOperation(op).String())
		}
	}
	return names
}

// only returns the items that pass a test, in a new slice that is not nil. Remembered answers are
// shared, so they must not be filtered in place.
func only[T any](items []T, passes func(T) bool) []T {
	out := make([]T, 0, len(items))
	for _, item := range items {
		if passes(item) {
			out = append(out, item)
		}
	}
	return out
}

// A Visitor is the user for whom the pages act.
type Visitor struct {
	Name          string   `json:"name" doc:"empty in a cluster without authentication"`
	Groups        []string `json:"groups,omitempty" doc:"the user's groups at the identity provider that ACLs name"`
	Operations    []string `json:"operations" doc:"that the user may do to the cluster"`
	CreatesTopics bool     `json:"creates_topics" doc:"the user may create a topic of some name"`
	CanSignOut    bool     `json:"can_sign_out" doc:"the user has signed in by OpenID Connect or a client certificate"`
	ClusterName   string   `json:"cluster_name" doc:"ottla.console.cluster.name"`
}

// Visitor returns what the visitor of that name may do to the cluster.
func (p *Pages) Visitor(name string) Visitor {
	return Visitor{
		Name:          name,
		Operations:    p.operations(auth.Cluster, auth.ClusterName, auth.Describe, auth.DescribeConfigs, auth.Alter, auth.AlterConfigs, auth.Delete),
		CreatesTopics: p.mayCluster(auth.Create) || p.rights.MayAny(auth.Create, auth.Topic),
	}
}
