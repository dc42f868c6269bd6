package main

// clientMutants break what clients rely on after a leader or a coordinator was replaced: the order
// of a producer's first batches, and responses that are current. Others refuse an ordinary client.
var clientMutants = []mutant{
	{
		name: "a converted message gets the timestamp of the first", file: "internal/record/legacy.go",
		old:    "timestamp-c.h.BaseTimestamp,",
		new:    "int64(0),",
		script: "legacy-producers.txt",
	},
	{
		name: "a new producer may begin at any sequence", file: "internal/storage/producerstate/first_batch.go",
		old:    "if h.BaseSequence == 0 ||",
		new:    "if h.BaseSequence >= 0 ||",
		script: "first-batch-at-hung-leader.txt",
	},
	{
		name: "an expired producer is taken for a new one", file: "internal/storage/producerstate/state.go",
		old: "	s.tracked = s.tracked.without(id)\n",
		new: "",
	},
	{
		name: "the tracked ids of future producers are dropped first", file: "internal/storage/producerstate/first_batch.go",
		old: "return r.from/idBlock == r.to/idBlock",
		new: "return true",
	},
	{
		name: "a replay takes the producers of missing batches for new ones", file: "internal/storage/producer_replay.go",
		old: "if offset > s.next {",
		new: "if false {",
	},
	{
		name: "a follower takes the producers of compacted batches for new ones", file: "internal/storage/append.go",
		old: "if h.BaseOffset > next {",
		new: "if h.BaseOffset > next && false {",
	},
	{
		name: "the producers of a deleted topic are new to one of its name", file: "internal/metadata/topic_delta.go",
		old:    "	d.noteLostBatches(c.name(), allPartitions)\n",
		new:    "",
		script: "quiet-producer-in-recreated-topic.txt",
	},
	{
		name: "a start forgets the deleted topics", file: "internal/metadata/first_producer_ids.go",
		old: "ids[first.Key] = first.ProducerID",
		new: "ids[first.Key] = 0",
	},
	{
		name: "a follower with stale metadata takes the producers of skipped batches for new ones", file: "internal/replica/producer_ids.go",
		old: "p.beganTracking = true",
		new: "p.beganTracking = false",
	},
	{
		name: "a replaced coordinator returns its offsets", file: "internal/coordinator/runner/append.go",
		old:    "!writes && p.runner",
		new:    "false && !writes && p.runner",
		script: "offsets-at-deposed-coordinator.txt",
	},
	{
		name: "a replaced coordinator refuses the commit of a transaction", file: "internal/coordinator/harmless.go",
		old:    "case nil, txn.NeedProducerID,",
		new:    "case nil, *kmsg.EndTxnResponse, txn.NeedProducerID,",
		script: "commit-at-deposed-coordinator.txt",
	},
	{
		name: "a replaced coordinator calls a member unknown", file: "internal/coordinator/harmless.go",
		old:    "ConsumerGroupHeartbeatResponse:\n		return r.ErrorCode == 0",
		new:    "ConsumerGroupHeartbeatResponse:\n		return true",
		script: "offsets-at-deposed-coordinator.txt",
	},
	{
		name: "a coordinator needs the word of a follower that hangs", file: "internal/broker/hosting/confirm.go",
		old:    "len(left) < minISR || isrSuffices",
		new:    "isrSuffices",
		script: "groups-start-without-controller.txt",
	},
	{
		name: "by HTTP, a retry stores its records again", file: "internal/broker/ingest/send.go",
		old:    "{Producer: &p.producer.ProducerState}",
		new:    "{}",
		script: "post-through-failovers.txt",
	},
	{
		name: "by HTTP, a record passes for the retry of one that has timed out", file: "internal/broker/ingest/producers.go",
		old:    "= p.Epoch+1, 0",
		new:    "= p.Epoch, p.BaseSequence",
		script: "post-through-failovers.txt",
	},
	{
		name: "by HTTP, a record is acknowledged by its leader alone", file: "internal/broker/ingest/send.go",
		old:    "Acks: -1,",
		new:    "Acks: 1,",
		script: "post-through-failovers.txt",
	},
}
