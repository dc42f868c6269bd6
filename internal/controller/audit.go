package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// The entries of the audit trail are derived from the records that a request causes, and from the
// images before and after them. So no handler has to know of the trail, the old values are exact,
// and a request that changes nothing has no entry.

type unauditedKey struct{}

// Unaudited returns a context for the balancer, whose requests are not administrative changes.
func Unaudited(ctx context.Context) context.Context {
	return context.WithValue(ctx, unauditedKey{}, true)
}

// isAudited reports whether the changes of a request belong in the audit trail. Those of the nodes'
// own protocol do not, except for the topics, settings and ACLs that a mirror copies.
func isAudited(ctx context.Context, req kmsg.Request) bool {
	api, _ := protocol.Lookup(req.Key())
	return ctx.Value(unauditedKey{}) == nil && (api.Operation != kmsg.ACLOperationClusterAction || api.Key == protocol.ReportMirrorKey)
}

// A difference is the effect of one request.
type difference struct {
	req           kmsg.Request
	emitted       []records.Message
	delta         *metadata.Delta
	before, after *metadata.Image
	entries       []audit.Entry
}

// auditEntries returns the entries for the records that a request has emitted on an image.
func auditEntries(req kmsg.Request, before *metadata.Image, emitted []records.Message) []audit.Entry {
	t := newTurn(nil, before, time.Time{})
	for _, m := range emitted {
		t.replay(m)
	}
	if t.delta == nil {
		return nil
	}
	d := &difference{req: req, emitted: emitted, delta: t.delta, before: before}
	d.after = t.image()
	for _, compare := range []func(){d.features, d.nodes, d.mirror, d.topics, d.settings, d.acls, d.users, d.quotas, d.tokens} {
		compare()
	}
	return d.entries
}

// add adds an entry if it has changes.
func (d *difference) add(e audit.Entry) {
	if len(e.Changes) > 0 {
		d.entries = append(d.entries, e)
	}
}

// lifecycle returns the action that leads from one state of a resource to the next.
func lifecycle(existed, exists bool) string {
	switch {
	case !existed:
		return audit.Create
	case !exists:
		return audit.Delete
	}
	return audit.Alter
}

func (d *difference) features() {
	level := func(name string, before, after int16) {
		e := audit.New(audit.Alter, audit.Feature, name)
		e.Add("level", audit.Value(before), audit.Value(after))
		d.add(e)
	}
	for _, m := range d.emitted {
		if r, ok := m.(*records.FeatureLevelRecord); ok {
			level(r.Name, d.before.FeatureLevel(r.Name), r.FeatureLevel)
		}
	}
	level(protocol.FeatureOttla, int16(d.before.OttlaVersion()), int16(d.after.OttlaVersion()))
}

func (d *difference) nodes() {
	for _, m := range d.emitted {
		switch r := m.(type) {
		case *records.UnregisterBrokerRecord:
			d.entries = append(d.entries, audit.New("unregister", audit.Broker, fmt.Sprint(r.BrokerID)))
		case *records.UnregisterControllerRecord:
			d.entries = append(d.entries, audit.New("unregister", audit.Controller, fmt.Sprint(r.ControllerID)))
		}
	}
}

func (d *difference) mirror() {
	req, ok := d.req.(*protocol.AlterMirrorRequest)
	if !ok {
		return
	}
	e := audit.New(string(req.Op), audit.Mirror, req.Spec.Name)
	e.Compare(mirrorFields(d.before.Mirror(e.Resource)), mirrorFields(d.after.Mirror(e.Resource)), func(key string) bool { return key == "sourceConfig" })
	if req.Op == protocol.CreateMirror {
		for _, cut := range req.Truncate {
			e.Add("truncate "+cut.Topic, nil, audit.Value(cut.Offsets))
		}
	}
	for _, skip := range req.Skip {
		e.Add("skip "+skip.Topic, nil, audit.Value(skip.Offsets))
	}
	d.entries = append(d.entries, e)
}

func mirrorFields(m *metadata.Mirror) map[string]string {
	if m == nil {
		return nil
	}
	fields := audit.Fields(m.MirrorSpec)
	fields["state"] = string(m.State)
	return fields
}

func (d *difference) topics() {
	for c := range d.delta.Topics() {
		if c.Old == nil || c.New == nil {
			e := audit.New(lifecycle(c.Old != nil, c.New != nil), audit.Topic, c.Name())
			e.Compare(topicFields(c.Old), topicFields(c.New), nil)
			r := metadata.TopicResource(c.Name())
			e.Compare(d.before.Config(r), d.after.Config(r), secretsOf(r))
			d.add(e)
			continue
		}
		e := audit.New("add-partitions", audit.Topic, c.Name())
		e.Add("partitions", audit.Value(c.Old.PartitionCount()), audit.Value(c.New.PartitionCount()))
		d.add(e)
		// Other requests move replicas and leaders too, but only as a consequence.
		switch d.req.(type) {
		case *kmsg.AlterPartitionAssignmentsRequest:
			d.partitions("reassign", c, targetReplicas)
		case *kmsg.ElectLeadersRequest:
			d.partitions("elect", c, func(p *metadata.Partition) string { return fmt.Sprint(p.Leader) })
		}
	}
}

func topicFields(t *metadata.Topic) map[string]string {
	if t == nil {
		return nil
	}
	return map[string]string{"id": t.ID.String(), "partitions": strconv.Itoa(t.PartitionCount()), "replicas": strconv.Itoa(len(t.Partition(0).Replicas))}
}

// partitions adds an entry with one value of each changed partition of a topic.
func (d *difference) partitions(action string, topic metadata.TopicChange, value func(*metadata.Partition) string) {
	e := audit.New(action, audit.Topic, topic.Name())
	for p := range topic.Partitions() {
		e.Add(fmt.Sprintf("%s:%d", topic.Name(), p.ID), new(value(p.Old)), new(value(p.New)))
	}
	d.add(e)
}

// targetReplicas returns the replicas that a partition has once no reassignment is in progress.
func targetReplicas(p *metadata.Partition) string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(without(p.Replicas, p.Removing...)), " ", ","), "[]")
}

var configTypes = map[metadata.ResourceType]audit.Type{
	metadata.TopicConfig: audit.Topic, metadata.BrokerConfig: audit.Broker, metadata.GroupConfig: audit.Group, metadata.ClientMetricsConfig: audit.ClientMetrics,
}

func (d *difference) settings() {
	for c := range d.delta.Configs() {
		r := c.Key
		if r.Type == metadata.TopicConfig && (d.before.TopicByName(r.Name) == nil) != (d.after.TopicByName(r.Name) == nil) {
			continue // they are in the entry of its creation or deletion
		}
		all := audit.New(audit.Alter, configTypes[r.Type], r.Name)
		if r == metadata.ClusterDefaults {
			c.Old, c.New = chosenSettings(d.before), chosenSettings(d.after)
		}
		all.Compare(c.Old, c.New, secretsOf(r))
		settings, policies := all, audit.New(audit.Alter, audit.Policy, "")
		settings.Changes = nil
		for _, change := range all.Changes {
			if r == metadata.ClusterDefaults && config.IsPolicyKey(change.Name) {
				policies.Changes = append(policies.Changes, change)
			} else {
				settings.Changes = append(settings.Changes, change)
			}
		}
		d.add(settings)
		d.add(policies)
	}
}

// secretsOf returns the test for the keys whose values DescribeConfigs does not show. Those are
// passwords, and keys that are not known.
func secretsOf(r metadata.Resource) func(key string) bool {
	return func(key string) bool {
		k := config.Find(kmsg.ConfigResourceType(r.Type), key)
		return k == nil || k.Sensitive()
	}
}

// acls compares permissions, not records: a mirror may replace an ACL by an equal one.
func (d *difference) acls() {
	for _, m := range d.emitted {
		switch r := m.(type) {
		case *records.AccessControlEntryRecord:
			if a := metadata.ACLOf(r); !d.before.Permissions().Has(a) {
				d.add(aclEntry(audit.Create, a, nil, describeACL(a)))
			}
		case *records.RemoveAccessControlEntryRecord:
			if old := d.before.ACL(r.ID); old != nil && !d.after.Permissions().Has(metadata.ACLOf(old)) {
				a := metadata.ACLOf(old)
				d.add(aclEntry(audit.Delete, a, describeACL(a), nil))
			}
		}
	}
}

func aclEntry(action string, a acl.ACL, before, after *string) audit.Entry {
	e := audit.New(action, audit.ACL, a.Name)
	if a.Pattern == acl.Prefixed {
		e.Resource += "*"
	} else if a.Resource == auth.Topic && a.Name != acl.Any {
		e.Topic = a.Name
	}
	e.Add("acl", before, after)
	return e
}

func describeACL(a acl.ACL) *string {
	return new(fmt.Sprintf("%s %s %s on %s %s %s from %s", kmsg.ACLPermissionType(a.Permission), a.Principal, kmsg.ACLOperation(a.Operation),
		kmsg.ACLResourcePatternType(a.Pattern), kmsg.ACLResourceType(a.Resource), a.Name, a.Host))
}

func (d *difference) users() {
	names := map[string]bool{}
	for _, m := range d.emitted {
		switch r := m.(type) {
		case *records.UserScramCredentialRecord:
			names[r.Name] = true
		case *records.RemoveUserScramCredentialRecord:
			names[r.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		before, after := credentials(d.before, name), credentials(d.after, name)
		e := audit.New(lifecycle(len(before) > 0, len(after) > 0), audit.User, name)
		e.Compare(before, after, func(string) bool { return true })
		d.add(e)
	}
}

// credentials returns the secrets of a user, by mechanism.
func credentials(img *metadata.Image, user string) map[string]string {
	all := map[string]string{}
	for code, mechanism := range metadata.ScramMechanisms {
		if r := img.ScramCredential(metadata.ScramUser{Name: user, Mechanism: code}); r != nil {
			all[mechanism] = fmt.Sprint(*r)
		}
	}
	return all
}

func (d *difference) quotas() {
	seen := map[string]bool{}
	for _, m := range d.emitted {
		r, ok := m.(*records.ClientQuotaRecord)
		if !ok {
			continue
		}
		var entity metadata.QuotaEntity
		var parts []string
		for _, c := range r.Entity {
			entity = append(entity, metadata.QuotaComponent{Type: c.EntityType, Name: c.EntityName})
			parts = append(parts, c.EntityType+"="+*cmp.Or(c.EntityName, new("<default>")))
		}
		slices.Sort(parts)
		name := strings.Join(parts, ",")
		before, after := d.before.ClientQuota(entity), d.after.ClientQuota(entity)
		if key := fmt.Sprintf("%s %p %p", name, before, after); !seen[key] { // two entities can have one name
			seen[key] = true
			e := audit.New(lifecycle(before != nil, after != nil), audit.Quota, name)
			e.Compare(quotaLimits(before), quotaLimits(after), nil)
			d.add(e)
		}
	}
}

func quotaLimits(q *metadata.ClientQuota) map[string]string {
	limits := map[string]string{}
	if q != nil {
		for key, limit := range q.Limits {
			limits[key] = strconv.FormatFloat(limit, 'f', -1, 64)
		}
	}
	return limits
}

// tokens names a delegation token by its id, which is not the secret.
func (d *difference) tokens() {
	for _, m := range d.emitted {
		var id string
		switch r := m.(type) {
		case *records.DelegationTokenRecord:
			id = r.TokenID
		case *records.RemoveDelegationTokenRecord:
			if d.req.Key() == kmsg.CreateDelegationToken.Int16() {
				continue // another user's token has expired, and makes room
			}
			id = r.TokenID
		default:
			continue
		}
		before, after := d.before.DelegationToken(id), d.after.DelegationToken(id)
		e := audit.New(lifecycle(before != nil, after != nil), audit.Token, id)
		e.Compare(tokenFields(before), tokenFields(after), nil)
		d.add(e)
	}
}

func tokenFields(r *records.DelegationTokenRecord) map[string]string {
	if r == nil {
		return nil
	}
	return map[string]string{
		"owner": r.Owner, "renewers": strings.Join(r.Renewers, ","), "expires": time.UnixMilli(r.ExpirationTimestamp).UTC().Format(time.RFC3339Nano),
	}
}
