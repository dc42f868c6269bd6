package controller

import (
	"cmp"
	"math"
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Limits of a mirror's spec.
const (
	maxMirrorFetchers = 64
	minMirrorSyncMs   = 100
	maxMirrorSyncMs   = 3_600_000
)

// alterMirror carries out one operation on a mirror, as a whole or not at all.
func (t *turn) alterMirror(req *protocol.AlterMirrorRequest) answer {
	dry := t.dryIf(true)
	resp := new(protocol.AlterMirrorResponse)
	if code, message := codeOf(dry.changeMirror(req)); code != 0 {
		resp.ErrorCode, resp.ErrorMessage = code, *message
	} else if !req.ValidateOnly {
		t.emitAll(dry)
	}
	return reply(resp)
}

// emitAll emits the records of a turn that began with this one's image.
func (t *turn) emitAll(dry *turn) {
	for _, m := range dry.emitted {
		t.emit(m)
	}
}

func (t *turn) changeMirror(req *protocol.AlterMirrorRequest) error {
	name := req.Spec.Name
	m := t.image().Mirror(name)
	switch {
	case req.Op == protocol.CreateMirror && m != nil:
		return refuse(kerr.DuplicateResource, "Mirror %s already exists.", name)
	case req.Op == protocol.CreateMirror:
		return t.createMirror(req)
	case m == nil:
		return refuse(kerr.ResourceNotFound, "There is no mirror %s.", name)
	}
	switch req.Op {
	case protocol.UpdateMirror:
		return t.updateMirror(m, req)
	case protocol.PauseMirror:
		return t.setMirrorState(m, protocol.Paused)
	case protocol.ResumeMirror:
		return cmp.Or(t.setMirrorState(m, protocol.Mirroring), t.skipDeleted(m, req.Skip))
	case protocol.PromoteMirror:
		return t.stopMirror(m, protocol.Promoted)
	case protocol.FailOverMirror:
		return t.stopMirror(m, protocol.FailedOver)
	case protocol.DeleteMirror:
		return t.deleteMirror(m)
	case protocol.AdoptMirrorACLs:
		return t.adoptACLs(m, req.Truncate)
	}
	return refuse(kerr.InvalidRequest, "There is no operation %q on mirrors.", req.Op)
}

func (t *turn) createMirror(req *protocol.AlterMirrorRequest) error {
	if why := t.image().WhyNotAllOttla("Mirrors"); why != "" {
		return refuse(kerr.UnsupportedVersion, "%s", why)
	}
	if err := t.setMirror(metadata.Mirror{MirrorSpec: req.Spec, State: protocol.Mirroring, SinceMs: t.now.UnixMilli()}); err != nil {
		return err
	}
	for _, cut := range req.Truncate {
		topic, err := t.topicFor(cut.Topic)
		if err != nil {
			return err
		}
		if len(cut.Offsets) != topic.PartitionCount() {
			return refuse(kerr.InvalidPartitions, "Topic %s has %d partitions, not %d.", topic.Name, topic.PartitionCount(), len(cut.Offsets))
		}
		if err := t.takeOver(topic, req.Spec.Name, cut.SourceTopicID, func(id int32) (int64, int64) { return cut.Offsets[id], math.MaxInt64 }); err != nil {
			return err
		}
	}
	return nil
}

// takeOver makes a topic that exists a mirrored one. offsets returns the fields Cut and Begin of a
// partition.
func (t *turn) takeOver(topic *metadata.Topic, mirror, sourceID string, offsets func(partition int32) (cut, begin int64)) error {
	if records.IsBrokerState(topic.Name) {
		return refuse(kerr.InvalidTopicException, "Topic %s is internal, and cannot be mirrored.", topic.Name)
	}
	if was := topic.Mirrored(); was != nil && was.Mirror != "" && (was.Mirror != mirror || !was.IsClaim()) {
		return refuse(kerr.TopicAlreadyExists, "Topic %s belongs to mirror %s. Delete that mirror, or exclude the topic.", topic.Name, was.Mirror)
	}
	for id, p := range topic.Partitions() {
		m := metadata.Mirrored{Mirror: mirror, SourceTopicID: sourceID, Phase: protocol.PhaseTruncating, SinceMs: t.now.UnixMilli()}
		if m.Cut, m.Begin = offsets(id); m.Cut < 0 {
			return refuse(kerr.InvalidRequest, "Partition %d of %s cannot be truncated to offset %d.", id, topic.Name, m.Cut)
		}
		if !p.Mirrored.IsClaim() { // a claimed partition is empty
			m.Reversals = p.Mirrored.WithReversal(metadata.Reversal{Mirror: mirror, Cut: m.Cut, Epoch: p.LeaderEpoch + 1, BeganMs: m.SinceMs})
		}
		// An epoch is skipped, so that the leader forgets how far its followers were.
		t.beginPhase(topic, id, p.LeaderEpoch+2, m)
	}
	return nil
}

// beginPhase gives a partition a later leader epoch, in which it has the state m.
func (t *turn) beginPhase(topic *metadata.Topic, id, epoch int32, m metadata.Mirrored) {
	m.Epoch = epoch
	if m.Phase != protocol.PhaseTruncating {
		m.EndReversal(t.now)
	}
	t.emit(topic.Partition(id).LeaderEpochRecord(topic.ID, id, epoch))
	t.emit(metadata.MirroredRecord(topic.ID, id, &m))
}

func (t *turn) updateMirror(m *metadata.Mirror, req *protocol.AlterMirrorRequest) error {
	next := *m
	if next.MirrorSpec = req.Spec; req.KeepSourceConfig {
		if next.Source != m.Source && len(m.SourceConfig) > 0 { // else any address could be sent the password
			return refuse(kerr.InvalidRequest, "The client properties of mirror %s are for %s. Give them again for another address.", m.Name, m.Source)
		}
		next.SourceConfig = m.SourceConfig
	}
	if next.SourceClusterID = cmp.Or(next.SourceClusterID, m.SourceClusterID); next.SourceClusterID != m.SourceClusterID {
		return refuse(kerr.InconsistentClusterID, "Mirror %s copies cluster %s, but %s is cluster %s. Create another mirror for that.",
			m.Name, m.SourceClusterID, next.Source, next.SourceClusterID)
	}
	t.releaseAll(m.Name) // it may no longer select them
	return t.setMirror(next)
}

// setMirror checks a mirror, and emits it with a new version.
func (t *turn) setMirror(m metadata.Mirror) error {
	if err := t.checkMirror(&m.MirrorSpec); err != nil {
		return err
	}
	r := t.mirrorRecord(m)
	if len(*r.Value) > maxConfigValue-100 { // a later state may be longer
		return refuse(kerr.InvalidConfig, "The mirror has %d bytes with its client properties, and the limit is about %d. "+
			"Name only the source's own authority in the trust store, or none to trust the system's.", len(*r.Value), maxConfigValue)
	}
	t.emit(r)
	return nil
}

func (t *turn) mirrorRecord(m metadata.Mirror) *records.ConfigRecord {
	m.Version = max(m.Version+1, t.now.UnixMicro())
	return metadata.MirrorRecord(m.Name, &m)
}

func (t *turn) checkMirror(s *protocol.MirrorSpec) error {
	if err := metadata.CheckTopicName(s.Name); err != nil {
		return refuse(kerr.InvalidRequest, "The name of the mirror is invalid: %v.", err)
	}
	for _, pattern := range []string{s.Topics, s.Exclude} {
		if _, err := regexp.Compile(pattern); err != nil {
			return refuse(kerr.InvalidRequest, "%q is not a regular expression: %v.", pattern, err)
		}
	}
	switch {
	case s.Source == "" || s.Topics == "":
		return refuse(kerr.InvalidRequest, "A mirror needs a source, and a pattern of topics.")
	case s.SourceClusterID == t.clusterID:
		return refuse(kerr.InvalidRequest, "%s is this cluster, or has the same cluster id. A mirror copies another one.", s.Source)
	case s.Rate < 0 || s.ReplicationFactor < 0:
		return refuse(kerr.InvalidRequest, "The throttle and the replication factor of a mirror must not be negative.")
	case s.Fetchers < 0 || s.Fetchers > maxMirrorFetchers:
		return refuse(kerr.InvalidRequest, "A mirror has from 1 to %d fetchers, not %d.", maxMirrorFetchers, s.Fetchers)
	case s.SyncMs != 0 && (s.SyncMs < minMirrorSyncMs || s.SyncMs > maxMirrorSyncMs):
		return refuse(kerr.InvalidRequest, "The sync interval of a mirror is from %d ms to an hour, not %d ms.", minMirrorSyncMs, s.SyncMs)
	case s.ACLs && !t.hasAuthorizer():
		return refuse(kerr.SecurityDisabled, "ACLs cannot follow: this cluster has no authorizer.class.name.")
	case settingsMap(s.SourceConfig)["sasl.mechanism"] == "GSSAPI" && !t.image().AtLatestLevel():
		return refuse(kerr.InvalidRequest, "A mirror with Kerberos needs level %d of %s. Upgrade all nodes, and run `ottla cluster upgrade`.",
			protocol.OttlaVersionLatest, protocol.FeatureOttla)
	}
	if s.ReplicationFactor > 0 {
		if brokers := t.placer().brokers; int(s.ReplicationFactor) > brokers {
			return refuse(kerr.InvalidReplicationFactor, "The replication factor is %d, but there are only %d brokers.", s.ReplicationFactor, brokers)
		}
	}
	return t.checkTopicConfig(t.config, settingsMap(s.TopicConfig))
}

func settingsMap(settings []protocol.Setting) map[string]string {
	m := make(map[string]string, len(settings))
	for _, s := range settings {
		m[s.Key] = s.Value
	}
	return m
}

func (t *turn) setMirrorState(m *metadata.Mirror, state protocol.MirrorState) error {
	if m.State == state {
		return nil
	}
	if m.State.IsStopped() {
		return refuse(kerr.InvalidRequest, "Mirror %s is %s, and its topics may have records of their own. It cannot copy its source again.", m.Name, m.State)
	}
	next := *m
	next.State, next.SinceMs = state, t.now.UnixMilli()
	t.emit(t.mirrorRecord(next))
	return nil
}

// skipDeleted allows partitions to continue behind records that their source has deleted.
func (t *turn) skipDeleted(m *metadata.Mirror, topics []protocol.MirrorOffsets) error {
	for _, skip := range topics {
		topic, err := t.topicFor(skip.Topic)
		if err != nil {
			return err
		}
		for id, offset := range skip.Offsets {
			p := topic.Partition(int32(id))
			if p == nil || !p.Mirrored.In(protocol.PhaseMirroring) || p.Mirrored.Mirror != m.Name {
				return refuse(kerr.UnknownTopicOrPartition, "Mirror %s does not copy partition %d of %s.", m.Name, id, topic.Name)
			}
			if offset >= 0 {
				next := *p.Mirrored
				next.Begin, next.Skip = offset, true
				t.emit(metadata.MirroredRecord(topic.ID, int32(id), &next))
			}
		}
	}
	return nil
}

// stopMirror ends the copying of all partitions at once. The new leader epoch fences the fetchers,
// and is above that of every mirrored batch. Each leader then stops its partition: see
// stepMirrored.
func (t *turn) stopMirror(m *metadata.Mirror, state protocol.MirrorState) error {
	if m.State.IsStopped() {
		return nil
	}
	t.releaseAll(m.Name)
	for topic := range t.image().MirroredTopics(m.Name) {
		for id, p := range topic.Partitions() {
			next := *p.Mirrored
			next.Phase, next.Cut, next.Diverged = protocol.PhaseStopping, 0, false
			t.beginPhase(topic, id, p.LeaderEpoch+1, next)
		}
	}
	return t.setMirrorState(m, state)
}

// deleteMirror deletes a mirror whose partitions have stopped. They keep their producer resets.
func (t *turn) deleteMirror(m *metadata.Mirror) error {
	t.releaseAll(m.Name)
	for topic := range t.image().MirroredTopics(m.Name) {
		for id, p := range topic.Partitions() {
			if p.Mirrored == nil { // it was added after the stop
				continue
			}
			if p.Mirrored.IsReadOnly() {
				return refuse(kerr.InvalidRequest, "Partition %d of %s is still %s. Promote the mirror or fail over first, or delete its topics.", id, topic.Name, p.Mirrored.Phase)
			}
			next := *p.Mirrored
			next.Mirror = ""
			t.emit(metadata.MirroredRecord(topic.ID, id, &next))
		}
	}
	t.emit(metadata.ForeignRecordsRecord()) // until now the mirror has shown that
	t.emit(metadata.MirrorRecord(m.Name, nil))
	return nil
}

// checkBrokerMirrors refuses a broker of Apache Kafka if there is a mirror.
func (t *turn) checkBrokerMirrors(id int32) error {
	for m := range t.image().Mirrors() {
		return refuse(kerr.UnsupportedVersion, "broker %d runs Apache Kafka, which would accept writes to mirrored topics: "+
			"promote mirror %s and delete it", id, m.Name)
	}
	return nil
}
