package declare

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol/records"
)

// mirrored says which resources belong to the cluster's mirrors. Two rules keep files and mirrors
// from undoing each other's changes:
//
//   - What a mirror is copying is neither exported nor changed.
//   - What a mirror has copied is not pruned while the mirror exists. After a failover the files do
//     not declare it yet.
type mirrored struct {
	byName  map[string]*mirrors.Mirror
	byTopic map[string]*mirrors.Mirror
}

// mirrored lists the mirrors. Call it after listing the resources, so that it knows of all that a
// mirror has created among them.
func (c *Cluster) mirrored(ctx context.Context) (mirrored, error) {
	list := c.mirrors.List
	if c.admin.IsDeniedDescribe(ctx) { // the owner of a few topics
		list = c.mirrors.ListTopics
	}
	all, err := list(ctx)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) { // the check has failed, or an ACL has changed
		all, err = c.mirrors.ListTopics(ctx)
	}
	m := mirrored{map[string]*mirrors.Mirror{}, map[string]*mirrors.Mirror{}}
	if errors.Is(err, mirrors.ErrUnsupported) {
		return m, nil
	}
	for i := range all {
		m.byName[all[i].Name] = &all[i]
		for _, p := range all[i].Partitions {
			m.byTopic[p.Topic] = &all[i]
		}
	}
	return m, err
}

// copiesTopic reports whether a topic follows a source.
func (m mirrored) copiesTopic(name string) bool {
	return m.byTopic[name] != nil && !m.byTopic[name].State.IsStopped()
}

// copiesACLs reports whether the ACLs that a mirror has created follow its source.
func (m mirrored) copiesACLs(mirror string) bool {
	return m.byName[mirror] != nil && !m.byName[mirror].State.IsStopped() && m.byName[mirror].Spec.ACLs
}

// schemasMirror returns the mirror that has the registry's topic, or nil.
func (m mirrored) schemasMirror() *mirrors.Mirror { return m.byTopic[records.SchemasTopic] }

// noteMirrored adds a note for each mirror. format takes its name and its count.
func (p *planner) noteMirrored(format string, counts map[string]int) {
	for _, name := range sortedKeys(counts) {
		p.notef(format, name, counts[name])
	}
}
