package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Own defines which users and ACLs are the cluster's own: its nodes need them to reach one another.
// No tool deletes them unless it is forced to. [IsInternal] does the same for topics.
type Own struct {
	// guessed says that not all nodes have told who they are. Only ottla's brokers that are in
	// service can. Then each user who may act as a node is taken for one.
	guessed bool

	// The sets have names of users.
	nodes      map[string]bool
	scramUsers map[string]bool // those of nodes that may authenticate by SCRAM
	certain    map[string]bool // scramUsers and needACLs before the guess
	superUsers map[string]bool // on any broker
	needACLs   map[string]bool // those of nodes that are not super users on all brokers
}

// Own asks the brokers who the nodes are. It needs Describe on the cluster.
func (c *Cluster) Own(ctx context.Context) (*Own, error) {
	replies, err := askBrokers(ctx, c, c.wait, func(r *protocol.DescribePrincipalsResponse) int16 { return r.ErrorCode })
	if err != nil {
		return nil, Failed("find the nodes' own users", err, "", "")
	}
	told := map[int32]*protocol.DescribePrincipalsResponse{}
	for _, r := range replies {
		if r.err == nil {
			told[r.NodeID] = r.resp
		}
	}
	o := newOwn(told)
	if !o.guessed {
		return o, nil
	}
	if len(told) == 0 && len(replies) > 0 {
		for _, name := range userNames(c.superUsers(ctx, replies[0].NodeID)) {
			o.superUsers[name] = true
		}
	}
	acls, err := c.ACLs(ctx, ACLFilter{Type: kmsg.ACLResourceTypeCluster})
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	o.guess(acls)
	return o, nil
}

// superUsers returns super.users of a broker, or "" if it does not reveal them.
func (c *Cluster) superUsers(ctx context.Context, broker int32) string {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	described, err := c.admin.DescribeBrokerConfigs(ctx, broker)
	if err != nil || len(described) == 0 {
		return ""
	}
	for _, setting := range described[0].Configs {
		if setting.Key == "super.users" {
			return setting.MaybeValue()
		}
	}
	return ""
}

const userPrefix = auth.UserType + ":"

// userNames returns the users in a value of super.users.
func userNames(superUsers string) (names []string) {
	for text := range strings.SplitSeq(superUsers, ";") {
		if name, ok := strings.CutPrefix(strings.TrimSpace(text), userPrefix); ok {
			names = append(names, name)
		}
	}
	return names
}

// newOwn joins the responses of brokers, by their ids.
func newOwn(told map[int32]*protocol.DescribePrincipalsResponse) *Own {
	o := &Own{guessed: len(told) == 0, nodes: map[string]bool{}, scramUsers: map[string]bool{}, superUsers: map[string]bool{}, needACLs: map[string]bool{}}
	for _, r := range told {
		o.guessed = o.guessed || slices.ContainsFunc(r.Nodes, func(id int32) bool { return told[id] == nil })
		for _, l := range r.Logins {
			if l.User == "" {
				o.guessed = true
				continue
			}
			o.nodes[l.User] = true
			if strings.HasPrefix(l.Mechanism, "SCRAM") {
				o.scramUsers[l.User] = true
			}
		}
	}
	for _, r := range told {
		super := userNames(r.SuperUsers)
		for _, name := range super {
			o.superUsers[name] = true
		}
		for name := range o.nodes {
			if !slices.Contains(super, name) {
				o.needACLs[name] = true
			}
		}
	}
	return o
}

// guess adds the users who may act as nodes. Administrators often have All on the cluster, so that
// does not count if the known nodes are super users.
func (o *Own) guess(acls []ACL) {
	o.certain = maps.Clone(o.scramUsers)
	maps.Copy(o.certain, o.needACLs)
	byACLs := len(o.nodes) == 0 || len(o.needACLs) > 0
	for name := range o.superUsers {
		o.scramUsers[name] = true
	}
	for _, l := range acls {
		name, ok := strings.CutPrefix(l.Principal, userPrefix)
		if ok && !o.superUsers[name] && l.allowsClusterAction() && (byACLs || l.Operation != "ALL") {
			o.scramUsers[name], o.needACLs[name] = true, true
		}
	}
}

func (l ACL) allowsClusterAction() bool {
	return l.Permission == "ALLOW" && l.Type == "CLUSTER" && (l.Operation == "CLUSTER_ACTION" || l.Operation == "ALL")
}

// IsBlind reports whether a node's user may be missing: not all nodes have told who they are, and
// the super users are unknown, or there are none.
func (o *Own) IsBlind() bool { return o.guessed && len(o.superUsers) == 0 }

// HasUser reports whether nodes depend on a SCRAM user.
func (o *Own) HasUser(name string) bool { return o.scramUsers[name] }

// HasACL reports whether nodes depend on an ACL: it allows a node that is no super user something
// on the cluster, on one of the cluster's own topics, or on all resources of a type, as the console
// needs. Of the ACLs for all users, only those count that allow ClusterAction.
func (o *Own) HasACL(l ACL) bool {
	name, ok := strings.CutPrefix(l.Principal, userPrefix)
	switch {
	case !ok || l.Permission != "ALLOW":
		return false
	case name == acl.Any:
		return len(o.needACLs) > 0 && l.allowsClusterAction()
	}
	ownTopic := l.Type == "TOPIC" && (records.IsClusterTopic(l.Resource) || l.Pattern == "PREFIXED" && strings.HasPrefix(l.Resource, "_"))
	return o.needACLs[name] && (l.Type == "CLUSTER" || l.Resource == acl.Any || ownTopic)
}

// Why returns the reason for which a user, or an ACL of a principal, is the cluster's own.
func (o *Own) Why(userOrPrincipal string) string {
	if o.guessed && !o.certain[strings.TrimPrefix(userOrPrincipal, userPrefix)] {
		return "a node that could not be asked may depend on it"
	}
	return "the nodes depend on it"
}
