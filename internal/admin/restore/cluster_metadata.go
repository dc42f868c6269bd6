package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/backup"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
	"ottla/internal/policy"
	"ottla/internal/protocol/scramkeys"
)

// each returns a step's function that applies one item after the other, up to the first error.
func each[T any](items []T, apply func(context.Context, T) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, item := range items {
			if err := apply(ctx, item); err != nil {
				return err
			}
		}
		return nil
	}
}

// planSettings plans the dynamic settings that are not set, and has the cluster validate them.
func (c *clusterRestore) planSettings(ctx context.Context) (step, error) {
	current, err := c.reader.Settings(ctx)
	if err != nil {
		return step{}, err
	}
	m, err := kadm.NewClient(c.Client).BrokerMetadata(ctx)
	if err != nil {
		return step{}, admin.Failed("list brokers", err, "", "")
	}
	have := map[admin.Resource]backup.Settings{}
	for _, s := range current {
		have[s.Resource()] = s
	}
	var s step
	var missing []backup.Settings
	var deadLetters []deadLetterTopic
	for _, saved := range c.backup.Settings {
		resource := saved.Resource()
		isBroker := func(id int32) bool { return strconv.Itoa(int(id)) == resource.Name }
		if resource.Kind == kmsg.ConfigResourceTypeBroker && resource.Name != "" && !slices.ContainsFunc(m.Brokers.NodeIDs(), isBroker) {
			c.notef("%s is not running, so its settings are skipped", resource)
			continue
		}
		for _, key := range saved.Secrets {
			if !slices.Contains(have[resource].Secrets, key) {
				c.notef("%s of %s is a secret that no backup has: set it with ottla config set", key, resource)
			}
		}
		all := len(saved.Values)
		saved.Values = c.missingValues(saved, have[resource].Values)
		s.restored, s.existing = s.restored+len(saved.Values), s.existing+all-len(saved.Values)
		if topic, ok := saved.Values[admin.DeadLetterTopicKey]; ok && resource.Kind == kmsg.ConfigResourceTypeGroupConfig {
			deadLetters = append(deadLetters, deadLetterTopic{resource, topic, unsetCopyKeys(saved.Values, have[resource].Values)})
			delete(saved.Values, admin.DeadLetterTopicKey)
		}
		if len(saved.Values) == 0 {
			continue
		}
		if _, _, err := c.cluster.Alter(ctx, resource, saved.Values, nil, true); err != nil {
			return step{}, fmt.Errorf("%w; to restore the rest, add --skip settings", err)
		}
		if c.deferPolicies(saved.Values); len(saved.Values) > 0 {
			missing = append(missing, saved)
		}
	}
	set := each(missing, func(ctx context.Context, saved backup.Settings) error {
		_, _, err := c.cluster.Alter(ctx, saved.Resource(), saved.Values, nil, false)
		return err
	})
	s.apply = func(ctx context.Context) error {
		if err := set(ctx); err != nil {
			return err
		}
		return each(deadLetters, c.restoreDeadLetterTopic)(ctx)
	}
	return s, nil
}

// A deadLetterTopic is a setting of a group. It is restored after the cluster's settings, since
// those say which names are valid.
type deadLetterTopic struct {
	group admin.Resource
	name  string
	unset []string // see unsetCopyKeys
}

// unsetCopyKeys returns the keys about copies in dead letters that a group has neither in the
// backup nor in the cluster. The request that names the topic deletes them. The controller would
// otherwise set them, and the topic's readers would begin to see the jobs.
func unsetCopyKeys(saved, current map[string]string) []string {
	return slices.DeleteFunc([]string{admin.DeadLetterCopyRecordKey, admin.DeadLetterCopyHeadersKey}, func(key string) bool {
		_, isSaved := saved[key]
		_, isCurrent := current[key]
		return isSaved || isCurrent
	})
}

// restoreDeadLetterTopic only notes a name that cannot work, which an earlier release has stored.
func (c *clusterRestore) restoreDeadLetterTopic(ctx context.Context, t deadLetterTopic) error {
	_, _, err := c.cluster.Alter(ctx, t.group, map[string]string{admin.DeadLetterTopicKey: t.name}, t.unset, false)
	if errors.Is(err, kerr.InvalidConfig) {
		c.note(fmt.Sprintf("%s has no dead-letter topic of its own until you set one: %v", t.group, err))
		return nil
	}
	return err
}

// deferPolicies moves the rules of topic policies from settings to c.policies.
func (c *clusterRestore) deferPolicies(settings map[string]string) {
	for key, value := range settings {
		if config.IsPolicyKey(key) {
			c.policies[key] = value
			delete(settings, key)
		}
	}
}

func (c *clusterRestore) restorePolicies(ctx context.Context) error {
	if len(c.policies) == 0 {
		return nil
	}
	return admin.AlterPolicies(ctx, c.cluster, policy.FromSettings(c.policies), nil, false)
}

// missingValues returns the saved settings that are to be set, and notes those that stay different.
func (c *clusterRestore) missingValues(saved backup.Settings, have map[string]string) map[string]string {
	missing := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(saved.Values)) {
		value := saved.Values[key]
		switch actual, set := have[key]; {
		// A controller stores min.insync.replicas=1 by itself (KIP-966), and may report it. So a
		// saved 1 need not be a choice, and must not replace the default.
		case !set && key == "min.insync.replicas" && value == "1" && saved.Resource().Name == "":
			c.notef("%s keeps the default of %s, and had 1", saved.Resource(), key)
		case !set, key == "min.insync.replicas" && isLess(actual, value):
			missing[key] = value
		case actual != value:
			c.notef("%s keeps %s=%s, and had %s", saved.Resource(), key, actual, value)
		}
	}
	return missing
}

// isLess reports whether a and b are numbers, and a is the smaller.
func isLess(a, b string) bool {
	x, errA := strconv.Atoi(a)
	y, errB := strconv.Atoi(b)
	return errA == nil && errB == nil && x < y
}

func (c *clusterRestore) planQuotas(ctx context.Context) (step, error) {
	current, err := c.reader.Quotas(ctx)
	have := map[string]bool{}
	for _, q := range current {
		have[q.ID()] = true
	}
	missing := slices.DeleteFunc(slices.Clone(c.backup.Quotas), func(q backup.Quota) bool { return have[q.ID()] })
	return step{len(missing), len(c.backup.Quotas) - len(missing), each(missing, c.restoreQuota)}, err
}

func (c *clusterRestore) restoreQuota(ctx context.Context, q backup.Quota) error {
	entry := kadm.AlterClientQuotaEntry{Ops: []kadm.AlterClientQuotaOp{{Key: q.Key, Value: q.Value}}}
	for kind, name := range q.Entity {
		entry.Entity = append(entry.Entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: name})
	}
	results, err := kadm.NewClient(c.Client).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	message := ""
	for _, r := range results {
		err, message = cmp.Or(err, r.Err), r.ErrMessage
	}
	return admin.Failed("set the quota "+q.ID(), err, message, "")
}

// aclsPerRequest keeps a request well below the 10,000 records that a controller writes for one.
const aclsPerRequest = 1000

func (c *clusterRestore) planACLs(ctx context.Context) (step, error) {
	current, enabled, err := c.reader.ACLs(ctx)
	if err != nil {
		return step{}, err
	}
	if !enabled && len(c.backup.ACLs) > 0 {
		return step{}, errors.New("the backup has ACLs, but authorization is disabled, so every client would have full access " +
			"(set authorizer.class.name on the nodes, or add --skip acls)")
	}
	missing := slices.DeleteFunc(slices.Clone(c.backup.ACLs), func(l admin.ACL) bool {
		_, found := slices.BinarySearchFunc(current, l, admin.ACL.Compare)
		return found
	})
	// DENY comes before ALLOW, so that an interrupted restore allows nothing that was denied.
	slices.SortStableFunc(missing, func(a, b admin.ACL) int { return cmp.Compare(b.Permission, a.Permission) })
	create := func(ctx context.Context, acls []admin.ACL) error {
		_, err := c.cluster.CreateACLs(ctx, acls)
		return err
	}
	return step{len(missing), len(c.backup.ACLs) - len(missing), each(slices.Collect(slices.Chunk(missing, aclsPerRequest)), create)}, nil
}

// planUsers plans the credentials of the users that the cluster lacks. A user that has a credential
// which is not the backup's has got a new password. It gets no other: the old password would be
// valid again for that mechanism.
func (c *clusterRestore) planUsers(ctx context.Context) (step, error) {
	saved := backup.ByUser(c.backup.Users)
	if len(saved) == 0 {
		return step{apply: each(nil, c.restoreCredential)}, nil
	}
	current, err := c.reader.Credentials(ctx)
	if err != nil {
		return step{}, err
	}
	have := backup.ByUser(current)
	var s step
	var missing []backup.Credential
	for _, user := range slices.Sorted(maps.Keys(saved)) {
		lacks := without(saved[user], have[user])
		switch {
		case len(without(have[user], saved[user])) > 0:
			c.notef("user %s has other credentials than in the backup, and keeps them", user)
			s.existing++
		case len(lacks) == 0:
			s.existing++
		default:
			missing = append(missing, lacks...)
			s.restored++
		}
	}
	s.apply = each(missing, c.restoreCredential)
	return s, nil
}

// without returns the credentials of a user that are not among others.
func without(credentials, others []backup.Credential) []backup.Credential {
	return slices.DeleteFunc(slices.Clone(credentials), func(c backup.Credential) bool {
		return slices.ContainsFunc(others, func(o backup.Credential) bool { return bytes.Equal(c.StoredKey, o.StoredKey) })
	})
}

func (c *clusterRestore) restoreCredential(ctx context.Context, saved backup.Credential) error {
	what := "restore user " + saved.User
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	req.Upsertions = append(req.Upsertions, scramkeys.Upsertion(saved.User, saved.Mechanism,
		sasl.ScramCredential{Salt: saved.Salt, StoredKey: saved.StoredKey, ServerKey: saved.ServerKey, Iterations: saved.Iterations}))
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return admin.Failed(what, err, "", "")
	}
	for _, r := range resp.Results {
		err, hint := kerr.ErrorForCode(r.ErrorCode), ""
		if errors.Is(err, kerr.UnacceptableCredential) {
			hint = "controllers of Apache Kafka cannot restore credentials"
		}
		if err != nil {
			return admin.Failed(what, err, "", hint)
		}
	}
	return nil
}
