package controller

import (
	"maps"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/mirroredacl"
	"ottla/internal/protocol/records"
)

const (
	// epochLead is how far a mirrored partition's leader epoch is raised above the source's, so
	// that the source's next elections need no raise. Source: KIP-1279.
	epochLead = 10
	// maxSourceEpoch leaves room for the elections of a partition's lifetime.
	maxSourceEpoch = math.MaxInt32 / 2
)

// A reportedTopic is a topic of a mirror's source.
type reportedTopic struct {
	*protocol.SourceTopic
	replicationFactor int16 // that the broker proposes for a new topic; 0 for none
}

// reportMirror takes in what a broker has found at a mirror's source, and the steps of the
// partitions that it leads.
func (t *turn) reportMirror(req *protocol.ReportMirrorRequest) answer {
	resp := new(protocol.ReportMirrorResponse)
	m, err := t.image().Mirror(req.Mirror), t.checkBroker(req.BrokerID, req.BrokerEpoch)
	if err == nil && m == nil {
		err = refuse(kerr.ResourceNotFound, "there is no mirror %s", req.Mirror)
	}
	if resp.ErrorCode, _ = codeOf(err); err != nil {
		return reply(resp)
	}
	note := func(subject string, err error) {
		if _, message := codeOf(err); message != nil {
			resp.Refusals = append(resp.Refusals, subject+": "+*message)
		}
	}
	t.releaseAsked(req)
	img := t.image() // no other step changes another partition
	stepped := map[protocol.MirrorStep]bool{}
	for _, step := range req.Steps {
		key := protocol.MirrorStep{TopicID: step.TopicID, Partition: step.Partition}
		if topic := img.Topic(step.TopicID); topic != nil && !stepped[key] {
			stepped[key] = true
			note("Topic "+topic.Name, t.stepMirrored(topic, req, &step))
		}
	}
	if m.State != protocol.Mirroring || m.Version != req.MirrorVersion {
		return reply(resp)
	}
	budget := maxPartitionsPerRequest
	for i := range req.Topics {
		dry := t.dryIf(true)
		dry.asker = auth.Anonymous // the broker that reports a topic does not own it
		topic := reportedTopic{SourceTopic: &req.Topics[i]}
		if i < len(req.ReplicationFactors) {
			topic.replicationFactor = req.ReplicationFactors[i]
		}
		err := dry.followTopic(m, topic, &budget)
		if note("Topic "+req.Topics[i].Topic, err); err == nil {
			t.emitAll(dry)
		}
		if budget <= 0 { // the next report has the rest
			break
		}
	}
	if req.HasACLs {
		note("ACLs", t.followACLs(m.Name, req.ACLs))
	}
	return reply(resp)
}

// stepMirrored moves a partition on, if its current leader asks.
func (t *turn) stepMirrored(topic *metadata.Topic, req *protocol.ReportMirrorRequest, s *protocol.MirrorStep) error {
	p := topic.Partition(s.Partition)
	if !isCurrentStep(p, req, s) {
		return nil
	}
	epoch, err := epochAbove(p.LeaderEpoch, s.SourceEpoch)
	if err != nil {
		return err
	}
	next := *p.Mirrored
	switch next.Phase {
	case protocol.PhaseClaiming:
		next.Phase, epoch = protocol.PhaseClaimed, p.LeaderEpoch+1
	case protocol.PhaseMirroring:
		next.Diverged = s.Diverged
		next.Flaws = s.Flaws
	case protocol.PhaseTruncating:
		next.Phase, next.Cut = protocol.PhaseMirroring, 0
	case protocol.PhaseStopping:
		next.Phase, next.End, next.LastEpoch, next.Reset, next.SourceEnd = protocol.PhaseStopped, s.End, s.LastEpoch, s.Reset, s.SourceEnd
		next.Flaws = s.Flaws
		epoch = p.LeaderEpoch + 1
	}
	t.beginPhase(topic, s.Partition, epoch, next)
	return nil
}

// isCurrentStep reports whether a step comes from the leader of a partition that the mirror still
// has. p may be nil.
func isCurrentStep(p *metadata.Partition, req *protocol.ReportMirrorRequest, s *protocol.MirrorStep) bool {
	return p != nil && p.Leader == req.BrokerID && p.LeaderEpoch == s.LeaderEpoch &&
		p.Mirrored != nil && p.Mirrored.Mirror == req.Mirror && !p.Mirrored.In(protocol.PhaseStopped)
}

// epochAbove returns the next leader epoch of a partition whose source has the epoch source.
func epochAbove(own, source int32) (int32, error) {
	if source > maxSourceEpoch {
		return 0, refuse(kerr.InvalidRequest, "the source's leader epoch %d is too high to be followed.", source)
	}
	return max(own+1, source+epochLead), nil
}

// followTopic makes a topic like the source's. One that exists is claimed first, and changes only
// once all its leaders have found it empty. New partitions count against budget.
func (t *turn) followTopic(m *metadata.Mirror, s reportedTopic, budget *int) error {
	switch topic := t.image().TopicByName(s.Topic); {
	case topic == nil:
	case topic.Mirrored() == nil || topic.Mirrored().Mirror != m.Name:
		err := t.dryIf(true).copyTopic(m, s, budget) // a claim that cannot succeed would only block writes
		if err == nil {
			t.claim(topic, m.Name)
		}
		return err
	case topic.HasPhase(protocol.PhaseClaiming):
		return nil
	}
	return t.copyTopic(m, s, budget)
}

// copyTopic creates a topic or takes it over, adds partitions, and changes its settings.
func (t *turn) copyTopic(m *metadata.Mirror, s reportedTopic, budget *int) error {
	topic, settings := t.image().TopicByName(s.Topic), map[string]string{}
	maps.Copy(settings, t.image().Config(metadata.TopicResource(s.Topic)))
	maps.Copy(settings, settingsMap(s.Set))
	for _, key := range s.Unset {
		delete(settings, key)
	}
	var err error
	switch {
	case len(s.Partitions) == 0 || len(s.Partitions) > maxPartitionsPerRequest:
		return refuse(kerr.InvalidPartitions, "it has %d partitions, and a mirror copies from 1 to %d.", len(s.Partitions), maxPartitionsPerRequest)
	case topic == nil:
		if err := t.createMirroredTopic(m, s); err != nil {
			return err
		}
		*budget -= len(s.Partitions)
		return t.beginMirroring(m, s, 0)
	case topic.PartitionCount() > len(s.Partitions):
		return refuse(kerr.InvalidPartitions, "it has %d partitions here and %d at the source. Delete it here, or exclude it.", topic.PartitionCount(), len(s.Partitions))
	case topic.Mirrored() == nil || topic.Mirrored().Mirror != m.Name || topic.Mirrored().IsClaim():
		// Nothing is cut. A record that an unclean election brings back stops the partition.
		err = t.takeOver(topic, m.Name, s.TopicID, func(id int32) (int64, int64) { return math.MaxInt64, s.Partitions[id].End })
	case topic.Mirrored().SourceTopicID != s.TopicID && topic.Mirrored().SourceTopicID != "":
		return refuse(kerr.InconsistentTopicID, "the source has recreated it.")
	}
	if err == nil {
		err = t.setConfig(resourceKey{kmsg.ConfigResourceTypeTopic, s.Topic}, settings, nil)
	}
	have := topic.PartitionCount()
	if err != nil || have == len(s.Partitions) {
		return err
	}
	*budget -= len(s.Partitions) - have
	limit := maxPartitionsPerRequest
	if err := t.addPartitions(topic, &kmsg.CreatePartitionsRequestTopic{Topic: s.Topic, Count: int32(len(s.Partitions))}, &limit); err != nil {
		return err
	}
	return t.beginMirroring(m, s, int32(have))
}

func (t *turn) createMirroredTopic(m *metadata.Mirror, s reportedTopic) error {
	if records.IsBrokerState(s.Topic) {
		return refuse(kerr.InvalidTopicException, "it is internal, and cannot be mirrored.")
	}
	req := kmsg.CreateTopicsRequestTopic{Topic: s.Topic, NumPartitions: int32(len(s.Partitions)), ReplicationFactor: -1}
	byDefault, chosen := t.defaultFactor()
	switch asSource := min(int(s.replicationFactor), t.image().UsableBrokers()); {
	case m.ReplicationFactor > 0:
		req.ReplicationFactor = m.ReplicationFactor
	case !chosen && asSource > byDefault:
		req.ReplicationFactor = int16(asSource)
	}
	for _, c := range s.Set {
		req.Configs = append(req.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
	}
	return t.createTopic(&req, new(kmsg.CreateTopicsResponseTopic), &topicDescriber{config: t.config})
}

// beginMirroring makes the partitions from one on mirrored ones. This turn has created them.
func (t *turn) beginMirroring(m *metadata.Mirror, s reportedTopic, from int32) error {
	topic, sourceID := t.image().TopicByName(s.Topic), s.TopicID
	if from > 0 {
		sourceID = topic.Mirrored().SourceTopicID
	}
	for id, p := range topic.PartitionsFrom(from) {
		epoch, err := epochAbove(p.LeaderEpoch, s.Partitions[id].LeaderEpoch)
		if err != nil {
			return err
		}
		t.beginPhase(topic, id, epoch, metadata.Mirrored{
			Mirror: m.Name, SourceTopicID: sourceID, Phase: protocol.PhaseMirroring, SinceMs: t.now.UnixMilli(), Begin: s.Partitions[id].End,
		})
	}
	return nil
}

// followACLs makes wanted the ACLs of a mirror. It changes no ACL that the mirror has not created,
// and nothing at all if one of wanted is invalid, since that may be a denial.
func (t *turn) followACLs(mirror string, wanted []protocol.SourceACL) error {
	if !t.hasAuthorizer() {
		return refuse(kerr.SecurityDisabled, "this cluster has no authorizer.class.name.")
	}
	img, ids := t.image(), map[uuid.UUID]bool{}
	var missing []*records.AccessControlEntryRecord
	for _, a := range wanted {
		c := kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceType(a.ResourceType), ResourceName: a.ResourceName, ResourcePatternType: kmsg.ACLResourcePatternType(a.PatternType),
			Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.PermissionType),
		}
		if err := t.checkACL(&c); err != nil {
			return err
		}
		r := aclRecord(&c)
		if r.ID = mirroredacl.ID(mirror, r); !ids[r.ID] && !img.Permissions().Has(metadata.ACLOf(r)) {
			missing = append(missing, r)
		}
		ids[r.ID] = true
	}
	return t.withinShare(capacity.Claim{Principal: capacity.Unowned, Existing: true}, func() {
		for r := range img.ACLs() {
			if !ids[r.ID] && r.ID == mirroredacl.ID(mirror, r) {
				t.emit(&records.RemoveAccessControlEntryRecord{ID: r.ID})
			}
		}
		for _, r := range missing {
			t.emit(r)
		}
	})
}
