package main

// integrityMutants are as scriptMutants, for missing or deleted records and their remedies.
var integrityMutants = []mutant{
	{
		name: "a range that is left to the store keeps its unresolved transactions", file: "internal/storage/integrity/producers.go",
		old:    "func(r *Range) { r.Interrupts = r.Interrupts && r.From > firstSegment }",
		new:    "func(*Range) {}",
		script: "segments-lost-beside-local-retention.txt",
	},
	{
		name: "a restart forgets that a lone replica has lost its tail", file: "internal/storage/producer_gaps.go",
		old:    "marked := l.Integrity().LacksTail &&",
		new:    "marked := false &&",
		script: "lone-replica-restarts-after-lost-marker.txt",
	},
	{
		name: "a lone replica leads before its unresolved transactions are saved", file: "internal/storage/producer_gaps.go",
		old:    "return l.integrity.save(integrity.ProducersPart)",
		new:    "return l.integrity.Save()",
		script: "lost-marker-without-room.txt",
	},
	{
		name: "a follower truncates at its own gap", file: "internal/replica/state/remedy.go",
		old:    "s.JustOpened && !s.CanWithdraw &&",
		new:    "s.JustOpened &&",
		script: "corrupt-replicas-only-copy.txt",
	},
	{
		name: "corrupt batches stay in their segment after their loss is accepted", file: "internal/replica/state/remedy.go",
		old:    "(s.Accepted || deleted) {",
		new:    "deleted {",
		script: "accepted-loss-upload.txt",
	},
	{
		name: "compaction backs off although its segment is repaired", file: "internal/storage/segment_repair.go",
		old:    "l.integrity.repairs.Add(1)",
		new:    "l.integrity.repairs.Add(0)",
		script: "accepted-loss-compaction.txt",
	},
	{
		name: "an accepted loss waits for a replica that is away", file: "internal/storage/segment_repair.go",
		old:    "case p.l.Integrity().IsWrittenOff(from, to):",
		new:    "case false:",
		script: "accepted-loss-replica-away.txt",
	},
	{
		name: "a trim of records that are not durable deletes their successors", file: "internal/replica/delete_records.go",
		old:    "awaited <= v.log.End().Offset {",
		new:    "awaited <= v.log.End().Offset { return awaited, nil } else if false {",
		also:   &mutant{file: "internal/replica/unverified_start.go", old: "return start > 0 &&", new: "return false &&"},
		script: "trim-before-power-failure.txt",
	},
	{
		name: "an unclean election writes other records at offsets of the object store", file: "internal/tiered/recover.go",
		old:    "if !isEmpty(log) && !t.o.Fencing() {",
		new:    "if !isEmpty(log) {",
		script: "store-wins-unclean-election.txt",
	},
	{
		name: "a trim of a tiered topic has no grace time", file: "internal/tiered/state/bounds.go",
		old:    "if r.Grace == 0 ||",
		new:    "if true ||",
		script: "undelete-after-failover.txt",
	},
	{
		name: "a follower continues though it has missed tombstones or markers", file: rebuildFile,
		old:    "case c.Offset < c.LeaderPurged && !c.LeaderCounts:",
		new:    "case false:",
		script: "diverged-in-removed-epoch.txt",
	},
	{
		name: "a follower that diverges before the leader's log start is only truncated to it", file: rebuildFile,
		old:    "case c.Offset <= c.LeaderStart && c.LogStart < c.LeaderStart && !c.Verified && !committed:",
		new:    "case false && committed:",
		script: "diverged-up-to-log-start.txt",
	},
	{
		name: "a lost segment raises the recovery point past unsaved leader epochs", file: "internal/storage/missing_segments.go",
		old:    "if next = base; found ||",
		new:    "r.point = max(r.point, next)\n\t\tif next = base; found ||",
		script: "lost-segment-after-unsaved-epoch.txt",
	},
	{
		name: "batches that a crash brings back have no leader epochs", file: "internal/storage/recover_epochs.go", tests: "internal/storage",
		old: "if max(s.Base, start) >= to {",
		new: "if true {",
	},
	{
		name: "a replica does without a snapshot that another has yet to upload", file: "internal/storage/integrity/producers.go", tests: "internal/storage/integrity",
		old: "return r.Overlaps(start, firstSegment) && !s.IsGivenUp(r) })",
		new: "return false })",
	},
	{
		name: "a leader uploads a producer snapshot that lacks skipped batches", file: "internal/storage/export.go", tests: "internal/storage",
		old: "if l.Integrity().AwaitsProducersIn(l.StartOffset(), next) {",
		new: "if false {",
	},
	{
		name: "a torn write of a large batch is taken for one changed byte", file: "internal/storage/segment/scan.go", tests: "internal/storage/segment",
		old: "size <= smallBatch ||",
		new: "true ||",
	},
}
