// Package declare keeps a cluster's topics, settings, schemas, ACLs, quotas, mirrors and users as
// YAML files declare them. [Export] writes such a file. [Load] reads files, [NewPlan] compares them
// with a cluster, and [Plan.Apply] makes the changes. An [Adder] makes only those that add
// something. docs/reference/declared-files.md has the format.
//
// Each kind of resource is a [section] with a file of its own, and one row of [kinds]. Read
// quotas.go for a short one, then plan.go.
//
// These things always hold:
//
//   - Only the kinds that the files declare are read or changed.
//   - Nothing is deleted without [Options.Prune], nor before all other steps have succeeded.
//   - What a mirror copies is left to it: see [mirrored].
//   - No step, note or error contains a secret.
package declare

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/admin/schemas"
	"ottla/internal/admin/tables"
	"ottla/internal/config/foreign"
)

// A section has the declared resources of one kind.
type section interface {
	// read adds the resources below the kind's key in one file.
	read(v value)
	// plan adds the steps that make the cluster as declared, deletions included.
	plan(ctx context.Context, p *planner) error
	// export returns the cluster's resources in the form that read takes. The node has no content
	// if there are none.
	export(ctx context.Context, c *Cluster) (*yaml.Node, error)
}

// A kind is a top-level key of a file.
type kind struct {
	key string
	new func() section
}

// kinds has all kinds, in the order in which they are applied within a [Step.phase]. A mirror
// takes over the empty topics that were created before it. Users come last: a new password of the
// caller would fail the connections of later steps.
var kinds = []kind{
	{"cluster", func() section { return &clusterSettings{} }},
	{"brokers", func() section { return newNamedSettings(kmsg.ConfigResourceTypeBroker, "brokers") }},
	{"schemas", func() section { return subjects{} }},
	{topicsKey, func() section { return topics{} }},
	{"policies", func() section { return policies{} }},
	{"groups", func() section { return newNamedSettings(kmsg.ConfigResourceTypeGroupConfig, "groups") }},
	{"clientMetrics", func() section { return newNamedSettings(kmsg.ConfigResourceTypeClientMetrics, "subscriptions") }},
	{quotasKey, func() section { return quotas{} }},
	{aclsKey, func() section { return acls{} }},
	{"mirrors", func() section { return declaredMirrors{} }},
	{"tables", func() section { return declaredTables{} }},
	{usersKey, func() section { return users{} }},
}

// The top-level keys that the code refers to.
const (
	topicsKey, quotasKey, aclsKey, usersKey = "topics", "quotas", "acls", "users"

	versionKey, clusterIDKey, unmanagedKey = "version", "clusterId", "unmanagedTopics"
)

// formatVersion is the version of the files that this release reads and writes.
const formatVersion = "1"

// Kinds returns the names of the kinds of resource.
func Kinds() (names []string) {
	for _, k := range kinds {
		names = append(names, k.key)
	}
	return names
}

// A Cluster is what files are compared with. It is for one goroutine.
type Cluster struct {
	client   *kgo.Client
	kadm     *kadm.Client
	admin    *admin.Cluster
	registry *schemas.Registry
	mirrors  *mirrors.Client
	tables   *tables.Client

	// [Cluster.begin] sets these for one export or plan.
	apis       admin.APIs
	topicNotes foreign.Report
}

// NewCluster is like [admin.New].
func NewCluster(client *kgo.Client, timeout time.Duration) *Cluster {
	return &Cluster{
		client: client, kadm: kadm.NewClient(client), admin: admin.New(client, timeout),
		registry: schemas.BuiltIn(client, timeout), mirrors: mirrors.New(client, timeout), tables: tables.New(client, timeout),
	}
}

func (c *Cluster) id(ctx context.Context) (string, error) {
	m, err := c.kadm.BrokerMetadata(ctx)
	return m.Cluster, admin.Failed("fetch the cluster id", err, "", "")
}

// Export returns a file that declares the cluster's resources of these [Kinds], or of all if there
// are none. It has no secrets. Applying it to the same cluster changes nothing. The notes, each a
// sentence without a full stop, say what is left out, and what would differ in ottla.
func Export(ctx context.Context, c *Cluster, only []string) (text []byte, notes []string, err error) {
	id, err := c.id(ctx)
	if err == nil {
		err = c.begin(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	file := newMapping()
	put(file, clusterIDKey, stringNode(id))
	for _, k := range kinds {
		if len(only) > 0 && !slices.Contains(only, k.key) {
			continue
		}
		if !c.canList(k.key) {
			notes = append(notes, k.key+" are left out: the cluster has no API that lists them")
			continue
		}
		node, err := k.new().export(ctx, c)
		if err != nil {
			return nil, nil, fmt.Errorf("export %s: %w", k.key, err)
		}
		putUnlessEmpty(file, k.key, node)
	}
	version := plainNode(formatVersion)
	version.LineComment = "last, so that a truncated file is refused"
	put(file, versionKey, version)
	var out strings.Builder
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(file); err != nil {
		return nil, nil, err
	}
	err = encoder.Close()
	return []byte(out.String()), append(notes, c.topicNotes.Lines()...), err
}
