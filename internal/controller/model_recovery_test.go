package controller

import (
	"slices"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica/state"
)

// shorten takes records off the disk of a broker that is down, synced ones too. The broker notices
// it if the disk is corrupt, and not if it is an old copy.
func (b *broker) shorten(records int, noticed bool) {
	records = min(records, len(b.disk.log))
	if !b.m.recovery || b.up || b.disk.failed || records == 0 || !b.m.bears(b, true) {
		return
	}
	b.disk.truncate(b.disk.end() - int64(records))
	b.disk.recover()
	b.disk.clean, b.disk.hw, b.disk.incomplete = -1, min(b.disk.hw, b.disk.end()), b.disk.incomplete || noticed
}

func (b *broker) copyDisk() {
	if b.m.recovery && !b.disk.failed {
		b.snapshot = new(b.disk)
		b.snapshot.log = slices.Clone(b.disk.log)
	}
}

// restoreDisk rolls the disk of a broker that is down back. Unlike after shorten, it may then have
// records that were truncated since.
func (b *broker) restoreDisk() {
	if b.snapshot == nil || b.snapshot.dir != b.disk.dir || b.up || b.disk.failed || !b.m.bears(b, true) {
		return
	}
	b.disk, b.snapshot = *b.snapshot, nil
	b.disk.recover()
	b.disk.clean, b.disk.synced = -1, b.disk.end()
}

// followLineage does what replica.Partition does before its state takes a registration.
func (b *broker) followLineage(now *metadata.Partition) {
	switch hw := b.p.HighWatermark(); {
	case now.Leader != b.id || now.Lineage.IsOf(now.LeaderEpoch):
		b.lineage = nil
	case now.LeaderEpoch > b.p.Registration().LeaderEpoch:
		l := &metadata.Lineage{LeaderEpoch: now.LeaderEpoch}
		for _, r := range b.disk.log[max(hw-1-b.disk.start, 0):] {
			l.Epochs = append(l.Epochs, r.epoch)
		}
		if l.Epochs, b.lineage = slices.Compact(l.Epochs), nil; b.m.recovery && hw < b.disk.end() && l.HasGap() {
			b.lineage = l
		}
	}
}

// reportLogEnd takes part in a leader recovery if the broker knows of one, or reports its lineage.
func (b *broker) reportLogEnd() {
	if b.p == nil || b.p.Registration().Leader >= 0 && b.lineage == nil || !b.m.recovery {
		return
	}
	if p := b.image.PartitionByName(modelTopic, 0); b.lineage == nil && b.m.disks != state.NobodyWaits &&
		(b.disk.incomplete || !slices.Contains(slices.Concat(p.ISR, p.ELR, p.LastKnownELR), b.id)) {
		b.disk.synced = b.disk.end() // see replica.Partition.mustSyncToReport
	}
	end := protocol.LogEnd{
		TopicID: b.image.TopicByName(modelTopic).ID, LeaderEpoch: b.p.Registration().LeaderEpoch,
		StartOffset: b.disk.start, EndOffset: b.disk.end(),
		Incomplete: b.disk.incomplete, DurableAcks: b.m.disks != state.NobodyWaits,
	}
	for i, r := range b.disk.log {
		if i == 0 || r.epoch != b.disk.log[i-1].epoch {
			end.Epochs = append(end.Epochs, protocol.LogEndEpoch{Epoch: r.epoch, StartOffset: b.disk.start + int64(i)})
		}
	}
	if b.lineage != nil {
		end.Epochs = slices.DeleteFunc(end.Epochs, func(e protocol.LogEndEpoch) bool { return !slices.Contains(b.lineage.Epochs, e.Epoch) })
	}
	req := &protocol.ReportLogEndsRequest{BrokerID: b.id, BrokerEpoch: b.epoch, Logs: []protocol.LogEnd{end}}
	b.request(theController, forRecovery, func() func() {
		b.m.takeReport(req)
		return func() {}
	})
}

// takeReport hands a report to the controller. A recovery promises nothing in one case: it has
// timed out, and a member that did report has lost records without noticing.
func (m *model) takeReport(req *protocol.ReportLogEndsRequest) {
	was := m.partition()
	m.ask(req)
	if was.Leader >= 0 || m.partition().Leader < 0 {
		return
	}
	reports := m.world.recoveries[topicpartition.ByID{TopicID: req.Logs[0].TopicID}].reports
	absent, deceived := false, false
	for _, id := range slices.Concat(was.ELR, was.LastKnownELR) {
		r, reported := reports[id]
		b := m.img.Broker(id)
		dir, _ := was.Directory(id)
		if !reported || b == nil || b.Epoch != r.brokerEpoch || b.Fenced || b.InControlledShutdown || !b.HasLogDir(dir) {
			absent = true
		} else if m.lossy&(1<<id) != 0 && !r.Incomplete && r.DurableAcks {
			deceived = true
		}
	}
	m.uncleanly = m.uncleanly || absent && deceived
}
