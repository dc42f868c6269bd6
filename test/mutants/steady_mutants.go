package main

// steadyMutants break the short path of replication: the feeds, and the acknowledgement of steady
// partitions.
var steadyMutants = []mutant{
	{
		name: "a follower acknowledges a round that it has not synced", file: "internal/replica/fetcher/session.go",
		old:   "case ok && implied && p.told == at:",
		new:   "case ok && implied && p.told.Offset == at.Offset:",
		tests: "test/sim", test: "TestLateSyncIsNotAcknowledged",
	},
	{
		name: "a leader believes any number of acknowledged partitions", file: "internal/broker/fetch_steady.go",
		old:  "if implied != count {",
		new:  "if implied != count && count < 0 {",
		test: "TestSessionAcknowledgesByNumber",
	},
	{
		name: "a feed outlasts a change of the log's start or integrity", file: "internal/replica/feed.go",
		old:  "log.Integrity() == d.integrity &&\n\t\tlog.StartOffset() == d.start &&",
		new:  "",
		test: "TestChangeEndsFeed",
	},
	{
		name: "a follower gets high watermarks only with records", file: "internal/broker/fetch_steady.go",
		old:   "(f.tellsHighWatermarks || f.broker.rackAware)",
		new:   "f.broker.rackAware",
		tests: "test/sim", test: "TestFollowersLearnHighWatermark",
	},
}
