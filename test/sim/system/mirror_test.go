//go:build slow

package system

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/mirrors"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/replica"
)

// The operations on a mirror concern the cluster that their argument "at" names, its destination.
// Each cluster is that of at most one. They do nothing if it has none.

const (
	mirrorName = "m"
	mirrorSync = time.Second // the interval at which topics, settings and offsets follow
)

// A mirror is what the history knows of a mirror between two clusters of a plan.
type mirror struct {
	source, destination *run
	spec                protocol.MirrorSpec
	topicConfig         map[string]string
	created             time.Time

	// Guarded by history.mu.
	// origins has partition 0 of the source's topics as of the creation. If one is recreated before
	// it is found at the destination, nobody knows which was copied, and the history leaves it out.
	origins    map[string]*partition
	found      map[string]bool  // by topic
	skipped    bool             // an administrator has allowed partitions to discard their logs
	stopped    bool             // its partitions are writable
	report     mirrors.Failover // zero unless a failover has succeeded
	failedOver bool             // and not by a promotion
	deleted    bool             // or about to be
}

func newMirror(source, destination *run, spec protocol.MirrorSpec) *mirror {
	m := &mirror{source: source, destination: destination, spec: spec, topicConfig: map[string]string{}, created: time.Now(),
		origins: map[string]*partition{}, found: map[string]bool{}}
	for _, s := range spec.TopicConfig {
		m.topicConfig[s.Key] = s.Value
	}
	for name, t := range source.topics {
		if partitions := t.allPartitions(); len(partitions) > 0 {
			m.origins[name] = partitions[0]
		}
	}
	return m
}

// keepsRecords reports whether the destination does not follow the source's log start.
func (m *mirror) keepsRecords() bool { return !m.spec.Settings || m.topicConfig["retention.ms"] != "" }

// partitions returns the partitions of the destination that the mirror is known to have.
func (m *mirror) partitions() []*partition {
	return slices.DeleteFunc(m.destination.history.livePartitions(), func(p *partition) bool { return p.mirrored == nil || p.mirrored.mirror != m })
}

// partition returns one of those, or nil.
func (m *mirror) partition(topic string, index int32) *partition {
	for _, p := range m.partitions() {
		if p.topicName == topic && p.index == index {
			return p
		}
	}
	return nil
}

// withMirror calls do with the mirror into a cluster and a client of that, if there is one.
func (r *run) withMirror(do func(*mirror, *client)) {
	if m := get(r.history, func() *mirror { return r.mirror }); m != nil {
		c := r.newClient()
		defer c.close()
		do(m, c)
	}
}

// bootstrapServers returns the addresses of all brokers.
func (c *cluster) bootstrapServers() (addresses []string) {
	for _, m := range c.machines[:c.brokers] {
		addresses = append(addresses, m.host+":9092")
	}
	return addresses
}

// mirrorCommand does what one `ottla mirror` command does in a cluster.
func (r *run) mirrorCommand(do func(*mirrors.Client) error) error {
	client := r.commandClient(r.net.dialer(clientHost))
	defer client.Close()
	return do(mirrors.New(client, requestTimeout))
}

// createMirror has a cluster mirror the plan's topics "from" another one. Settings in the arguments
// are set on the mirrored topics.
//
//	replicas   the replication factor, if not that of the internal topics
//	follow     what follows besides records, if not settings,offsets
//	fetchers, rate   as in the spec
//	guest      it authenticates to the source as the guest
func createMirror(r *run, s step) {
	source, follow := r.runOf(s.text("from")), cmp.Or(s.text("follow"), "settings,offsets")
	spec := protocol.MirrorSpec{
		Name: mirrorName, Source: strings.Join(source.bootstrapServers(), ","), Topics: strings.Join(slices.Sorted(maps.Keys(r.topics)), "|"),
		Settings: strings.Contains(follow, "settings"), Offsets: strings.Contains(follow, "offsets"), Schemas: strings.Contains(follow, "schemas"),
		TopicConfig:       []protocol.Setting{{Key: "internal.segment.bytes", Value: fmt.Sprint(segmentBytes)}},
		ReplicationFactor: int16(cmp.Or(s.int("replicas"), min(r.brokers, 3))),
		Fetchers:          int32(s.int("fetchers")), Rate: int64(s.int("rate")), SyncMs: mirrorSync.Milliseconds(),
	}
	for key, value := range s.settings() {
		spec.TopicConfig = append(spec.TopicConfig, protocol.Setting{Key: key, Value: value})
	}
	if s.bool("guest") {
		spec.Source, spec.SourceConfig = strings.Join(source.guestServers(), ","), guestProperties
	}
	m := newMirror(source, r, spec)
	err := r.retry("create the mirror", func() error {
		m.shareDamage()
		err := r.mirrorCommand(func(c *mirrors.Client) error { return c.Create(r.ctx, spec, false) })
		if r.logf("create the mirror: error %v", err); errors.Is(err, kerr.DuplicateResource) {
			return nil
		}
		return err
	})
	if err == nil {
		m.begin()
	}
}

// begin adds a mirror that has been created to the history, and watches it until the audit.
func (m *mirror) begin() {
	r := m.destination
	r.history.update(func() { r.mirror = m })
	r.watchers.Go(func() {
		c := r.newClient()
		defer c.close()
		for pause := 100 * time.Millisecond; !r.stepsEnded.Load() && r.sleep(max(pause, r.jumpLeft())); pause = min(2*pause, mirrorSync/2) {
			_, _ = m.look(c) // the next look tries again
		}
	})
}

// shareDamage ends the demands on the destination if damage to the source has exceeded the budget.
func (m *mirror) shareDamage() {
	if m.source.history.isBeyondBudget() {
		m.destination.history.noteDamage(true, false)
	}
}

// look asks each broker for the mirrored partitions that it leads. It adds new ones to the history,
// and checks their problems. After an error it returns what the other brokers have said.
func (m *mirror) look(c *client) (rows map[*partition]protocol.MirrorPartition, err error) {
	m.shareDamage()
	rows = map[*partition]protocol.MirrorPartition{}
	for _, broker := range c.machines[:c.brokers] {
		resp, callErr := call[*protocol.DescribeMirrorsResponse](c, broker.id, &protocol.DescribeMirrorsRequest{Mirror: mirrorName})
		if err = errors.Join(err, callErr); callErr != nil || len(resp.Mirrors) == 0 {
			continue
		}
		for _, row := range resp.Mirrors[0].Partitions {
			if row.Phase.IsClaim() { // only raceMirror causes that, and the history lacks its topic
				continue
			}
			if row.Phase == protocol.PhaseTruncating {
				err = errors.Join(err, m.checkTruncating(row))
				continue
			}
			m.noteOrigin(row)
			err = errors.Join(err, m.discover(c, broker.id, row.Topic, row.Partition))
			if p := m.partition(row.Topic, row.Partition); p != nil {
				rows[p] = row
				c.history.update(func() { p.mirrored.reportedMiss = p.mirrored.reportedMiss || row.MissedTombstones })
				m.checkProblem(p, row)
			}
		}
	}
	c.history.update(c.history.inherit)
	return rows, err
}

var errTruncating = errors.New("the replicas of a partition are being truncated")

// checkTruncating returns errTruncating. It ends the execution without a verdict if tiered storage
// has got records beyond the cut since a reversal was planned: an administrator deletes the topic.
func (m *mirror) checkTruncating(row protocol.MirrorPartition) error {
	r := m.destination
	if strings.Contains(row.Message, replica.ErrCutIsTiered.Error()) && !r.topic(row.Topic).alwaysHad("remote.storage.enable", "false") {
		r.logf("%s The run ends here", row.Message)
		r.end()
	}
	return errTruncating
}

// originOf returns the partition of the source that one of the destination copies. It returns nil
// if the history does not have that. The history is locked.
func (m *mirror) originOf(topic string, index int32) *partition {
	first, t := m.origins[topic], m.source.topics[topic]
	if first == nil && len(t.partitions) > 0 { // a mirror has created it since
		first = t.partitions[0]
	}
	if first == nil || first.deleted && !m.found[topic] {
		return nil
	}
	for _, p := range slices.Backward(m.source.history.partitions) {
		if p.topicID == first.topicID && p.index == index {
			return p
		}
	}
	return nil
}

// noteOrigin corrects the origin of a topic that is not in the history yet. A broker of the source
// that is cut off may have shown the mirror one that is deleted.
func (m *mirror) noteOrigin(row protocol.MirrorPartition) {
	m.source.history.update(func() {
		for _, p := range m.source.history.partitions {
			if !m.found[row.Topic] && p.deleted && !p.reversed && p.index == 0 && uuid.UUID(p.topicID).String() == row.SourceTopicID {
				m.origins[row.Topic] = p
			}
		}
	})
}

// discover adds a partition that a broker mirrors to the history, if it is the next one of its
// topic or has been reversed.
func (m *mirror) discover(c *client, broker int32, topic string, index int32) error {
	if topic == records.SchemasTopic || m.partition(topic, index) != nil { // see inheritSchemas
		return nil
	}
	states, err := c.metadata(broker)
	t := c.topic(topic)
	for id := range states {
		c.history.update(func() {
			from, known := m.originOf(topic, index), len(t.partitions)
			if id.topicName == topic && id.index == index && from != nil && (int(index) == known || int(index) < known && t.partitions[index].reversed) {
				t.addMirroredLocked(m, id.topicID, from)
				m.found[topic] = true
			}
		})
	}
	return err
}

// checkProblem fails the run if a partition reports a problem whose cause did not occur.
func (m *mirror) checkProblem(p *partition, row protocol.MirrorPartition) {
	from := p.mirrored.from
	justified := get(p.topic.history, func() bool {
		switch row.Problem {
		case protocol.SourceTruncated:
			return p.mirrored.sourceMayTruncate() || from.deleted || len(p.corruptEpochs)+len(from.corruptEpochs) > 0
		case protocol.SourceRecreated:
			return from.deleted || m.source.history.beyondBudget
		case protocol.SourceDeleted:
			return from.deleted || from.mayStartAfter(max(row.End, 0)) || p.mirrored.mayMissMarkers() || p.mirrored.sourceMayTruncate()
		case protocol.MissedTombstones:
			return p.mirrored.mayReportMiss()
		case protocol.SourceStale:
			return from.mirrored != nil
		}
		return true
	})
	if !justified {
		m.destination.fail("mirror-halted", "the source of %v is sound, but node %d reports %s: %s", p, row.Leader, row.Problem, row.Message)
	}
}

// sourceKeys are the APIs that a mirror may send to its source. None changes anything.
var sourceKeys = []kmsg.Key{
	kmsg.ApiVersions, kmsg.Metadata, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.DescribeConfigs, kmsg.DescribeACLs, kmsg.FindCoordinator,
	kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.OffsetFetch, kmsg.DescribeShareGroupOffsets,
	kmsg.SASLHandshake, kmsg.SASLAuthenticate,
}

// checkSourceRequest is called for each request that a node sends to another cluster.
func (m *machine) checkSourceRequest(key kmsg.Key) error {
	if !slices.Contains(sourceKeys, key) {
		m.cluster.fail("mirror-writes", "node %d sends %s to the source", m.id, key.Name())
	}
	return nil
}

// pauseMirror pauses a mirror "for" some time.
func pauseMirror(r *run, s step) {
	r.withMirror(func(_ *mirror, c *client) {
		c.alterMirror(protocol.PauseMirror)
		r.sleep(s.duration("for"))
		c.alterMirror(protocol.ResumeMirror)
	})
}

// alterMirror insists on an operation that needs only the mirror's name.
func (c *client) alterMirror(op protocol.MirrorOp) {
	c.admin(&protocol.AlterMirrorRequest{Op: op, Spec: protocol.MirrorSpec{Name: mirrorName}}, kerr.ResourceNotFound)
}

// skipDeleted runs `ottla mirror resume --skip-deleted` whenever that applies, "for" some time.
func skipDeleted(r *run, s step) {
	r.withMirror(func(m *mirror, _ *client) {
		r.during(s, time.Second, func() bool {
			_ = r.mirrorCommand(func(c *mirrors.Client) error { // the next one tries again
				described, err := c.Describe(r.ctx, mirrorName)
				if skip := described.Skippable(); len(skip) > 0 {
					r.history.update(func() { m.skipped = true })
					err = c.Resume(r.ctx, mirrorName, skip)
					r.logf("skip the deleted records of %d partitions: error %v", len(skip), err)
				}
				return err
			})
			return true
		})
	})
}

// expectProblem waits until partition 0 of a topic has a "problem", or none, and then until it has
// all records of its source. By that a script shows that it has met the case that it is about. The
// problem has to stay "for" some time.
func expectProblem(r *run, s step) {
	r.withMirror(func(m *mirror, c *client) {
		look := func() (row protocol.MirrorPartition, ok bool, err error) {
			rows, err := m.look(c)
			row, ok = rows[r.topic(s.text("topic")).partition(0)]
			return row, ok, err
		}
		_ = r.retry(fmt.Sprint(s), func() error {
			row, ok, err := look()
			if !ok || string(row.Problem) != s.text("problem") || row.Problem == "" && row.End != row.SourceEnd {
				return errors.Join(err, fmt.Errorf("it is %+v", row))
			}
			return nil
		})
		for end := time.Now().Add(s.duration("for")); time.Now().Before(end) && r.sleep(mirrorSync/2); {
			if row, ok, _ := look(); ok && string(row.Problem) != s.text("problem") {
				r.fail("mirror-resumed", "the cause of %s has not gone, but the partition is %+v", s.text("problem"), row)
			}
		}
	})
}

// trimToCopy has the source delete exactly the records that the copy has of partition 0 of a topic.
// That leaves the mirror nothing to compare.
func trimToCopy(r *run, s step) {
	r.withMirror(func(m *mirror, c *client) {
		rows, _ := m.look(c) // without the partition's row the step does nothing
		p := m.partition(s.text("topic"), 0)
		if row := rows[p]; row.Phase == protocol.PhaseMirroring && row.End > 0 {
			source := m.source.newClient()
			defer source.close()
			_ = source.deleteBefore(p.mirrored.from, row.End) // it logs the error
		}
	})
}

// raiseEpoch holds so many elections that the leader epoch of partition 0 of a topic rises "by" a
// number. It gives up after a few seconds.
func raiseEpoch(r *run, s step) {
	c, p := r.newClient(), r.topic(s.text("topic")).partition(0)
	defer c.close()
	goal, end := r.history.lastSeen(p).epoch+int32(s.int("by")), time.Now().Add(5*time.Second)
	for r.history.lastSeen(p).epoch < goal && time.Now().Before(end) && r.sleep(5*time.Millisecond) {
		states, _ := c.metadata(c.bootstrap) // any error costs one election
		if state := states[p.partitionID]; len(state.isr) > 1 {
			next := slices.Index(state.replicas, state.leader) + 1
			_, _ = callAny[kmsg.Response](c, reassignment(p.topicName, 0, rotated(state.replicas, next)))
			_, _ = callAny[kmsg.Response](c, election(preferredElection, p.topicName, 0))
		}
	}
	r.logf("%v has leader epoch %d", p, r.history.lastSeen(p).epoch)
}
