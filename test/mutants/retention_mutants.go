package main

// retentionMutants are as scriptMutants, for what retention and compaction must keep.
var retentionMutants = []mutant{
	{
		name: "a new replica begins the retention anew", file: "internal/replica/follower.go",
		old:    "if leader.End <= 0 {",
		new:    "if true {",
		script: "backfill-outlasts-moves.txt",
	},
	{
		name: "retention goes by timestamps alone", file: "internal/storage/segment_set.go",
		old:    "t >= 0 && !ss.config.Load().CountsArrival {",
		new:    "t >= 0 {",
		script: "backfill-outlasts-moves.txt",
	},
	{
		name: "retention and compaction wait for no queue", file: "internal/broker/holds/readers.go",
		old:    "protocol.QueueReader && !h.Released {",
		new:    "protocol.QueueReader && h.Released {",
		script: "hold-queue.txt",
	},
	{
		name: "tiered storage waits for no table", file: "internal/tiered/state/hold.go",
		old:    "h.IsSet && next > h.From",
		new:    "h.IsSet && next < 0",
		script: "hold-table.txt",
	},
	{
		name: "a queue skips deleted jobs in silence", file: "internal/queue/missed.go",
		old:    "(logStart); count > 0 {",
		new:    "(logStart); count < 0 {",
		script: "hold-trimmed.txt",
	},
	{
		name: "an append table hides that compaction has passed it", file: "internal/table/state/needed.go",
		old:    "from < to && c.compacted.IsZero()",
		new:    "from < to && false",
		script: "table-pauses.txt",
	},
}
