package main

// systemMutants are faults that lose acknowledged records or stall a cluster. Each has a scripted
// test, but here the whole-system test has to find it with seeds that were not chosen for it.
var systemMutants = []mutant{
	{
		name: "consumers read records that are not durable", file: commitFile,
		old: "if env.Disks == EveryoneWaits {",
		new: "if false {",
	},
	{
		name: "with min.insync.replicas=1 a recovery waits for the absent replica", file: "internal/controller/election.go",
		old: "|| c.awaitsRelease &&",
		new: "|| false &&",
	},
	{
		name: "a replica that has lost its tail wins by a timeout", file: "internal/controller/best_log.go",
		old: "!b.heard(b.replicas) {",
		new: "!b.heard(b.members) || !b.heard(b.replicas) && !b.timedOut() {",
	},
	{
		name: "after a crash of all replicas the last one in sync leads, whatever it holds", file: "internal/controller/report_log_ends.go",
		old: "{ return t.elr() && t.image().AllOttla() }",
		new: "{ return t.elr() && t.image().AllOttla() && false }",
	},
	{
		name: "a truncation keeps no copy of what it removes", file: "internal/storage/quarantine.go",
		old: "if pos >= s.Size() {",
		new: "if pos >= 0 {",
	},
	{
		name: "a broker deletes by settings that the quorum has not confirmed", file: "internal/node/broker_role.go",
		old: "= lifecycle.NewBarrier(b.lifecycle).Await,",
		new: "= func(context.Context) error { return nil },",
	},
	{
		name: "copies go to a store that is not mounted", file: "internal/tiered/claim.go",
		old: "return len(ids) > 0, err",
		new: "return len(ids) >= 0, err",
	},
	{
		name: "a mirrored partition's leader epoch does not follow the source's", file: "internal/mirror/connection.go",
		old: "return max(epoch, sp.epoch)",
		new: "return min(epoch, sp.epoch)",
	},
	{
		name: "a mirror with a retention of its own deletes what the source deletes", file: "internal/mirror/watcher.go",
		old: "case !w.followsStart():",
		new: "case false:",
	},
	{
		name: "a promotion does not wait for the last records", file: "internal/admin/mirrors/promote.go",
		old: "case p.End != s.End || p.Phase != protocol.PhaseMirroring:",
		new: "case p.Phase != protocol.PhaseMirroring:",
	},
	{
		name: "compaction keeps the header of only a producer's last batch", file: "internal/storage/producerstate/state.go",
		old: "slices.ContainsFunc(p.batches,",
		new: "slices.ContainsFunc(p.batches[len(p.batches)-1:],",
	},
	{
		name: "a new leader forgets the batches that were in flight to the old one", file: "internal/storage/producerstate/retries.go",
		old: "oldest.lastOffset < s.leaderEpochStart",
		new: "oldest.lastOffset < 0",
	},
	{
		name: "a producer snapshot restores only the last batch", file: "internal/storage/producerstate/snapshot.go",
		old: "earlier != nil && earlier.epoch == p.epoch && p.count > 0",
		new: "earlier != nil && earlier.epoch == p.epoch && p.count > keptBatches",
	},
	{
		name: "a principal at its memory limit locks the others out", file: "internal/coordinator/coordinator.go",
		old: "return s.Principal.String()",
		new: "return capacity.Unowned",
	},
	{
		name: "a new coordinator fences a repeated InitProducerId", file: "internal/coordinator/txn/machine.go",
		old: "v, parseLastEpoch(r.Headers))",
		new: "v, noEpoch)",
	},
	{
		name: "the journal's space is reused before its logs are synced", file: "internal/storage/sweep.go",
		old: "		s.putBack(s.flush(due))",
		new: "		s.putBack(s.flush(due[:0]))",
	},
	{
		name: "a truncation leaves the journal's entries in force", file: "internal/storage/binding.go",
		old: "	token := newToken()\n	if err := l.fs.Rename(",
		new: "	token := l.binding.token.Load()\n	if err := l.fs.Rename(",
	},
	{
		name: "records are acknowledged before the journal's commit is synced", file: "internal/storage/journal/commit.go",
		old: "err = j.overwrite(c.batch.buf, c.pos)",
		new: "_, err = j.file.WriteAt(c.batch.buf, c.pos)",
	},
	{
		name: "raft messages are sent one for each round trip", file: "internal/controller/server/raft_links.go",
		old: "			select {\n			case window <- sent:",
		new: "			_, _ = sent.Wait(ctx)\n			select {\n			case window <- sent:",
	},
	{
		name: "a group accepts the commits of fenced members", file: "internal/coordinator/group/offset_commit.go",
		old: "return g.checkOffsetCommit(req)",
		new: "return nil",
	},
	{
		name: "the offsets of an aborted transaction are committed", file: "internal/coordinator/group/end_txn.go",
		old: "m.offsets.end(txn.ProducerID, txn.End.Commit)",
		new: "m.offsets.end(txn.ProducerID, true)",
	},
	{
		name: "a killed broker is noticed only when its session ends", file: "internal/controller/server/watch_brokers.go",
		old: "func holdConnection(ctx context.Context, nodes *transport.Nodes, address string) error {",
		new: "func holdConnection(ctx context.Context, nodes *transport.Nodes, address string) error {\n	<-ctx.Done()",
	},
	{
		name: "a topic copy that was killed within a round skips the rest of it", file: "internal/admin/topiccopy/checkpoint.go",
		old: "return at + written, true",
		new: "return c.Next, true",
	},
	{
		name: "a backup leaves out the settings of topics", file: "internal/admin/backup/foreign.go",
		old: "&& !admin.NamesReplicas(c.Key)",
		new: "&& admin.NamesReplicas(c.Key)",
	},
	{
		name: "the registry forgets the reservation of its highest id", file: "internal/schema/registry/state/state.go",
		old: "value.HighestID, max(context.highestID, value.HighestID)",
		new: "value.HighestID, context.highestID",
	},
	{
		name: "a second restore of a backup skips the same schema ids", file: "internal/admin/restore/cluster_schemas.go",
		old: "state.LostIDs+int64(age/time.Second)",
		new: "state.LostIDs+0*int64(age)",
	},
	{
		name: "the registry responds before its append is durable", file: "internal/broker/hosting/schemas_log.go",
		old: "return end - int64(h.Count), part.AwaitDurable(ctx, epoch, end)",
		new: "return end - int64(h.Count), nil",
	},
	{
		name: "the registry trusts a leader that was replaced", file: "internal/broker/hosting/confirm.go",
		old: "return len(left) < minISR ||",
		new: "return true ||",
	},
	{
		name: "a new leader takes every producer for one of another cluster", file: "internal/replica/producer_ids.go",
		old: "return id > next-ownIDSpan &&",
		new: "return false &&",
	},
	{
		name: "a coordinator takes its own word for a confirmation", file: "internal/broker/hosting/internal_log.go",
		old: "case errors.Is(err, errTooFewInSync) && !l.cluster.MayBeStale():",
		new: "case err != nil:",
	},
	{
		name: "a former leader calls an offset out of range", file: "internal/broker/confirm_leader.go",
		old: "if err := asking.Wait(); err != nil {",
		new: "if err := asking.Wait(); err != nil && false {",
	},
	{
		name: "a former leader reports a gap in a producer's sequence", file: "internal/broker/produce_gap.go",
		old: "if !confirmed {",
		new: "if !confirmed && false {",
	},
	{
		name: "an old copy wins against a log that has deleted its records", file: "internal/controller/best_log.go",
		old: "if o.EndOffset <= r.StartOffset {",
		new: "if o.EndOffset == 0 {",
	},
	{
		name: "a voter campaigns two changes of the voters behind its log", file: "internal/quorum/raftlog.go",
		old: "state.commitTo(lastChange)",
		new: "_ = lastChange",
	},
	{
		name: "a lone voter that could not campaign at its start never does", file: "internal/quorum/driver.go",
		old: " || v.leading == 0; needed",
		new: "; needed",
	},
	{
		name: "a dropped learner saves a state without itself", file: "internal/quorum/change_members.go",
		old: "if kind == pb.ConfChangeRemoveNode && m == v.self {",
		new: "if false {",
	},
}
