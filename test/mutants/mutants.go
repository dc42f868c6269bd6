package main

// A mutant is a known fault: one piece of source instead of another.
type mutant struct {
	name     string
	file     string // a slash path from the module's root
	old, new string // old stands in the file once
	tests    string // the package whose tests are to find it; empty: that of the file
	test     string // if not empty, only this test of that package is to find it
	script   string // if not empty, only this file in the whole-system test's testdata is to find it
	// also is an edit of another file, for a fault that two rules prevent. It needs no name.
	also *mutant
}

const (
	epochFile   = "internal/replica/state/epoch.go"
	commitFile  = "internal/replica/state/commit.go"
	rebuildFile = "internal/replica/state/rebuild.go"
	stateFile   = "internal/replica/state/state.go"
	verdictFile = "internal/replica/state/verdict.go"

	compactionFile = "internal/storage/compaction/filter.go"
)

var mutants = []mutant{
	{
		name: "a commit counts although an earlier one has failed", file: "internal/storage/journal/commit.go",
		old: "case j.hasGapLocked():",
		new: "case false:",
	},
	{
		name: "a commit counts before the earlier ones are durable", file: "internal/storage/journal/commit.go",
		old: "		<-c.previous.over\n",
		new: "",
	},
	{
		name: "commits after a torn one are replayed", file: "internal/storage/journal/read.go",
		old: "return e.commit.sequence > missing",
		new: "return e.commit.sequence > missing && false",
	},
	{
		name: "the journal commits again after a failure", file: "internal/storage/journal/commit.go",
		old: "	if j.mu.failed != nil {\n		return 0, j.mu.failed\n	}\n",
		new: "",
	},
	{
		name: "a truncation does not wait for the log's commits", file: "internal/storage/commit_gate.go",
		old: "		<-empty\n",
		new: "",
	},
	{
		name: "a follower compares logs by offset, not by leader epoch (KIP-101)", file: epochFile,
		old: "leader.Epoch < last || leader.Offset < offset",
		new: "leader.Offset < 0",
	},
	{
		name: "a follower cuts its log to its high watermark (KIP-101)", file: "internal/replica/preparer.go",
		old: "		err = p.prepareFollower(log, target)\n",
		new: "		if !log.Integrity().Role.Begun {\n			err = p.watermarks.truncateLog(log, truncation{reason: leaderDiffers, offset: p.watermarks.high()})\n		}\n",
	},
	{
		name: "a follower cuts its log to where the leader's epoch ends, and not where its own does (KIP-279)", file: epochFile,
		old: "to = min(to, own.Offset)",
		new: "to = max(to, 0)",
	},
	{
		name: "the high watermark is the leader's log end", file: commitFile,
		old: "hw, durable = min(hw, f.LogEndOffset), ",
		new: "hw, durable = hw, ",
	},
	{
		name: "acks=all does not wait for the disks of the followers", file: commitFile,
		old: "min(durable, kept(f.LogEndOffset, f.SyncedOffset, env))",
		new: "min(durable, f.LogEndOffset)",
	},
	{
		name: "a leader that missed another's leadership goes by the log ends that its followers had before", file: stateFile,
		old: "		p.role = None // another broker may have led",
		new: "		// another broker may have led",
	},
	{
		name: "the high watermark leaves out the members of a proposed in-sync set (KIP-497)", file: commitFile,
		old: "return slices.Contains(p.reg.ISR, id) || p.proposed != nil && slices.Contains(p.proposed.ISR, id)",
		new: "return slices.Contains(p.reg.ISR, id)",
	},
	{
		name: "the high watermark moves while too few replicas are in sync (KIP-966)", file: commitFile,
		old: "!p.mayCommit(env.MinISR) || env.AwaitsLineage {",
		new: "env.AwaitsLineage {",
	},
	{
		name: "a leader commits alone before it has released the ELR", file: commitFile,
		old: " && !p.reg.HasELR }",
		new: " }",
	},
	{
		name: "a follower joins the in-sync set before it has all committed records", file: stateFile,
		old: "r.LogEndOffset < p.hw || r.unchecked ||\n		kept(r.LogEndOffset, r.SyncedOffset, env) < max(p.durable, p.epochStart) ||",
		new: "r.LogEndOffset < 0 || r.unchecked ||",
	},
	{
		name: "a lost answer to AlterPartition is taken for no", file: verdictFile,
		old: "case kerr.IneligibleReplica, ",
		new: "case kerr.IneligibleReplica, kerr.InvalidUpdateVersion, ",
	},
	{
		name: "acks=all is answered before the in-sync set has the records", file: "internal/replica/wait.go",
		old: "case p.mu.state.DurableOffset() >= offset:",
		new: "case p.mu.log.End().Offset >= offset:",
	},
	{
		name: "a leader appends under a stale epoch", file: "internal/replica/partition.go",
		old: "LeaderEpoch: v.leaderEpoch, Check: check,",
		new: "LeaderEpoch: v.leaderEpoch, Check: func() error { _ = check; return nil },",
	},
	{
		name: "a new leader says at once where the log ends (KIP-207)", file: "internal/replica/list_offsets.go",
		old:  "v.epochStart > p.HighWatermark()",
		new:  "v.epochStart < 0",
		test: "TestNewLeaderTellsNoLowerEnd",
	},
	{
		name: "a broker that may have lost records stays eligible to lead (KIP-966)", file: "internal/controller/broker_registration.go",
		old: "if !t.elr() || old != nil && req.PreviousBrokerEpoch == old.Epoch {",
		new: "if !t.elr() || old != nil && req.PreviousBrokerEpoch <= old.Epoch {",
	},
	{
		name: "a controller that was removed from the voters still counts", file: "internal/quorum/change_members.go",
		old: "	v.store.state.membership = v.members.after(e.GetIndex(), kind, m, joins)\n	v.node.ApplyConfChange(change)\n",
		new: "	if !slices.Contains(v.members.voters, m) {\n		v.node.ApplyConfChange(change)\n	}\n	v.store.state.membership = v.members.after(e.GetIndex(), kind, m, joins)\n",
	},
	{
		name: "a controller votes before it has caught up", file: "internal/quorum/followers.go",
		old: "hasGoal && match >= goal {",
		new: "hasGoal && match >= goal || true {",
	},
	{
		name: "a second process takes the vote of a controller that responds", file: "internal/quorum/followers.go",
		old: " || voterResponds {",
		new: " || voterResponds && false {",
	},
	{
		name: "only a leader tells of a committed change of the voters", file: "internal/quorum/driver.go",
		old:  "if v.unheard >= ticksPerElection {",
		new:  "if v.unheard < 0 {",
		test: "TestPromotionOverLossyLinks",
	},
	{
		name: "a controller is ready before the others reach it", file: "internal/quorum/readiness.go",
		old: "v.contacts.onlyOutbound(others); len(nodes) > 0 {",
		new: "v.contacts.onlyOutbound(others); false {",
	},
	{
		name: "a controller that lost its votes votes again", file: "internal/quorum/voted.go",
		old: "case last.term == 0 || isCurrent:",
		new: "case last.term >= 0 || isCurrent:",
	},
	{
		name: "an EndTxn that comes late ends the next transaction (KIP-890)", file: "internal/coordinator/txn/end_txn.go",
		old: "	case !t.isCurrent(req.ProducerID, req.ProducerEpoch):\n		m.refuseOther(t, op, req.ProducerID)\n	case t.ending():",
		new: "	case t.ending():",
	},
	{
		name: "a marker is written whatever the epoch of its producer (KIP-1228)", file: "internal/record/fence.go", tests: "internal/storage",
		old: "	case markerEpoch < f.ProducerEpoch, f.Open && !Ends(markerEpoch, version, f.ProducerEpoch):",
		new: "	case false:",
	},
	{
		name: "the last stable offset is one too high", file: "internal/replica/watermarks.go",
		old: "	if !unstable || lso.Offset > hw.Offset {",
		new: "	if lso.Offset++; !unstable || lso.Offset > hw.Offset {",
	},
	{
		name: "a fetch is told only of the transactions that were aborted in its own segment", file: "internal/storage/slice.go",
		old: "	for _, in := range segments[max(0, segmentAt(segments, from)):] {",
		new: "	for _, in := range segments[max(0, segmentAt(segments, from)):][:1] {",
	},
	{
		name: "offsets of a transaction count before it is committed", file: "internal/coordinator/group/offsets.go",
		old: "	m.offsets.await(k, o, txn.ProducerID)\n",
		new: "	m.offsets.await(k, o, txn.ProducerID)\n	m.offsets.commit(k, o)\n",
	},
	{
		name: "a batch opens a transaction that has ended while its coordinator was asked", file: "internal/storage/producerstate/check.go", tests: "internal/storage",
		old: "record.Ends(h.ProducerEpoch, version, j.epoch) {",
		new: "false {",
	},
	{
		name: "compaction takes a tombstone before everybody had time to read it", file: compactionFile,
		old: "case r.Tombstone && f.past(h):",
		new: "case r.Tombstone:",
	},
	{
		name: "compaction goes beyond the last stable offset", file: "internal/storage/compact.go",
		old: "		limit = min(limit, p.Offset)\n	}\n	c, all := l.Config(), *l.segments.Load()",
		new: "		_ = p\n	}\n	c, all := l.Config(), *l.segments.Load()",
	},
	{
		name: "compaction forgets the last sequence number of a producer", file: compactionFile,
		old: "(!h.HasProducer() || !f.Last(&h))",
		new: "true",
	},
	{
		name: "a start serves the old place of a partition that was moved", file: "internal/replica/move.go",
		old: "		if err := d.settleMove(log); err != nil {",
		new: "		if err := log.Stays(); err != nil {",
	},
	{
		name: "a reassignment ends while a new replica lags", file: "internal/controller/election.go",
		old: "len(isr) == 0 || !containsAll(isr, c.adding)",
		new: "len(isr) == 0",
	},
	{
		name: "a reassignment that replaces another drops the only replica in sync", file: "internal/controller/alter_partition_reassignments.go",
		old: "	stay := slices.Concat(target, p.ISR, p.ELR, p.LastKnownELR)",
		new: "	stay := target",
	},
	{
		name: "a broker that was unregistered and replaced stays eligible to lead", file: "internal/controller/broker_registration.go",
		old: "	} else {\n		t.succeed(old, req)",
		new: "	} else if old != nil {\n		t.succeed(old, req)",
	},
	{
		name: "a broker keeps to itself that a partition's directory has vanished", file: "internal/storage/dir.go",
		old: "if d.mu.missing = points; len(points) > 0 {",
		new: "if d.mu.missing = points; false {",
	},
	{
		name: "a replica whose directory has vanished leads with an empty log", file: "internal/replica/missing_directory.go", tests: "test/sim",
		old: "if !p.placed.Recreated || p.mu.log != nil",
		new: "if !p.placed.Recreated || p.placed.Recreated || p.mu.log != nil",
	},
	{
		name: "a repair gets no hidden records", file: "internal/replica/read.go",
		old: "ReadReplica || o.ForRepair }",
		new: "ReadReplica }",
	},
	{
		name: "an in-sync follower drops what lies behind a damaged record", file: "internal/replica/state/remedy.go", tests: "internal/replica",
		old: "if !s.Electable && (",
		new: "if true && (",
	},
	{
		name: "two changes of a partition in one request, with one answer", file: "internal/broker/report/isr.go",
		old: "seen[key] {",
		new: "seen[key] && c.partition < 0 {",
	},
	{
		name: "names in fetch sessions take no memory", file: "internal/broker/fetch_session.go",
		old: "return 1 + len(name)/partitionBytes",
		new: "return 1 + 0*len(name)",
	},
	{
		name: "a proposed in-sync set names no broker epochs (KIP-903)", file: stateFile, tests: "internal/controller",
		old: "epochs[i] = f.BrokerEpoch",
		new: "epochs[i] = -1",
	},
	{
		name: "a tombstone goes while remote storage has the value that it deletes", file: "internal/storage/compact.go",
		old: "if d.l.remote.MayHaveCopies() {",
		new: "if false {",
	},
	{
		name: "an ACL that allows wins over one that denies", file: "internal/auth/acl/set.go",
		old: "if a == Deny || b == Deny {",
		new: "if a == Deny && b == Deny {",
	},
	{
		name: "an ACL for one host counts for all", file: "internal/auth/acl/set.go",
		old: "!allow && !deny || !rules[i].applies(r.Host)",
		new: "!allow && !deny",
	},
	{
		name: "a login by a delegation token counts as one by a password", file: "internal/auth/sasl/scram.go",
		old: "TokenID: name",
		new: `TokenID: ""`,
	},
	{
		name: "a member acknowledges records that another one holds", file: "internal/queue/state/acknowledge.go",
		old: " || s.member != member {",
		new: " {",
	},
	{
		name: "a record is delivered once more than its limit", file: "internal/queue/state/acknowledge.go",
		old: "s.count < p.limits.Deliveries",
		new: "s.count <= p.limits.Deliveries",
	},
	{
		name: "a segment counts as stored while it is still being copied", file: "internal/tiered/state/lookup.go",
		old: "s.State != Copied || s.LastOffset < offset",
		new: "s.State > Copied || s.LastOffset < offset",
	},
	{
		name: "two clusters use one place in an object store", file: "internal/tiered/claim.go",
		old: "if id != c.ClusterID {",
		new: "if false {",
	},
	{
		name: "a replica moves to a disk that has no room for it", file: "internal/controller/balancer/planner/cluster.go",
		old: " || p.Size > b.room || ",
		new: " || ",
	},
	{
		name: "a move leaves a partition in fewer racks", file: "internal/controller/balancer/planner/cluster.go",
		old: "b.rack == rack || !c.inRack(p, b.rack, from)",
		new: "b.rack >= 0",
	},
	{
		name: "a new follower takes what only the object store has for deleted", file: "internal/replica/following.go",
		old:  "EarliestTimestamp)\n\tif err != nil {\n\t\treturn err\n\t}\n\treturn g.follower.realign",
		new:  "EarliestLocalTimestamp)\n\tif err != nil {\n\t\treturn err\n\t}\n\treturn g.follower.realign",
		test: "TestFollowsALogThatBeginsWithinABatch",
	},
	{
		name: "a sealed, copied segment leaves a full disk before its flush has ended", file: "internal/storage/retain.go", tests: "internal/storage",
		old: "l.remote.CopiedTo(), l.RecoveryPoint(), ",
		new: "l.remote.CopiedTo(), ",
		also: &mutant{
			file: "internal/storage/epochs.go",
			old:  "e.firstUnsaved(0, offset); ok {",
			new:  "e.firstUnsaved(0, offset); ok && false {",
		},
	},
	{
		name: "records count as copied to the object store before the log has them", file: "internal/storage/remote_state.go", tests: "test/sim",
		old: "copiedTo.Store(min(limits.CopiedTo, r.extent.endOffset()))",
		new: "copiedTo.Store(limits.CopiedTo)",
	},
	{
		name: "a former leader of a tiered partition is not fenced", file: "internal/tiered/state/partition.go",
		old: "fenced := r.Epoch != NoEpoch && r.Epoch < p.epoch",
		new: "fenced := false",
	},
	{
		name: "the floor follows the log start at once", file: "internal/tiered/state/bounds.go",
		old: "if !isOver(x.At, r.Grace, now) {",
		new: "if false {",
	},
	{
		name: "a late move of the log start overrides a newer one", file: "internal/tiered/state/partition.go",
		old: "r.Bounds.Version > p.bounds.Version",
		new: "true",
	},
	{
		name: "a log start condemns the records of a later leader", file: "internal/tiered/state/lookup.go",
		old: "min(b.Start, later), min(b.Floor, later)",
		new: "b.Start, min(b.Floor, later)",
	},
	{
		name: "a copy with a deleted value stands in for a disk without its tombstone", file: "internal/tiered/state/compaction.go",
		old: "r.Compact && max(from, s.CompactedTo) < r.Purged",
		new: "false",
	},
	{
		name: "a copy that is completed while it is given up is deleted", file: "internal/tiered/state/partition.go",
		old: "r.Epoch != NoEpoch && p.isOnlyCopy(old)",
		new: "false",
	},
	{
		name: "the leader of a deleted share group writes into its successor", file: "internal/coordinator/share/machine.go",
		old: "if p.LeaderEpoch == Unknown && op.State.LeaderEpoch != Unknown {",
		new: "if false {",
	},
	{
		name: "a late write takes the start offset of a queue back", file: "internal/coordinator/share/machine.go",
		old: "if change.StartOffset != Unknown && change.StartOffset < p.StartOffset {",
		new: "if false {",
	},
	{
		name: "the right to write to all topics reaches __remote_log_metadata", file: "internal/broker/produce.go",
		old: " && !p.broker.authorizer.MayWriteRemoteMetadata(p.ctx):",
		new: " && false:",
	},
	{
		name: "an autoscaler is asked for too few brokers while two are emptied", file: "internal/controller/balancer/scale.go",
		old: "			if leaving != nil {\n				counted++\n			}\n",
		new: "",
	},
	{
		name: "a controller whose log begins behind the last election knows no leader", file: "internal/quorum/driver.go",
		old: "leader.epoch < epoch && uint64(epoch) == v.store.state.term {",
		new: "leader.epoch < epoch && false {",
	},
	{
		name: "a read is not told of a transaction that begins in its last batch", file: "internal/storage/slice.go", tests: "internal/replica",
		old: "upTo = min(upTo, end)",
		new: "upTo = min(upTo, end-1)",
	},
	{
		name: "a backup leaves out the groups of a coordinator that moves", file: "internal/protocol/coordinators/coordinators.go", tests: "test/sim/system",
		old: "topic, own, ask); err != nil {",
		new: "topic, own, ask); err != nil && false {",
	},
	{
		name: "the registry replays records that are not durable", file: "internal/broker/hosting/schemas_log.go", tests: "internal/node",
		old:  "r, err := part.Read(o)",
		new:  "o.Isolation = replica.ReadReplica; r, err := part.Read(o); r.HighWatermark = f.End",
		test: "TestSchemaRegistryWaitsForTheDisk",
	},
	{
		name: "a corrupt checkpoint passes for verified", file: "internal/storage/guarded.go",
		old:  "return guardedContent{repaired, vouched, vouched}, nil",
		new:  "return guardedContent{verified, data, data}, nil",
		test: "TestEveryFlipOfAGuardedFileIsRepaired",
	},
	{
		name: "a new replica of a tiered topic starts within a transaction whose marker is gone", file: "internal/replica/rebuild.go",
		old:  "c.Blank = !open",
		new:  "c.Blank = true || open",
		test: "TestEmptyFollowerWithinTransaction",
	},
	{
		name: "the store has incomplete producer snapshots of compacted topics", file: "internal/storage/producer_snapshots.go",
		old:  "state.Complete(p.mu.state, aborted, end)",
		new:  "_ = aborted",
		test: "TestExportedProducersOfRemoteSegments",
	},
	{
		name: "journal entries are replayed into a topic of the same name", file: "internal/storage/binding.go",
		old:  "	token := newToken()\n	f, err :=",
		new:  "	token := uint64(1)\n	for _, c := range filepath.Base(dir.path) {\n		token = 257*token + 2*uint64(c)\n	}\n	f, err :=",
		test: "TestNoReplayIntoRecreatedTopic",
	},
	{
		name: "one fetcher serves the replicas of all log directories", file: "internal/replica/fetchers.go",
		old:  "lane{v.leader, r.dir.Load(),",
		new:  "lane{v.leader, f.set.placement.dirs[0],",
		test: "TestLogDirectoriesFetchApart",
	},
	{
		name: "a stopped node keeps the cache of the object store open", file: "internal/tiered/reader.go",
		old:  "range r.pieces.loaded() {",
		new:  "range r.pieces.loaded()[:0] {",
		test: "TestClosedReaderReleasesCache",
	},
	{
		name: "a repair takes the first segment of a tiered log for its start", file: "internal/storage/offline_repair.go",
		old:  "o.CleanedTo = compacted[tp]",
		new:  "o.CleanedTo, o.LocalOnly = compacted[tp], true",
		test: "TestRepairOfTieredLog",
	},
	{
		name: "a directory that could not be recovered is closed cleanly", file: "internal/storage/dir.go",
		old:  "(loaded || d.clean &&",
		new:  "(loaded || true &&",
		test: "TestNoCleanShutdownBeforeRecovery",
	},
	{
		name: "a fetch counts in a later leader epoch", file: "internal/replica/progress.go",
		old:  "epoch != now.LeaderEpoch {",
		new:  "epoch != now.LeaderEpoch && false {",
		test: "TestFetchOfEarlierEpoch",
	},
	{
		name: "a follower is not told again what it has dropped", file: "internal/replica/fetcher/session.go",
		old:  "if p.dropped && slices",
		new:  "if p.dropped && false && slices",
		test: "TestDroppedResponseEndsSession",
	},
	{
		name: "a follower's CRC failure stays with the follower", file: "internal/replica/following.go",
		old:  "g.requestVerification(ctx, told.Offset, len(rp.RecordBatches), err)",
		new:  "errors.Join(err)",
		test: "TestFollowerRequestsVerification",
	},
	{
		name: "a start drops the leader epochs of lost batches that end the log", file: "internal/storage/recover_epochs.go",
		old:  "r.lastBatch.BaseOffset < gap.From &&",
		new:  "false &&",
		test: "TestLeaderEpochsAroundLostSegment",
	},
	{
		name: "a voter acknowledges an entry that a killed process has not synced", file: "internal/quorum/recover.go",
		old:  "if err := log.Flush(log.End().Offset); err != nil {",
		new:  "if err := error(nil); err != nil {",
		test: "TestKilledBeforeEntryIsSynced",
		also: &mutant{ // recovery writes such batches again, and syncs them
			file: "internal/storage/segment/recover.go",
			old:  "if h.NextOffset() > max(r.Durable, r.RewriteFrom) {",
			new:  "if false {",
		},
	},
	{
		name: "the active controller sends brokers a corrupt batch", file: "internal/quorum/serve.go",
		old:  "s.served.verifiedBatches(p.FetchOffset",
		new:  "s.served.batches(p.FetchOffset",
		test: "TestObserverPassesCorruptBatch",
	},
}
