package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/config/foreign"
	"ottla/internal/protocol/records"
	"ottla/internal/protocol/scramkeys"
)

// A Reader reads the parts of a cluster's state. It is for one goroutine.
type Reader struct {
	client  *kgo.Client
	admin   *kadm.Client
	cluster *admin.Cluster
	timeout time.Duration

	apis       admin.APIs // set by Take and Settings
	notes      []string
	topicNotes foreign.Report
}

// NewReader returns a reader that uses a client, which stays the caller's. timeout is how long a
// response may take.
func NewReader(client *kgo.Client, timeout time.Duration) *Reader {
	return &Reader{client: client, admin: kadm.NewClient(client), cluster: admin.New(client, timeout), timeout: timeout, topicNotes: foreign.Report{}}
}

// Take reads all parts of a running cluster but those to skip. It reads one after the other, so the
// backup is no snapshot of a single moment. It fails if a part cannot be read completely, for
// example because a permission or a coordinator is missing. A part for which the cluster has no API
// is left out: see [Reader.Notes].
func (r *Reader) Take(ctx context.Context, skip []Part) (*Backup, error) {
	m, err := r.admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, admin.Failed("fetch the cluster id", err, "", "")
	}
	if r.apis, err = r.cluster.APIs(ctx); err != nil {
		return nil, err
	}
	b := &Backup{ClusterID: m.Cluster, Time: time.Now().UTC(), Skipped: skip}
	for _, step := range []struct {
		part Part
		read func() error
	}{
		{PartUsers, func() (err error) { b.Users, err = r.Credentials(ctx); return err }},
		{PartACLs, func() (err error) { b.ACLs, _, err = r.ACLs(ctx); return err }},
		{PartQuotas, func() (err error) { b.Quotas, err = r.Quotas(ctx); return err }},
		{PartSettings, func() (err error) { b.Settings, err = r.Settings(ctx); return err }},
		{PartSchemas, func() (err error) { b.Registry, err = r.Registry(ctx); return err }},
		{PartGroups, func() (err error) { b.Groups, err = r.groups(ctx); return err }},
		// The topics come after the groups, so that their leader epochs cover all offsets.
		{PartTopics, func() (err error) { b.Topics, err = r.topics(ctx); return err }},
		{PartTopics, func() (err error) { b.Mirrors, err = r.Mirrors(ctx); return err }},
	} {
		if slices.Contains(skip, step.part) {
			continue
		}
		if key, ok := partAPIs[step.part]; ok && !r.apis.Has(key) {
			r.notef("%s are left out: the cluster has no API that lists them", step.part)
			continue
		}
		if err := step.read(); err != nil {
			return nil, err
		}
	}
	if b.Topics, err = r.WithoutRegistryTopic(ctx, b.Topics); err != nil {
		return nil, err
	}
	return b, nil
}

// Credentials returns the credentials of all users. Unless there are none, it needs a super user,
// and returns an error that wraps [kerr.ClusterAuthorizationFailed] to any other.
func (r *Reader) Credentials(ctx context.Context) (credentials []Credential, err error) {
	const what = "read the credentials of users"
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	scramkeys.Request(req)
	resp, err := req.RequestWith(ctx, r.client)
	if err != nil {
		return nil, admin.Failed(what, err, "", "")
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		message := cmp.Or(resp.ErrorMessage, new(""))
		return nil, admin.Failed(what, err, *message, "authenticate as a super user, or add --skip users")
	}
	for _, user := range resp.Results {
		if err := kerr.ErrorForCode(user.ErrorCode); err != nil {
			return nil, admin.Failed("read the credentials of "+user.User, err, "", "")
		}
		for _, info := range user.CredentialInfos {
			c, ok := scramkeys.Get(&info.UnknownTags)
			if !ok {
				return nil, errors.New(what + ": the broker is Apache Kafka's, and does not reveal them (add --skip users)")
			}
			credentials = append(credentials, Credential{user.User, info.Mechanism, c.Iterations, c.Salt, c.StoredKey, c.ServerKey})
		}
	}
	return credentials, nil
}

// ACLs returns all ACLs, and whether authorization is enabled.
func (r *Reader) ACLs(ctx context.Context) (acls []admin.ACL, enabled bool, err error) {
	acls, err = r.cluster.ACLs(ctx, admin.ACLFilter{})
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, false, nil
	}
	return acls, true, err
}

// Mirrors returns the mirrors whose topics are read-only. It returns none to a principal that may
// not list them, since a backup is complete without.
func (r *Reader) Mirrors(ctx context.Context) (copying []Mirror, err error) {
	all, err := mirrors.New(r.client, r.timeout).List(ctx)
	if errors.Is(err, mirrors.ErrUnsupported) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, nil
	}
	for _, m := range all {
		if m.State.IsStopped() {
			continue
		}
		saved := Mirror{Name: m.Name, Source: m.Source}
		for _, p := range m.Partitions {
			if p.Partition == 0 {
				saved.Topics = append(saved.Topics, p.Topic)
			}
		}
		copying = append(copying, saved)
	}
	return copying, err
}

// Quotas returns all client quotas.
func (r *Reader) Quotas(ctx context.Context) (quotas []Quota, err error) {
	described, err := r.admin.DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		return nil, admin.Failed("list the quotas", err, "", "")
	}
	for _, d := range described {
		entity := map[string]*string{}
		for _, component := range d.Entity {
			entity[component.Type] = component.Name
		}
		for _, v := range d.Values {
			quotas = append(quotas, Quota{entity, v.Key, v.Value})
		}
	}
	slices.SortFunc(quotas, func(a, b Quota) int { return strings.Compare(a.ID(), b.ID()) })
	return quotas, nil
}

// Settings returns the dynamic settings of the cluster, of its running brokers, of groups and of
// client metrics. It leaves out the resources that have none.
func (r *Reader) Settings(ctx context.Context) (all []Settings, err error) {
	if r.apis, err = r.cluster.APIs(ctx); err != nil {
		return nil, err
	}
	resources, err := r.settingsResources(ctx)
	if err != nil {
		return nil, err
	}
	m, err := r.admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, admin.Failed("list brokers", err, "", "")
	}
	brokers := []admin.Resource{{Kind: kmsg.ConfigResourceTypeBroker}}
	for _, id := range m.Brokers.NodeIDs() {
		brokers = append(brokers, admin.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(id))})
	}
	for _, resource := range append(brokers, resources...) {
		described, err := r.cluster.Settings(ctx, resource, nil)
		if err != nil {
			return nil, err
		}
		own := Settings{Type: int8(resource.Kind), Name: resource.Name, Values: map[string]string{}}
		source, _, _ := strings.Cut(resource.String(), " ") // such as "broker" of "broker 1"
		for _, s := range described {
			switch {
			case s.Source != source:
			case s.Value == nil:
				own.Secrets = append(own.Secrets, s.Key)
			default:
				own.Values[s.Key] = *s.Value
			}
		}
		if own.Values = r.translate(own); len(own.Values)+len(own.Secrets) > 0 {
			all = append(all, own)
		}
	}
	return all, nil
}

// resources lists the resources of some types. Unlike a Metadata response, the list includes those
// that ACLs hide from the principal. So reading such a resource fails, and is not skipped silently.
func (r *Reader) resources(ctx context.Context, types ...kmsg.ConfigResourceType) (resources []admin.Resource, err error) {
	listed, err := r.admin.ListConfigResources(ctx, types...)
	if err = cmp.Or(err, listed.Err); err != nil {
		return nil, admin.Failed("list configuration resources", err, "", "")
	}
	for _, resource := range listed.Resources {
		resources = append(resources, admin.Resource{Kind: resource.Type, Name: resource.Name})
	}
	slices.SortFunc(resources, func(a, b admin.Resource) int { return strings.Compare(a.String(), b.String()) })
	return resources, nil
}

// topics returns all topics but the internal ones, and those that are deleted meanwhile.
func (r *Reader) topics(ctx context.Context) (topics []Topic, err error) {
	resources, err := r.topicResources(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, resource := range resources {
		if !records.IsBrokerState(resource.Name) {
			names = append(names, resource.Name)
		}
	}
	for some := range slices.Chunk(names, admin.TopicsPerRequest) {
		described, err := r.DescribeTopics(ctx, some)
		if err != nil {
			return nil, err
		}
		topics = append(topics, described...)
	}
	return topics, nil
}

// DescribeTopics returns those of the named topics that exist, as a backup would have them.
func (r *Reader) DescribeTopics(ctx context.Context, names []string) (topics []Topic, err error) {
	m, err := r.admin.Metadata(kadm.WithAuthorizedOps(ctx), names...) // which bypasses the client's cache
	if err != nil {
		return nil, admin.Failed("describe topics", err, "", "")
	}
	configs, err := r.admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return nil, admin.Failed("describe the settings of topics", err, "", "")
	}
	for _, d := range m.Topics.Sorted() {
		own, err := configs.On(d.Topic, nil)
		if err = cmp.Or(d.Err, err, own.Err); errors.Is(err, kerr.UnknownTopicOrPartition) {
			continue
		} else if err != nil {
			return nil, admin.Failed("describe topic "+d.Topic, err, "", "")
		}
		t := Topic{Name: d.Topic, ID: admin.ID(d.ID), Replicas: admin.FewestReplicas(d), Configs: r.topicConfigs(own)}
		for _, p := range d.Partitions.Sorted() {
			t.LeaderEpochs = append(t.LeaderEpochs, p.LeaderEpoch)
		}
		topics = append(topics, t)
	}
	return topics, nil
}

// groups returns the groups that have offsets.
func (r *Reader) groups(ctx context.Context) (groups []Group, err error) {
	// Without Describe on the cluster, ListGroups leaves out what ACLs hide. This request fails.
	if _, _, err := r.ACLs(ctx); err != nil && r.apis.Has(kmsg.DescribeACLs) {
		return nil, err
	}
	listed, err := r.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(listed, admin.GroupsPerRequest) {
		if err := r.addOffsets(ctx, some); err != nil {
			return nil, err
		}
		for _, g := range some {
			if len(g.Offsets) > 0 {
				groups = append(groups, g)
			}
		}
	}
	return groups, nil
}

// addOffsets fills in the offsets of groups, with one request to each coordinator. Share groups,
// and groups for which that fails, are asked for one by one, with retries.
func (r *Reader) addOffsets(ctx context.Context, groups []Group) (err error) {
	var names []string
	for _, g := range groups {
		if !g.Share {
			names = append(names, g.Name)
		}
	}
	fetched := r.admin.FetchManyOffsets(ctx, names...)
	for i, g := range groups {
		f, ok := fetched[g.Name]
		if !ok || f.Err != nil || f.Fetched.Error() != nil {
			if f.Fetched, err = r.Offsets(ctx, g); err != nil {
				return err
			}
		}
		for _, o := range f.Fetched.Sorted() {
			if g.isCommitted(o) {
				groups[i].Offsets = append(groups[i].Offsets, Offset{o.Topic, o.Partition, o.At, []byte(o.Metadata)})
			}
		}
	}
	return nil
}

// Offsets returns the offsets that the cluster has of a group; none if the group does not exist.
func (r *Reader) Offsets(ctx context.Context, g Group) (kadm.OffsetResponses, error) {
	committed, err := admin.CommittedOffsets(ctx, r.admin, g.Name, g.Share, r.timeout)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	committed.DeleteFunc(func(o kadm.OffsetResponse) bool { return !g.isCommitted(o) })
	return committed, err
}

// isCommitted reports whether the group has an offset that its coordinator has listed. A consumer
// may commit any value, and a share group lists a partition without a start offset with -1.
func (g Group) isCommitted(o kadm.OffsetResponse) bool { return o.At >= 0 || !g.Share && o.Err == nil }
