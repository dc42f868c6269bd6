package config

// Where a node's console is unless ottla.console.listener says otherwise.
const (
	ConsolePort    = "9644"
	DefaultConsole = "127.0.0.1:" + ConsolePort
)

// remoteMetadataKeys are keys of Apache's class that keeps the metadata of remote segments.
var remoteMetadataKeys = []Key{
	{Name: "rlmm.config.remote.log.metadata.topic.min.isr", Type: Short, Default: to("2"), Rule: atLeast(1), State: Honoured, DefaultWhy: "1 when unset on a lone node, else 2 as in Apache",
		Doc: "min.insync.replicas of __remote_log_metadata when it is created."},
	{Name: "rlmm.config.remote.log.metadata.topic.num.partitions", Type: Int, Default: to("50"), Rule: atLeast(1), State: Honoured,
		Doc: "Partitions of __remote_log_metadata; they can never be more than when it was created."},
	{Name: "rlmm.config.remote.log.metadata.topic.replication.factor", Type: Short, Default: to("3"), Rule: atLeast(1), State: Honoured, DefaultWhy: "1 when unset on a lone node, else 3 as in Apache",
		Doc: "Replicas of __remote_log_metadata when it is created."},
	{Name: "rlmm.config.remote.log.metadata.topic.retention.ms", Type: Long, Default: to("-1"), Rule: atLeast(-1), State: Honoured,
		Doc: "Time after which brokers forget what is in remote storage, in milliseconds: longer than the retention of all topics there; -1 is for ever."},
}

// ottlaKeys are ottla's own keys. They begin with "ottla." and exist only if Kafka has no
// key for the purpose.
var ottlaKeys = []Key{
	{Name: "ottla.acks.durable", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether acks=all waits until the records are on the disks of all in-sync replicas. If false it waits only until they have them in " +
			"memory, as with Apache Kafka: if they all lose their power at once, acknowledged records are lost."},
	{Name: "ottla.autoscale.idle.ms", Type: Long, Default: to("1800000"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Time for which the load must be so low that one broker less is enough, before one is emptied, in milliseconds; see ottla.autoscale.min.brokers."},
	{Name: "ottla.autoscale.min.brokers", Type: Int, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Fewest brokers that an autoscaler leaves. Down to that, the cluster empties the broker with the highest id when the load does not want it, " +
			"and then asks for one broker less; 0 is for clusters without an autoscaler: no broker is emptied."},
	{Name: "ottla.balance.dead.after.ms", Type: Long, Default: to("1800000"), Rule: atLeast(1), Mode: ClusterWide, State: Honoured,
		Doc: "Time after which the replicas of a broker that is down are recreated on others, in milliseconds."},
	{Name: "ottla.balance.empty", Type: Boolean, Default: to("false"), Mode: PerBroker, State: Honoured,
		Doc: "Whether everything moves away from this broker. The cluster sets it on a broker that the load does not want; see ottla.autoscale.min.brokers."},
	{Name: "ottla.balance.enable", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether the active controller moves partitions, so that all brokers bear their share of the load."},
	{Name: "ottla.bench.dir", Type: String, Default: to(""), State: Honoured,
		Doc: "Directory of the runs that the console shows, and that `ottla bench` keeps there with --save; when empty, ottla-bench beside the first of log.dirs."},
	{Name: "ottla.cluster.id", Type: String, State: Honoured,
		Doc: "Cluster id given to an unformatted data directory, 22 characters; drawn at random when unset."},
	{Name: "ottla.console.listener", Type: String, Default: to(DefaultConsole), Rule: hostPort{}, State: Honoured,
		Doc: "Address host:port of metrics, health and console; off when empty."},
	{Name: "ottla.console.schema.registry.url", Type: Password, Default: to(""), State: Honoured,
		Doc: "Address of a schema registry, such as https://user:password@registry:8081. The console then shows as text what was written with its Avro, " +
			"Protobuf and JSON serialisers."},
	{Name: "ottla.console.readonly", Type: Boolean, Default: to("false"), State: Honoured,
		Doc: "Whether the console only shows things. If false, it also changes topics, groups and settings, for browsers on the machine of the node."},
	{Name: "ottla.console.tls.listener", Type: String, Default: to(""), Rule: hostPort{}, State: Honoured,
		Doc: "Address host:port of the console by HTTPS, with the certificate of a listener with TLS, or else one that the node makes; off when empty, or when the console " +
			"is. Kubernetes asks there how many brokers there should be."},
	{Name: "ottla.disk.emergency.retention", Type: Boolean, Default: to("false"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether the oldest segments of a log directory are deleted when it is full, whatever the retention of their topics says. Topics without " +
			"cleanup.policy=delete are spared."},
	{Name: "ottla.disk.reserve.bytes", Type: Long, Default: to("-1"), Rule: atLeast(-1), Mode: ClusterWide, State: Honoured,
		Doc: "Bytes that records of clients leave free on the disk of each log directory, so that the metadata and offsets can still be written and topics " +
			"deleted; -1 is a hundredth of the disk, at most 1 GiB."},
	{Name: "ottla.frame.timeout.ms", Type: Int, Default: to("10000"), Rule: atLeast(1), State: Honoured,
		Doc: "Time without a byte after which a half received request, or a login, closes its connection, in milliseconds."},
	{Name: "ottla.leader.recovery.timeout.ms", Type: Long, Default: to("20000"), Rule: atLeast(0), State: Honoured,
		Doc: "After a crash of all replicas of a partition, how long the controller waits for all that were last in sync before it elects the best log " +
			"among those that are back. It waits 15 times as long while too few are back to accept acks=all, and without limit if ottla.acks.durable=false. " +
			"A controller that starts waits as long for the other controllers before it votes."},
	{Name: "ottla.log.flush.background.ms", Type: Long, Default: to("1000"), Rule: atLeast(0), State: Honoured,
		Doc: "Longest time for which appended records wait for the background flush to disk, in milliseconds; 0 leaves it to the system."},
	{Name: "ottla.log.journal.max.bytes", Type: Long, Default: to("268435456"), Rule: atLeast(65536), State: Honoured,
		Doc: "Largest size of the write-ahead journal of each log directory, in bytes. It grows only as far as the load requires, and to a sixteenth of the disk at most. " +
			"A smaller journal makes the broker sync segment files more often."},
	{Name: "ottla.log.scrub.bytes.per.second", Type: Long, Default: to("10485760"), Rule: atLeast(0), State: Honoured,
		Doc: "Bytes that each log directory's sealed segments are read with a second, once in two days, to find corruption; 0 leaves them alone."},
	{Name: "ottla.max.producer.ids", Type: Long, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Most idempotent producers that this node remembers, counted once for each partition they wrote to. Beyond it, those that have been " +
			"idle for longest are forgotten, as after producer.id.expiration.ms; 0 is as many as fit into a sixteenth of ottla.memory.limit."},
	{Name: "ottla.memory.limit", Type: Long, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Memory that this process may use, in bytes; 0 is what the machine or the container allows. Requests, sessions and " +
			"the idempotent producers that it remembers each get a share."},
	{Name: "ottla.metrics.max.series", Type: Int, Default: to("20000"), Rule: atLeast(0), State: Honoured,
		Doc: "Most series that /metrics shows of groups; the rest is summed up as other. It shows as many of what clients push (KIP-714), " +
			"a tenth of them of one client."},
	{Name: "ottla.produce.max.decompressed.bytes", Type: Long, Default: to("1073741824"), Rule: atLeast(1), State: Honoured,
		Doc: "Largest size that a produced batch may have after decompression, in bytes; larger ones are too large."},
	{Name: "ottla.quarantine.retention.bytes", Type: Long, Default: to("-1"), Rule: atLeast(-1), Mode: ClusterWide, State: Honoured,
		Doc: "Bytes of truncated records that each log directory keeps in quarantine; -1 is a tenth of the disk. Beyond that the oldest files go, those with committed records last."},
	{Name: "ottla.quarantine.retention.ms", Type: Long, Default: to("604800000"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Time for which records that a truncation removed from a log stay in quarantine, in milliseconds."},
	{Name: "ottla.remote.url", Type: String, Default: to(""), State: Honoured,
		Doc: "Object store for old segments of topics with remote.storage.enable: s3://bucket/prefix?region=…, also with endpoint=… for other services than Amazon's, or file:///directory."},
	{Name: initialUsersKey, Type: Password, Rule: initialUserList{}, State: Honoured,
		Doc: "SCRAM users with which a new cluster begins, each written as for kafka-storage format --add-scram. Set the same on every controller. " +
			"It has no effect once the cluster has a SCRAM user or a topic."},
	{Name: "ottla.share.partition.max.delayed.records", Type: Int, Default: to("10000"), Rule: between(0, 10000), Mode: ClusterWide, State: Honoured,
		Doc: "Most records of a partition that a share group holds back for their header ottla-deliver-at. While so many wait, the records behind them " +
			"wait too; with 0 the header delays nothing."},
}
