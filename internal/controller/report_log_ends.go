package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// Leader recovery elects a leader for a partition whose ISR and ELR have no replica that can lead,
// as after a crash of all replicas (KIP-966's unclean recovery). The metadata is the question: a
// broker that sees such a partition reports the end of its log, and repeats that until there is a
// leader. So a new controller needs nothing from the old one, and no timer: each report has the
// [ballot] counted again. An unclean election uses the same reports.

// A recovery has the reports about one partition in one leader epoch.
type recovery struct {
	leaderEpoch int32
	reports     map[int32]report // by broker
	intact      bool             // a replica was elected that does not know of a loss
}

// recoveries are those under way, and those whose election is not committed yet. They are not in
// the metadata: after a change of the controller they start again.
type recoveries map[topicpartition.ByID]*recovery

// prune drops the recoveries that a committed image has ended.
func (rs recoveries) prune(committed *metadata.Image) {
	maps.DeleteFunc(rs, func(id topicpartition.ByID, r *recovery) bool {
		p := committed.Partition(id.TopicID, id.Partition)
		return p == nil || p.LeaderEpoch > r.leaderEpoch
	})
}

// electedIntact reports whether a recovery has ended a leader epoch by electing an intact replica.
func (rs recoveries) electedIntact(id topicpartition.ByID, leaderEpoch int32) bool {
	r := rs[id]
	return r != nil && r.leaderEpoch == leaderEpoch && r.intact
}

// recoversLeaders reports whether leader recovery is in force. If not, the last leader is elected.
func (t *turn) recoversLeaders() bool { return t.elr() && t.image().AllOttla() }

// awaitsRelease reports whether a partition with min.insync.replicas=1 keeps a second member, see
// [change.keepsMembers]. Without durable acks a recovery needs all members, and would only wait for
// one more.
func (t *turn) awaitsRelease() bool {
	return t.image().AllOttla() && t.setting("ottla.acks.durable", metadata.ClusterDefaults) == "true"
}

// reportLogEnds notes a broker's logs, and elects leaders for the partitions that can have one now.
// It also grants withdrawals and records lineages, which need no ELR.
func (t *turn) reportLogEnds(req *protocol.ReportLogEndsRequest) answer {
	resp := new(protocol.ReportLogEndsResponse)
	err := t.checkBroker(req.BrokerID, req.BrokerEpoch)
	if err == nil && !t.image().AllOttla() {
		err = refuse(kerr.UnsupportedVersion, "%s", t.image().WhyNotAllOttla("Reports of log ends"))
	}
	if err != nil {
		resp.ErrorCode, _ = codeOf(err)
		return reply(resp)
	}
	for _, log := range req.Logs {
		topic := t.image().Topic(log.TopicID)
		if topic == nil {
			continue
		}
		p := topic.Partition(log.Partition)
		switch {
		case p == nil || p.LeaderEpoch != log.LeaderEpoch:
		case p.Leader == metadata.NoLeader:
			if t.recoversLeaders() && slices.Contains(p.Replicas, req.BrokerID) {
				t.noteReport(topic, report{req.BrokerID, req.BrokerEpoch, t.now, log})
			}
		case log.Withdraws:
			if p.PartitionEpoch == log.PartitionEpoch {
				t.withdrawReplica(topic, log.Partition, req.BrokerID)
			}
		case p.Leader == req.BrokerID && !p.Lineage.IsOf(p.LeaderEpoch):
			lineage := &metadata.Lineage{LeaderEpoch: p.LeaderEpoch}
			for _, e := range log.Epochs {
				lineage.Epochs = append(lineage.Epochs, e.Epoch)
			}
			t.emit(metadata.LineageRecord(topic.ID, log.Partition, lineage))
		}
	}
	return reply(resp)
}

// noteReport adds a report to the recovery of a partition without a leader, and counts the ballot.
func (t *turn) noteReport(topic *metadata.Topic, latest report) {
	id := topicpartition.ByID{TopicID: topic.ID, Partition: latest.Partition}
	r := t.recoveries[id]
	if r == nil || r.leaderEpoch != latest.LeaderEpoch {
		r = &recovery{leaderEpoch: latest.LeaderEpoch, reports: map[int32]report{}}
		t.recoveries[id] = r
	}
	if last, ok := r.reports[latest.broker]; ok && last.brokerEpoch == latest.brokerEpoch {
		latest.since = last.since
	}
	r.reports[latest.broker] = latest.within(topic.Partition(id.Partition).Lineage)
	t.recoverLeader(topic, id.Partition, r)
}

// recoverLeader elects the best log, unless the partition has to wait for more reports.
func (t *turn) recoverLeader(topic *metadata.Topic, id int32, r *recovery) {
	c := t.change(topic, id)
	b, due := t.ballot(c, r)
	if winner, ok := b.winner(); ok && (!due || b.waited >= b.timeout) {
		c.recovered, r.intact = winner.broker, !winner.Incomplete
		t.emit(c.record())
		return
	}
	late := slices.ContainsFunc(b.reports, func(r report) bool { return t.now.Sub(r.since) >= uncleanWait })
	if c.mode == electUnclean && len(c.running()) > 0 && (b.heard(c.running()) || late) {
		c.awaitsReports, c.best = false, b.bestOfAll(c.running())
		t.emit(c.record())
	}
}

// uncleanWait is how long an unclean election waits for the report of a replica that runs. A
// healthy broker reports within a second, also to a new controller.
const uncleanWait = 3 * time.Second

// useReports has an unclean election that cannot wait choose by the reports that have arrived.
// Without that of the first running replica it elects that one, as Apache Kafka does:
// `ottla partition elect` has put the best log there.
func (t *turn) useReports(c *change) {
	c.awaitsReports = false
	r, running := t.recoveries[topicpartition.ByID{TopicID: c.topicID, Partition: c.id}], c.running()
	if r == nil || r.leaderEpoch != c.was.LeaderEpoch || len(running) == 0 {
		return
	}
	if b, _ := t.ballot(c, r); b.heard(running[:1]) {
		c.best = b.bestOfAll(running)
	}
}

// ballot returns the reports about a partition that count now. due says that the report of a broker
// in service is about to come.
func (t *turn) ballot(c *change, r *recovery) (b ballot, due bool) {
	b = ballot{
		replicas: c.replicas, members: slices.Concat(c.isr, c.elr, c.lastKnown), minISR: c.minISR(),
		timeout: t.config.Duration("ottla.leader.recovery.timeout.ms"), reversing: c.was.Mirrored.MayEmptySomeReplicas(),
	}
	for _, broker := range c.replicas {
		// A report counts while the process that sent it is in service: only that one has the log.
		report, ok := r.reports[broker]
		current := ok && t.active(broker) && t.image().Broker(broker).Epoch == report.brokerEpoch
		switch {
		case current && (report.EndOffset == protocol.NoLog || c.mayLead(broker)):
			b.reports = append(b.reports, report)
		case !current && t.active(broker):
			due = true
		}
	}
	b.waited = b.waitedAt(t.now)
	return b, due
}
