package main

// integrityMutants are as scriptMutants, for missing records and their remedies.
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
		old:    "(s.Accepted || r.To <= s.LogStart) {",
		new:    "r.To <= s.LogStart {",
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
}
