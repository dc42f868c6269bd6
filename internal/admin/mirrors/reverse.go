package mirrors

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/coordinators"
)

// A Reversal makes the old source of a mirror that has stopped follow this cluster.
type Reversal struct {
	Mirror string `json:"mirror"`
	Cuts   []Cut  `json:"partitions" doc:"those of the old source that are to follow"`
	Lost   int64  `json:"truncated" doc:"offsets that the old source loses, in all partitions"`
	// Older is not part of Lost, and is not quarantined.
	Older []Range `json:"older_at_source" doc:"offsets that the old source deletes, because they are before this cluster's log start"`
	// Emptied are not part of Lost either. Their groups keep the offsets up to their cuts.
	Emptied []Cut `json:"copied_again" doc:"compacted partitions that the old source empties and copies again, because the truncated records may have replaced earlier ones"`
	// Begun says that an earlier command has created the reverse mirror, and nothing more is cut.
	Begun bool `json:"already_begun" doc:"an earlier reverse had created the mirror at the old source"`
	// KeepsSettings says that settings have followed so far, and do not on the way back.
	KeepsSettings bool `json:"keeps_settings" doc:"the old source keeps its topic settings and log start offsets, because this mirror has a retention of its own"`
	// DeletedACLs is set only if ACLs follow.
	DeletedACLs []admin.ACL `json:"deleted_acls" doc:"ACLs that the old source deletes, because this cluster lacks them"`

	adopt  *protocol.AlterMirrorRequest // nil if no ACLs are adopted
	old    *Client
	create protocol.AlterMirrorRequest
}

// A Cut says where a partition of the old source is truncated.
type Cut struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset" doc:"the first that this cluster does not share with the old source"`
	End       int64  `json:"end_offset" doc:"of the old source; the offsets from offset up to this are truncated"`
}

// PlanReversal finds where the logs of the old source part from those here. source and config are
// the bootstrap servers and the client properties by which its brokers reach this cluster. The
// error is a [*RefusedError] if a topic cannot follow.
func (c *Client) PlanReversal(ctx context.Context, name string, old *Client, source string, config []protocol.Setting) (Reversal, error) {
	plan, what := Reversal{Mirror: name, Cuts: []Cut{}, Older: []Range{}, Emptied: []Cut{}, DeletedACLs: []admin.ACL{}, old: old}, "reverse mirror "+name
	m, err := c.Describe(ctx, name)
	if err != nil {
		return plan, err
	}
	if !m.State.IsStopped() || slices.ContainsFunc(m.Partitions, func(p Partition) bool { return p.Phase != protocol.PhaseStopped }) {
		return plan, &RefusedError{what, []string{"its topics are not writable here yet: promote it, or fail over"}}
	}
	r := reversing{own: c, old: old, mirror: &m}
	if err := r.readTopics(ctx); err != nil {
		return plan, err
	}
	if r.oldID != m.SourceClusterID {
		return plan, &RefusedError{what, []string{fmt.Sprintf("its source was cluster %s at %s, and the given one is %s", m.SourceClusterID, m.Source, r.oldID)}}
	}
	spec := m.Spec
	switch existing, err := old.Describe(ctx, name); {
	case err == nil && existing.SourceClusterID == r.ownID && !existing.State.IsStopped():
		plan.Begun, spec.ACLs = true, spec.ACLs && existing.Spec.ACLs
	case err == nil:
		return plan, &RefusedError{what, []string{"the old source has another mirror of that name: delete it there"}}
	case !IsNotFound(err):
		return plan, fmt.Errorf("the old source: %w", err)
	}
	if plan.Cuts, err = r.cuts(ctx, plan.Begun); err != nil {
		return plan, err
	}
	if len(r.obstacles) > 0 {
		return plan, &RefusedError{what, r.obstacles}
	}
	if spec.ACLs {
		if err := r.planACLs(ctx, &plan, &spec); err != nil {
			return plan, err
		}
	}
	if _, err := old.listGroups(ctx); err != nil || plan.Begun {
		return plan, err
	}
	spec.Source, spec.SourceConfig, spec.TopicConfig, spec.ReplicationFactor = source, config, nil, 0
	if plan.KeepsSettings = spec.Settings && hasOwnRetention(&m.Spec); plan.KeepsSettings {
		spec.Settings = false
	}
	older, err := r.olderAtOldSource(ctx, plan.Cuts)
	if err != nil {
		return plan, err
	}
	if spec.Settings {
		plan.Older, older = older, nil
	}
	if plan.Emptied, err = r.emptied(ctx, plan.Cuts, older); err != nil {
		return plan, err
	}
	for _, cut := range plan.Cuts {
		plan.Lost += cut.End - cut.Offset
	}
	plan.create = protocol.AlterMirrorRequest{Op: protocol.CreateMirror, Spec: spec, Truncate: r.logEnds(&plan), ValidateOnly: true}
	plan.create.Spec.SourceClusterID = r.ownID // the broker checks that source is this cluster
	return plan, old.alter(ctx, &plan.create)
}

// hasOwnRetention reports whether a mirror overrides the settings by which its source deletes
// records. If they followed back, the old source would delete what the copy has deleted.
func hasOwnRetention(spec *protocol.MirrorSpec) bool {
	return slices.ContainsFunc(spec.TopicConfig, func(s protocol.Setting) bool {
		return strings.HasPrefix(s.Key, "retention.") || s.Key == "cleanup.policy"
	})
}

// Reverse moves the offsets of the old source's groups back to its cuts. It then creates the mirror
// there, which truncates the topics and adopts the ACLs, and deletes the mirror here.
// It does not wait for the copying.
func (c *Client) Reverse(ctx context.Context, plan Reversal) error {
	old := plan.old
	if !plan.Begun {
		if err := old.checkEnds(ctx, plan); err != nil {
			return err
		}
		// After the truncation, a later command could not tell where that was.
		if err := old.rewindGroups(ctx, plan.Cuts); err != nil {
			return fmt.Errorf("the old source is not truncated yet: %w; stop its consumers, and run the command again", err)
		}
		create := plan.create
		create.ValidateOnly = false
		if err := old.alter(ctx, &create); err != nil {
			return err
		}
	}
	if err := old.rewindGroups(ctx, plan.Cuts); err != nil { // they may have committed meanwhile
		return fmt.Errorf("the old source follows now, but %w; run the command again", err)
	}
	if err := old.reverseACLs(ctx, plan); err != nil {
		return fmt.Errorf("the old source follows now, but %w; run the command again", err)
	}
	return c.Delete(ctx, plan.Mirror)
}

// checkEnds fails if the old source has got records since a plan, which that does not name.
func (c *Client) checkEnds(ctx context.Context, plan Reversal) error {
	ends, err := c.listOffsets(ctx, oldSource, c.admin.ListEndOffsets, topicsOf(plan.Cuts))
	if err != nil {
		return err
	}
	var written []string
	for _, cut := range plan.Cuts {
		if end, _ := ends.Lookup(cut.Topic, cut.Partition); end.Offset > cut.End {
			written = append(written, topicpartition.ByName{Topic: cut.Topic, Partition: cut.Partition}.String())
		}
	}
	if len(written) > 0 {
		return &RefusedError{"reverse mirror " + plan.Mirror, []string{"the old source still gets records in " + some(written) + ": stop its producers"}}
	}
	return nil
}

func topicsOf(cuts []Cut) (topics []string) {
	for _, cut := range cuts {
		topics = append(topics, cut.Topic)
	}
	return slices.Compact(topics)
}

func topicNames(partitions []Partition) (topics []string) {
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}

const oldSource = "the old source"

// listOffsets calls one of kadm's methods, and fails unless all partitions have responded. cluster
// is what the error calls the client's.
func (c *Client) listOffsets(ctx context.Context, cluster string, list func(context.Context, ...string) (kadm.ListedOffsets, error), topics []string) (kadm.ListedOffsets, error) {
	if len(topics) == 0 { // kadm would list all
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	offsets, err := list(ctx, topics...)
	if err == nil {
		err = offsets.Error()
	}
	return offsets, admin.Failed("list the offsets of "+cluster, err, "", "")
}

// listGroups returns all groups of the old source, or fails.
func (c *Client) listGroups(ctx context.Context) ([]kmsg.ListGroupsResponseGroup, error) {
	const what = "list the groups of " + oldSource
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	groups, err := coordinators.Groups(ctx, c.client)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, admin.Failed(what, err, "", "this needs Describe on its topic __consumer_offsets")
	}
	return groups, admin.CoordinatorsFailed(what, err)
}

// rewindGroups moves the offsets of groups back that lie beyond a cut. Other records get those
// offsets, which a consumer would skip after the next switch.
func (c *Client) rewindGroups(ctx context.Context, cuts []Cut) error {
	groups, err := c.listGroups(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, g := range groups {
		errs = append(errs, c.rewindGroup(ctx, g.Group, admin.IsShare(g.ProtocolType), cuts))
	}
	return errors.Join(errs...)
}

func (c *Client) rewindGroup(ctx context.Context, group string, share bool, cuts []Cut) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	cluster := admin.New(c.client, c.timeout)
	offsets, err := cluster.FetchOffsets(ctx, group, share)
	if err != nil {
		return err
	}
	var back kadm.Offsets
	for _, cut := range cuts {
		if o, ok := offsets.Lookup(cut.Topic, cut.Partition); ok && o.At > cut.Offset {
			back.Add(kadm.Offset{Topic: cut.Topic, Partition: cut.Partition, At: cut.Offset, LeaderEpoch: -1, Metadata: o.Metadata})
		}
	}
	if len(back) == 0 {
		return nil
	}
	return cluster.ResetOffsets(ctx, group, share, back)
}

// reversing is the work of PlanReversal.
type reversing struct {
	own, old             *Client
	mirror               *Mirror
	ownID, oldID         string // of the clusters
	ownTopics, oldTopics map[string]*kmsg.MetadataResponseTopic
	obstacles            []string
	lastTiered           kadm.ListedOffsets // of the old source
}

// readTopics reads the mirror's topics in both clusters. The old source may lack some.
func (r *reversing) readTopics(ctx context.Context) (err error) {
	names := topicNames(r.mirror.Partitions)
	if r.ownID, r.ownTopics, err = r.own.topics(ctx, names); err == nil {
		r.oldID, r.oldTopics, err = r.old.topics(ctx, names)
	}
	return err
}

// topics returns the cluster's id, and those of the named topics that exist.
func (c *Client) topics(ctx context.Context, names []string) (clusterID string, topics map[string]*kmsg.MetadataResponseTopic, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := freshMetadata(ctx, c.client, names)
	if err != nil {
		return "", nil, err
	}
	topics = map[string]*kmsg.MetadataResponseTopic{}
	for i := range resp.Topics {
		switch t := &resp.Topics[i]; {
		case t.Topic == nil || t.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		case t.ErrorCode != 0:
			return "", nil, admin.Failed("describe topic "+*t.Topic, kerr.ErrorForCode(t.ErrorCode), "", "")
		default:
			topics[*t.Topic] = t
		}
	}
	if resp.ClusterID != nil {
		clusterID = *resp.ClusterID
	}
	return clusterID, topics, nil
}

// cuts returns where each partition of the old source is truncated, in order. What stands in the
// way goes to r.obstacles. If the old source follows already, it only returns the mirrored ends.
func (r *reversing) cuts(ctx context.Context, begun bool) ([]Cut, error) {
	cuts, lastEpochs := []Cut{}, kadm.OffsetForLeaderEpochRequest{}
	stopped := map[topicpartition.ByName]*Partition{}
	for i := range r.mirror.Partitions {
		stopped[r.mirror.Partitions[i].key()] = &r.mirror.Partitions[i]
	}
	for _, name := range slices.Sorted(maps.Keys(r.oldTopics)) {
		old, own := r.oldTopics[name], r.ownTopics[name]
		switch first := stopped[topicpartition.ByName{Topic: name}]; {
		case own == nil:
			continue
		case first.sourceTopicID != uuid.UUID(old.TopicID).String() && !begun:
			r.obstacles = append(r.obstacles, fmt.Sprintf("the old source has recreated topic %s: delete it there, to have it copied again", name))
		case len(old.Partitions) > len(own.Partitions):
			r.obstacles = append(r.obstacles, fmt.Sprintf("topic %s has %d partitions at the old source and %d here: add them here", name, len(old.Partitions), len(own.Partitions)))
		}
		for id := range int32(len(old.Partitions)) {
			cut := Cut{Topic: name, Partition: id} // one that was never mirrored shares nothing
			if p := stopped[topicpartition.ByName{Topic: name, Partition: id}]; p != nil {
				if cut.Offset, cut.End = p.End, p.End; p.lastEpoch >= 0 {
					lastEpochs.Add(name, id, p.lastEpoch)
				}
			}
			cuts = append(cuts, cut)
		}
	}
	if begun || len(r.obstacles) > 0 {
		return cuts, nil
	}
	if err := errors.Join(lowerToSharedEpochs(ctx, r.old, r.own, cuts, lastEpochs), lowerToSharedEpochs(ctx, r.own, r.old, cuts, lastEpochs)); err != nil {
		return nil, err
	}
	return cuts, r.addEnds(ctx, cuts)
}

// lowerToSharedEpochs lowers each cut to where one cluster's log leaves the last mirrored leader
// epoch. It does so early if it has lost records that were mirrored. If it lacks that epoch, the
// two logs are compared again in an earlier one, as replicas do (KIP-279).
func lowerToSharedEpochs(ctx context.Context, asked, other *Client, cuts []Cut, epochs kadm.OffsetForLeaderEpochRequest) error {
	ctx, cancel := context.WithTimeout(ctx, asked.sourceTimeout())
	defer cancel()
	for ; len(epochs) > 0; asked, other = other, asked {
		ends, err := asked.admin.OffsetForLeaderEpoch(ctx, epochs)
		earlier := kadm.OffsetForLeaderEpochRequest{}
		for i := range cuts {
			cut := &cuts[i]
			end, ok := ends[cut.Topic][cut.Partition]
			if err = errors.Join(err, end.Err); !ok || end.Err != nil || end.EndOffset < 0 {
				continue
			}
			if cut.Offset = min(cut.Offset, end.EndOffset); end.LeaderEpoch < epochs[cut.Topic][cut.Partition] {
				earlier.Add(cut.Topic, cut.Partition, end.LeaderEpoch)
			}
		}
		if err != nil {
			return admin.Failed("compare the leader epochs of both clusters", err, "", "")
		}
		epochs = earlier
	}
	return nil
}

// addEnds adds the old source's log ends to the cuts.
func (r *reversing) addEnds(ctx context.Context, cuts []Cut) error {
	ends, err := r.old.listOffsets(ctx, oldSource, r.old.admin.ListEndOffsets, topicsOf(cuts))
	if err != nil {
		return err
	}
	r.lastTiered, err = r.old.listOffsets(ctx, oldSource, r.old.admin.ListLatestRemoteOffsets, topicsOf(cuts))
	if err != nil {
		return err
	}
	var stored []string
	for i := range cuts {
		cut := &cuts[i]
		end, _ := ends.Lookup(cut.Topic, cut.Partition)
		cut.End, cut.Offset = end.Offset, min(cut.Offset, end.Offset)
		if last, ok := r.lastTiered.Lookup(cut.Topic, cut.Partition); ok && last.Offset >= cut.Offset {
			stored = append(stored, cut.Topic)
		}
	}
	if len(stored) > 0 {
		r.obstacles = append(r.obstacles, "the old source has records in tiered storage that would be truncated, in "+some(slices.Compact(stored))+
			": delete the topic there, to have it copied again")
	}
	return nil
}

// emptied returns the cuts of the partitions that all replicas empty. The truncated records of a
// compacted partition may have replaced earlier ones, on some replicas and not on others. Its log
// stays if it has records that the mirror would not copy again: the ranges kept, or those in tiered
// storage. It also stays if the caller may not describe its settings. See
// metadata.Mirrored.MayEmptySomeReplicas for what the replicas do then.
func (r *reversing) emptied(ctx context.Context, cuts []Cut, kept []Range) ([]Cut, error) {
	hasKept := map[topicpartition.ByName]bool{}
	for _, k := range kept {
		hasKept[topicpartition.ByName{Topic: k.Topic, Partition: k.Partition}] = true
	}
	cuts = slices.DeleteFunc(slices.Clone(cuts), func(c Cut) bool {
		last, isListed := r.lastTiered.Lookup(c.Topic, c.Partition)
		return c.Offset == 0 || c.Offset == c.End || isListed && last.Offset >= 0 || hasKept[topicpartition.ByName{Topic: c.Topic, Partition: c.Partition}]
	})
	if len(cuts) == 0 {
		return cuts, nil
	}
	settings, err := r.old.topicSettings(ctx, topicsOf(cuts))
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, fmt.Errorf("%s: %w", oldSource, err)
	}
	return slices.DeleteFunc(cuts, func(c Cut) bool {
		return !isCompacted(settings[c.Topic]) || settings[c.Topic]["remote.storage.enable"] == "true"
	}), nil
}

// logEnds returns the offsets to which a plan truncates the logs of the old source.
func (r *reversing) logEnds(plan *Reversal) (ends []protocol.MirrorOffsets) {
	emptied := plan.Emptied // in the order of the cuts
	for _, cut := range plan.Cuts {
		if cut.Partition == 0 {
			ends = append(ends, protocol.MirrorOffsets{Topic: cut.Topic, SourceTopicID: uuid.UUID(r.ownTopics[cut.Topic].TopicID).String()})
		}
		if len(emptied) > 0 && emptied[0] == cut {
			emptied, cut.Offset = emptied[1:], 0
		}
		t := &ends[len(ends)-1]
		t.Offsets = append(t.Offsets, cut.Offset)
	}
	return ends
}
