package controller

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica/state"
	"ottla/internal/storage/leaderepoch"
)

// A broker of a model. Its methods do what packages broker and replica do around a state.Partition.
type broker struct {
	m    *model
	id   int32
	disk disk
	// spare is what the other log directory says, as disk.clean does. It never fails. See
	// modelOptions.logDirs.
	spare int64
	// snapshot is an old copy of disk; nil if none was taken.
	snapshot *disk
	seen     int // entries of the metadata log that it has, but for the first
	process
}

// A process is what a broker forgets when it ends.
type process struct {
	up          bool
	stopping    bool // it asks for a controlled shutdown
	offline     bool // the disk has failed since the process began
	incarnation uuid.UUID
	previous    int64             // broker epoch of the process before, if that was shut down cleanly; else -1
	epoch       int64             // broker epoch; -1 until it is registered
	image       *metadata.Image   // the metadata applied last
	p           *state.Partition  // nil until the metadata has this process's registration
	proposals   []*state.Proposal // for the controller, which has not answered them yet
	lineage     *metadata.Lineage // of its leadership, until the metadata has it
	under       [purposes]int     // number of the request under way for each purpose; 0 for none
}

// start starts a process with what is on the disk.
func (b *broker) start() {
	if b.up {
		return
	}
	b.m.started++
	b.process = process{
		up: true, incarnation: uuid.UUID{0: 7, 14: byte(b.m.started >> 8), 15: byte(b.m.started)},
		previous: b.disk.clean, epoch: -1, image: b.m.log[b.seen],
	}
	if b.m.logDirs > 1 {
		if b.disk.failed || b.spare < b.previous {
			b.previous = b.spare
		}
		b.spare = -1
	}
	if !b.disk.failed {
		b.disk.clean = -1
	}
}

// failDisk has the disk fail, and lose up to so many records that were not flushed. The process
// goes on with the other log directory.
func (b *broker) failDisk(lose int) {
	if b.m.logDirs < 2 || b.disk.failed {
		return
	}
	if !b.up {
		// The next start cannot tell any more that the last process ended well.
		if b.disk.failed = b.m.bears(b, false); !b.disk.failed {
			b.m.say("this would be one failure too many")
		}
		return
	}
	lose = min(lose, int(b.disk.end()-b.disk.synced))
	if !b.m.bears(b, lose > 0 && b.m.disks == state.NobodyWaits) {
		b.m.say("this would be one failure too many")
		return
	}
	b.p, b.proposals, b.under[forRecords], b.under[forPartitions], b.offline = nil, nil, 0, 0, true
	b.disk.truncate(b.disk.end() - int64(lose))
	b.disk.recover()
	b.disk.synced, b.disk.failed = b.disk.end(), true
}

// mendDisk brings the disk back, for the next process.
func (b *broker) mendDisk() {
	if !b.up {
		b.disk.failed = false
	}
}

// crash ends the process, and loses up to so many records that were not flushed.
func (b *broker) crash(lose int) {
	if !b.up {
		return
	}
	lose = min(lose, int(b.disk.end()-b.disk.synced))
	if b.disk.failed {
		lose = 0
	} else if !b.m.bears(b, lose > 0 && b.m.disks == state.NobodyWaits) {
		b.m.say("this would be one failure too many")
		return
	}
	b.process = process{}
	b.disk.truncate(b.disk.end() - int64(lose))
	b.disk.recover()
}

// replaceDisk puts an empty disk into a broker that is down.
func (b *broker) replaceDisk() {
	if b.up || !b.m.bears(b, true) {
		return
	}
	b.disk = emptyDisk(dir(b.id, b.disk.dir[15]+1))
	b.m.emptied = true
}

// request sends a request. receive takes it in at the receiver and returns what the sender does
// with the answer. Answers that come after the next request for the same purpose are passed over,
// as their connection is closed.
func (b *broker) request(to int32, about purpose, receive func() (answered func())) {
	m := b.m
	m.requests++
	number := m.requests
	b.under[about] = number
	m.send(b.id, to, about, func() {
		if to != theController && !m.brokers[to].up {
			m.say("%d is down", to)
			return
		}
		answered := receive()
		m.send(to, b.id, about, func() {
			if b.under[about] == number {
				b.under[about] = 0
				answered()
			}
		})
	})
}

// heartbeat sends a heartbeat, or registers the broker.
func (b *broker) heartbeat() {
	if !b.up {
		return
	}
	if b.epoch < 0 {
		b.register()
		return
	}
	b.assignDir()
	req := heartbeatOf(b.id, b.epoch, b.image.Offset)
	req.WantShutdown = b.stopping
	if b.offline {
		req.OfflineLogDirs = [][16]byte{b.disk.dir}
	}
	b.request(theController, forHeartbeats, func() func() {
		resp := b.m.ask(req).(*kmsg.BrokerHeartbeatResponse)
		return func() {
			switch {
			case resp.ErrorCode != 0:
				b.m.say("%d: %s", b.id, codeName(resp.ErrorCode))
				b.epoch = -1
			case resp.ShouldShutdown:
				b.flush()
				if b.spare = b.epoch; !b.disk.failed {
					b.disk.synced, b.disk.clean = b.disk.end(), b.epoch
				}
				b.process = process{}
			}
		}
	})
}

func (b *broker) register() {
	req := registrationOf(b.id, 0)
	req.IncarnationID, req.PreviousBrokerEpoch, req.LogDirs = b.incarnation, b.previous, [][16]byte{b.disk.dir}
	if b.m.recovery {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: protocol.FeatureOttla, MaxSupportedVersion: int16(protocol.OttlaVersionLatest)})
	}
	if b.m.logDirs > 1 {
		req.LogDirs = append(req.LogDirs, dir(b.id, 0))
	}
	if b.disk.failed && !b.offline {
		req.LogDirs = req.LogDirs[1:]
	}
	b.request(theController, forHeartbeats, func() func() {
		resp := b.m.ask(req).(*kmsg.BrokerRegistrationResponse)
		return func() {
			if resp.ErrorCode != 0 {
				b.m.say("%d: %s", b.id, codeName(resp.ErrorCode))
				return
			}
			b.epoch = resp.BrokerEpoch
		}
	})
}

// follow applies the metadata up to its end, or so many further entries of it.
func (b *broker) follow(entries int) {
	if !b.up {
		return
	}
	last := len(b.m.log) - 1
	if entries == 0 {
		b.seen = max(last-1, b.seen)
		entries = 1
	}
	for ; entries > 0 && b.seen < last; entries-- {
		b.seen++
		b.apply(b.m.log[b.seen])
	}
}

func (b *broker) apply(img *metadata.Image) {
	was := b.image.PartitionByName(modelTopic, 0)
	b.image = img
	registered, now := img.Broker(b.id), img.PartitionByName(modelTopic, 0)
	if now == nil || b.p == nil && (registered == nil || registered.Incarnation != b.incarnation) {
		return
	}
	if !slices.Contains(now.Replicas, b.id) { // its replica is deleted
		b.p, b.proposals, b.under[forRecords], b.under[forPartitions] = nil, nil, 0, 0
		failed := b.disk.failed
		b.disk = emptyDisk(b.disk.dir)
		b.disk.failed = failed
		return
	}
	if b.disk.failed {
		return
	}
	if b.p == nil {
		was = nil
		b.p = state.New(b.id, max(b.disk.hw, b.disk.start), b.disk.end())
	}
	b.disk.incomplete = b.disk.incomplete && !slices.Contains(now.ISR, b.id)
	if now.Leader == b.id {
		b.disk.epochs, _ = b.disk.epochs.Assign(now.LeaderEpoch, b.disk.end())
	}
	b.followLineage(now)
	env := b.env()
	r := state.Registration{Replicas: now.Replicas, ISR: now.ISR, Leader: now.Leader, LeaderEpoch: now.LeaderEpoch, PartitionEpoch: now.PartitionEpoch}
	r.HasELR = len(now.ELR)+len(now.LastKnownELR) > 0 && b.image.OttlaVersion() > 0
	b.p.Become(r, b.disk.end(), b.disk.synced, &env)
	if now != was && now.Leader == b.id && now.LeaderRecoveryState == metadata.Recovering { // nothing is left to recover
		b.propose(&state.Proposal{ISR: now.ISR, LeaderEpoch: now.LeaderEpoch, PartitionEpoch: now.PartitionEpoch})
	}
	b.recheck()
}

// assignDir tells the controller in which log directory the replica is, unless it knows.
func (b *broker) assignDir() {
	registered := b.image.Broker(b.id)
	if b.p == nil && (!b.disk.failed || registered == nil || registered.Incarnation != b.incarnation) {
		return
	}
	named, here := b.image.PartitionByName(modelTopic, 0).Directory(b.id)
	id := b.disk.dir
	if b.disk.failed && !b.offline { // the id of a missing disk is not known
		id = uuid.LostDir
	}
	if !here || named == id || id == uuid.LostDir && !named.IsReserved() {
		return
	}
	topic := b.image.TopicByName(modelTopic).ID
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = b.id, b.epoch
	req.Directories = []kmsg.AssignReplicasToDirsRequestDirectory{{ID: id, Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{
		{TopicID: topic, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{}}},
	}}}
	b.request(theController, forPlaces, func() func() {
		b.m.ask(req)
		return func() {}
	})
}

func (b *broker) env() state.Env {
	return state.Env{Now: b.m.now.UnixMilli(), LagMax: modelLagMax, MinISR: b.minISR(), Disks: b.m.disks, AwaitsLineage: b.lineage != nil, Eligible: func(id int32, epoch int64) bool {
		other := b.image.Broker(id)
		dir, _ := b.image.PartitionByName(modelTopic, 0).Directory(id)
		return other != nil && !other.Fenced && !other.InControlledShutdown && (epoch < 0 || epoch == other.Epoch) && other.HasLogDir(dir)
	}}
}

// minISR returns min.insync.replicas, as far as the broker knows.
func (b *broker) minISR() int {
	n, _ := strconv.Atoi(b.image.Config(metadata.TopicResource(modelTopic))[minISRKey])
	return n
}

// serves returns the error for a request in a leader epoch that only the leader answers.
func (b *broker) serves(epoch int32) error {
	switch {
	case b.p == nil:
		return kerr.UnknownTopicOrPartition
	case epoch < b.p.Registration().LeaderEpoch:
		return kerr.FencedLeaderEpoch
	case epoch > b.p.Registration().LeaderEpoch:
		return kerr.UnknownLeaderEpoch
	case b.p.Role() != state.Leader:
		return kerr.NotLeaderForPartition
	}
	return nil
}

// produce appends a record if the broker leads, whether or not others follow it.
func (b *broker) produce(acksAll bool) {
	switch {
	case b.p == nil || b.p.Role() != state.Leader:
		b.m.say("%d: %s", b.id, kerr.NotLeaderForPartition.Message)
		return
	case acksAll && b.p.UnderMinISR(b.minISR()):
		b.m.say("%d: %s", b.id, kerr.NotEnoughReplicas.Message)
		return
	}
	b.disk.append(written{b.p.Registration().LeaderEpoch, b.m.records})
	b.m.records++
	if acksAll && b.m.disks != state.NobodyWaits {
		b.p.Want(b.disk.end())
	}
	env := b.env()
	b.p.Appended(b.disk.end(), &env)
	b.propose(b.p.Release(&env))
}

// flush syncs the log, and writes the high watermark's checkpoint.
func (b *broker) flush() {
	if b.p == nil {
		return
	}
	b.disk.synced = b.disk.end()
	env := b.env()
	b.p.Synced(b.disk.synced, &env)
	b.disk.hw = b.p.HighWatermark()
}

// deleteRecords deletes all records that are safe, if the broker leads.
func (b *broker) deleteRecords() {
	if b.p != nil && b.p.Role() == state.Leader {
		b.disk.deleteBefore(b.promises())
	}
}

// tellEnd answers ListOffsets for a consumer.
func (b *broker) tellEnd() {
	switch {
	case b.p == nil || b.p.Role() != state.Leader:
		b.m.say("%d: %s", b.id, kerr.NotLeaderForPartition.Message)
	case !b.knowsEnd():
		b.m.say("%d: %s", b.id, kerr.OffsetNotAvailable.Message)
	default:
		b.m.say("%d: the log ends at %d", b.id, b.p.HighWatermark())
	}
}

// knowsEnd reports whether a leader knows of all records that consumers may have seen.
func (b *broker) knowsEnd() bool { return b.p.HighWatermark() >= b.p.EpochStart() }

func (b *broker) shrink() {
	if b.p != nil {
		env := b.env()
		b.propose(b.p.Shrink(&env))
		b.recheck()
	}
}

func (b *broker) recheck() {
	env := b.env()
	b.p.Recheck(&env)
	b.propose(b.p.Expand(&env))
	b.propose(b.p.Release(&env))
}

func (b *broker) propose(p *state.Proposal) {
	if p != nil {
		b.proposals = append(b.proposals, p)
	}
}

// sendProposal asks the controller for the in-sync set that was proposed first.
func (b *broker) sendProposal() {
	if len(b.proposals) == 0 {
		return
	}
	proposal := b.proposals[0]
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version = req.MaxVersion()
	req.BrokerID, req.BrokerEpoch = b.id, b.epoch
	p := kmsg.NewAlterPartitionRequestTopicPartition()
	p.LeaderEpoch, p.PartitionEpoch = proposal.LeaderEpoch, proposal.PartitionEpoch
	for _, id := range proposal.ISR {
		p.NewEpochISR = append(p.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: id, BrokerEpoch: proposal.BrokerEpoch(id)})
	}
	topic := kmsg.NewAlterPartitionRequestTopic()
	topic.TopicID, topic.Partitions = b.image.TopicByName(modelTopic).ID, append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	b.request(theController, forPartitions, func() func() {
		resp := b.m.ask(req).(*kmsg.AlterPartitionResponse)
		return func() {
			if resp.ErrorCode != 0 {
				b.m.say("%d: %s", b.id, codeName(resp.ErrorCode))
				return // it will be sent again
			}
			b.answered(proposal, &resp.Topics[0].Partitions[0])
		}
	})
}

func (b *broker) answered(proposal *state.Proposal, now *kmsg.AlterPartitionResponseTopicPartition) {
	if now.ErrorCode != 0 {
		b.m.say("%d: %s", b.id, codeName(now.ErrorCode))
	}
	verdict := state.VerdictOf(kerr.ErrorForCode(now.ErrorCode))
	if verdict == state.Unanswered {
		return
	}
	b.proposals = b.proposals[1:] // the request under way was about the first
	switch verdict {
	case state.Accepted:
		env := b.env()
		b.p.Committed(state.Registration{Replicas: b.p.Registration().Replicas, ISR: now.ISR, Leader: now.LeaderID, LeaderEpoch: now.LeaderEpoch, PartitionEpoch: now.PartitionEpoch}, &env)
		b.recheck()
	case state.Declined:
		b.p.Refused(proposal)
	}
}

func codeName(code int16) string {
	var e *kerr.Error
	if errors.As(kerr.ErrorForCode(code), &e) {
		return e.Message
	}
	return "no error"
}

func (b *broker) String() string {
	text := fmt.Sprintf("%d: ", b.id)
	switch {
	case !b.up:
		text += "down"
	case !slices.Contains(b.image.PartitionByName(modelTopic, 0).Replicas, b.id):
		text += "no replica"
	case b.p == nil:
		text += "starting"
	default:
		text += fmt.Sprintf("%s in epoch %d, high watermark %d", b.p.Role(), b.p.Registration().LeaderEpoch, b.p.HighWatermark())
		if b.p.Role() == state.Leader {
			if b.m.disks == state.AcksAllWaits {
				text += fmt.Sprintf(", durable %d", b.p.DurableOffset())
			}
			text += fmt.Sprintf(", isr %v", b.p.Registration().ISR)
		}
		if q := b.p.Proposed(); q != nil {
			text += fmt.Sprintf(", proposes %v", q.ISR)
		}
	}
	return text + ", log" + b.disk.String()
}

// A written record has a number instead of a content.
type written struct {
	epoch  int32
	number int
}

// A disk is what is left of a broker after a crash.
type disk struct {
	dir    uuid.UUID // id of the log directory
	start  int64     // log start offset
	log    []written // from start on
	synced int64     // a crash loses no record below it
	hw     int64     // high watermark, as of the last flush
	failed bool      // nobody can read it
	clean  int64     // broker epoch of a process that was shut down cleanly, or -1
	epochs leaderepoch.Cache
	// incomplete: the broker knows that the log has lost records, and it was not in sync since.
	incomplete bool
}

func emptyDisk(dir uuid.UUID) disk { return disk{dir: dir, clean: -1} }

func (d *disk) end() int64 { return d.start + int64(len(d.log)) }

func (d *disk) append(r written) {
	d.epochs, _ = d.epochs.Assign(r.epoch, d.end())
	d.log = append(d.log, r)
}

// truncate cuts the log to end at an offset.
func (d *disk) truncate(to int64) {
	d.epochs, _ = d.epochs.TruncateEnd(min(to, d.end()))
	if to < d.end() {
		d.start = min(d.start, to)
		d.log = d.log[: to-d.start : to-d.start] // whoever holds a slice of it keeps the records
		d.synced = min(d.synced, to)
	}
}

// beginAt empties the log and has it begin at an offset.
func (d *disk) beginAt(offset int64) {
	d.start, d.log, d.synced, d.epochs = offset, nil, offset, nil
}

func (d *disk) deleteBefore(offset int64) {
	if offset > d.start {
		d.log = d.log[offset-d.start:]
		d.start, d.synced = offset, max(d.synced, offset)
		d.epochs, _ = d.epochs.TruncateStart(offset)
	}
}

// recover derives the leader epochs from the log, as a start does after a crash.
func (d *disk) recover() {
	d.epochs = nil
	for i, r := range d.log {
		d.epochs, _ = d.epochs.Assign(r.epoch, d.start+int64(i))
	}
}

// String returns the records as letters, each behind the first of its leader epoch: 0:ab 3:c.
func (d *disk) String() string {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	var out strings.Builder
	if d.start > 0 {
		fmt.Fprintf(&out, " from %d", d.start)
	}
	epoch := int32(-1)
	for _, r := range d.log {
		if r.epoch != epoch {
			epoch = r.epoch
			fmt.Fprintf(&out, " %d:", epoch)
		}
		out.WriteByte(letters[r.number%len(letters)])
	}
	return out.String()
}
