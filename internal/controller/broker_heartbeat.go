package controller

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// brokerHeartbeat prolongs a broker's session and changes its state. A broker that has applied its
// own registration is unfenced. One that wants to stop goes through a controlled shutdown. Source:
// Kafka's ReplicationControlManager.processBrokerHeartbeat,
// BrokerHeartbeatManager.calculateNextBrokerState.
func (t *turn) brokerHeartbeat(req *kmsg.BrokerHeartbeatRequest) answer {
	resp := req.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
	resp.IsFenced = true
	protocol.SetWantsLoad(resp)
	if err := t.checkBroker(req.BrokerID, req.BrokerEpoch); err != nil {
		resp.ErrorCode, _ = codeOf(err)
		return reply(resp)
	}
	if resp.ErrorCode = t.refuseOldBroker(t.image().Broker(req.BrokerID)); resp.ErrorCode != 0 {
		return reply(resp)
	}
	t.raiseRetiredLevel()
	s := t.noteHeartbeat(req)
	t.memory.noteBroker(req.BrokerID, protocol.MemoryLimitsOf(req))
	t.adoptMinISR()
	t.directoriesOffline(req)
	t.directoriesCordoned(req)
	t.reviewSymptoms(req.BrokerID)
	protocol.SetDemotion(resp, t.demotion)
	b := t.image().Broker(req.BrokerID)
	resp.IsCaughtUp = req.CurrentMetadataOffset >= b.Epoch
	switch {
	case req.WantShutdown:
		t.because(shutsDown, b.ID)
	case req.WantFence:
		t.because(wantsFence, b.ID)
	default:
		t.because(inService, b.ID)
	}
	if b.Fenced {
		t.heartbeatFenced(req, resp)
		return reply(resp)
	}
	switch {
	case !req.WantFence && !req.WantShutdown:
		resp.IsFenced = false
	case !req.WantShutdown:
		t.fence(b.ID)
	case !b.InControlledShutdown && t.leads(b.ID):
		resp.IsFenced = false
		if !t.awaitsHeartbeats() { // else the broker asks again
			return t.handOver(b.ID, s, resp)
		}
	case t.stopsNow(b, s):
		t.fenceDeparting(departure{remove: b.ID, unclean: nobody, planned: true})
		resp.ShouldShutdown = true
	default:
		resp.IsFenced = false
	}
	return reply(resp)
}

func (t *turn) heartbeatFenced(req *kmsg.BrokerHeartbeatRequest, resp *kmsg.BrokerHeartbeatResponse) {
	switch {
	case req.WantShutdown:
		resp.ShouldShutdown = true
	case t.sessions.of[req.BrokerID].symptoms.BlocksMetadata(): // it would not learn what it leads
	case t.now.Before(t.sessions.of[req.BrokerID].fencedUntil):
	case !req.WantFence && resp.IsCaughtUp:
		t.unfence(req.BrokerID)
		resp.IsFenced = false
	}
}

// handOver moves the leaderships of a broker that wants to stop. Only when that is committed it is
// known at which offset the metadata names the new leaders.
func (t *turn) handOver(broker int32, s *session, resp kmsg.Response) answer {
	t.shutDown(broker)
	s.shutdownOffset = math.MaxInt64
	count := int64(len(t.emitted))
	return func(offset int64) kmsg.Response {
		s.shutdownOffset = offset + count - 1
		return resp
	}
}

// stopsNow reports whether a broker that wants to stop may: it leads nothing, and all brokers know
// the new leaders. The one that stops must know them too: it has requests to answer that wait for
// records of its partitions.
func (t *turn) stopsNow(b *metadata.Broker, s *session) bool {
	return !t.leads(b.ID) && (!b.InControlledShutdown || min(s.offset, t.sessions.lowestOffset(t.image())) >= s.shutdownOffset)
}

// directoriesOffline moves leaderships away from replicas whose log directory failed.
func (t *turn) directoriesOffline(req *kmsg.BrokerHeartbeatRequest) {
	b := t.image().Broker(req.BrokerID)
	offline := directoryIDs(req.OfflineLogDirs)
	online := make([]uuid.UUID, 0, len(b.LogDirs))
	for _, d := range b.LogDirs {
		if !slices.Contains(offline, d) {
			online = append(online, d)
		}
	}
	if len(online) == len(b.LogDirs) || len(online) == 0 || t.version < protocol.DirectoriesSince {
		return
	}
	t.because(dirFailed, b.ID)
	t.emit(&records.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, LogDirs: online})
	t.elections(departure{remove: b.ID, unclean: nobody}, func(p *metadata.Partition) bool {
		dir, ok := p.Directory(b.ID)
		return ok && slices.Contains(offline, dir) && slices.Contains(p.ISR, b.ID)
	})
}

// directoriesCordoned notes which directories take no new replicas.
func (t *turn) directoriesCordoned(req *kmsg.BrokerHeartbeatRequest) {
	b := t.image().Broker(req.BrokerID)
	if req.CordonedLogDirs == nil || t.version < protocol.CordonedDirsSince {
		return
	}
	cordoned := directoryIDs(req.CordonedLogDirs)
	if b.CordonedLogDirs != nil && slices.Equal(b.CordonedLogDirs, cordoned) {
		return
	}
	t.emit(&records.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, CordonedLogDirs: cordoned})
	if b.Cordoned() {
		t.growTopics() // it may take replicas again
	}
}
