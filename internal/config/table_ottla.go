package config

// Where a node's console is unless ottla.console.listener says otherwise.
const (
	ConsolePort    = "9644"
	DefaultConsole = "127.0.0.1:" + ConsolePort
)

// remoteMetadataKeys are keys of Apache's class that keeps the metadata of remote segments.
var remoteMetadataKeys = []Key{
	{Name: "rlmm.config.remote.log.metadata.topic.min.isr", Type: Short, Default: to("2"), Rule: atLeast(1), State: Honoured,
		Doc: "min.insync.replicas of __remote_log_metadata when it is created."},
	{Name: "rlmm.config.remote.log.metadata.topic.num.partitions", Type: Int, Default: to("50"), Rule: atLeast(1), State: Honoured,
		Doc: "Number of partitions of __remote_log_metadata; cannot be increased after it is created."},
	{Name: "rlmm.config.remote.log.metadata.topic.replication.factor", Type: Short, Default: to("3"), Rule: atLeast(1), State: Honoured,
		Doc: "Replication factor of __remote_log_metadata when it is created."},
	{Name: "rlmm.config.remote.log.metadata.topic.retention.ms", Type: Long, Default: to("-1"), Rule: atLeast(-1), State: Honoured,
		Doc: "Retention of the remote log metadata, in milliseconds. It must be longer than the retention of every tiered topic; -1 means no limit."},
}

// ottlaKeys are ottla's own keys. They begin with "ottla." and exist only if Kafka has no
// key for the purpose.
var ottlaKeys = []Key{
	{Name: "ottla.acks.durable", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether acks=all and consumers wait until records are on the disks of all in-sync replicas. If false, they wait only until the replicas have the " +
			"records in memory, as in Apache Kafka: if all replicas lose power at once, acknowledged records are lost."},
	{Name: "ottla.audit.max.bytes", Type: Long, Default: to("8388608"), Rule: atLeast(65536), State: Honoured,
		Doc: "Space for changes in this node's copy of the audit trail, in bytes. Beyond it the oldest are dropped. Sign-ins and their refusals each get " +
			"a sixteenth in addition."},
	{Name: "ottla.autoscale.idle.ms", Type: Long, Default: to("1800000"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Time for which the load must be low enough for one broker fewer before a broker is drained, in milliseconds; see ottla.autoscale.min.brokers."},
	{Name: "ottla.autoscale.min.brokers", Type: Int, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Minimum number of brokers with autoscaling. Above it, when the load allows, the cluster drains the broker with the highest id, and " +
			"then requests one broker fewer. 0 is for clusters without an autoscaler: no broker is drained."},
	{Name: "ottla.balance.dead.after.ms", Type: Long, Default: to("1800000"), Rule: atLeast(1), Mode: ClusterWide, State: Honoured,
		Doc: "Time after which the replicas of a broker that is down are recreated on others, in milliseconds."},
	{Name: "ottla.balance.empty", Type: Boolean, Default: to("false"), Mode: PerBroker, State: Honoured,
		Doc: "Whether all replicas are moved off this broker. The cluster sets it on a broker that it drains to scale down; see ottla.autoscale.min.brokers."},
	{Name: "ottla.balance.enable", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether the active controller rebalances partitions automatically, so that each broker carries its share of the load."},
	{Name: "ottla.cluster.id", Type: String, State: Honoured,
		Doc: "Cluster id given to an unformatted data directory, 22 characters; random when unset."},
	{Name: "ottla.console.cluster.name", Type: String, Default: to(""), State: Honoured,
		Doc: "Name of the cluster in the header and the title of each page of the console, such as production. When empty, the header has the cluster id."},
	{Name: "ottla.console.hosts", Type: List, Default: to(""), State: Honoured,
		Doc: "Further host names by which browsers may open the console or the schema registry, such as that of an Ingress."},
	{Name: "ottla.console.listener", Type: String, Default: to(DefaultConsole), Rule: hostPort{}, State: Honoured,
		Doc: "Address (host:port) of the metrics, the health checks and the web console; disabled when empty."},
	{Name: "ottla.console.oidc.allowed.domains", Type: List, Default: to(""), State: Honoured,
		Doc: "Domains of the verified email addresses that may sign in to the console, such as example.com; any when empty."},
	{Name: "ottla.console.oidc.allowed.groups", Type: List, Default: to(""), State: Honoured,
		Doc: "Groups of the OpenID Connect provider, in one of which a user must be to sign in to the console; no limit when empty."},
	{Name: "ottla.console.oidc.client.id", Type: String, Default: to(""), State: Honoured,
		Doc: "Client id of the console at the OpenID Connect provider. Its redirect URI is https://HOST/sign-in/callback."},
	{Name: "ottla.console.oidc.client.secret", Type: Password, Default: to(""), State: Honoured,
		Doc: "Client secret of the console at the OpenID Connect provider; empty for a public client."},
	{Name: "ottla.console.oidc.email.trusted", Type: Boolean, Default: to("false"), State: Honoured,
		Doc: "Whether an email address counts as verified though the OpenID Connect provider does not say so. Set it only if users cannot choose their address."},
	{Name: "ottla.console.oidc.groups.claim", Type: String, Default: to(""), State: Honoured,
		Doc: "Claim with the groups of a user who signs in to the console, such as groups. ACLs name them as Group:NAME. When empty, no groups are read."},
	{Name: "ottla.console.oidc.issuer", Type: String, Default: to(""), State: Honoured,
		Doc: "Issuer URL of the OpenID Connect provider by which users sign in to the console. If set, the console and the metrics require authentication."},
	{Name: "ottla.console.oidc.scopes", Type: List, Default: to("openid,profile,email"), State: Honoured,
		Doc: "Scopes that the console requests from the OpenID Connect provider."},
	{Name: "ottla.console.oidc.truststore.location", Type: String, Default: to(""), State: Honoured,
		Doc: "PEM file with the CA certificates of the OpenID Connect provider; when empty, those of the system."},
	{Name: "ottla.console.oidc.user.claim", Type: String, Default: to("sub"), Rule: nonEmpty{}, State: Honoured,
		Doc: "Claim that names the principal of a user who signs in to the console, such as email. Users must not be able to choose its value."},
	{Name: "ottla.console.oidc.user.lowercase", Type: Boolean, Default: to("false"), State: Honoured,
		Doc: "Whether the letters A to Z in the claim that names a console user are put in lower case. ACLs are case-sensitive."},
	{Name: "ottla.console.oidc.user.prefix", Type: String, Default: to(""), State: Honoured,
		Doc: "Prefix of the names of users who sign in by OpenID Connect, such as sso-. It keeps them apart from the cluster's other users."},
	{Name: "ottla.console.schema.registry.url", Type: Password, Default: to(""), State: Honoured,
		Doc: "Address of a schema registry, such as https://user:password@registry:8081. The console shows its subjects, and decodes " +
			"records by it. If empty, the console uses the built-in registry."},
	{Name: "ottla.console.readonly", Type: Boolean, Default: to("false"), State: Honoured,
		Doc: "Whether the web console is read-only. If false, browsers on the node's machine can also change topics, groups and settings."},
	{Name: "ottla.console.session.lifetime.ms", Type: Long, Default: to("28800000"), Rule: atLeast(1000), State: Honoured,
		Doc: "Time after which a user of the console has to sign in by OpenID Connect again."},
	{Name: "ottla.console.session.secret", Type: Password, Default: to(""), State: Honoured,
		Doc: "Random text of at least 32 characters that encrypts the console's session cookies, the same on all nodes. Changing it signs all users out."},
	{Name: "ottla.console.tls.listener", Type: String, Default: to(""), Rule: hostPort{}, State: Honoured,
		Doc: "Address (host:port) of the console over HTTPS, with the certificate of a TLS listener, or else one that the node generates. Disabled " +
			"when empty, or when the console is disabled. Kubernetes autoscaling reads the desired number of brokers from it."},
	{Name: "ottla.console.trusted.proxies", Type: List, Default: to(""), State: Honoured,
		Doc: "IP addresses or CIDR ranges of the reverse proxies whose X-Forwarded-For and X-Forwarded-Proto the console believes."},
	{Name: "ottla.cpu.request.millicores", Type: Int, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "CPU time that this broker can count on, in thousandths of a core, such as its container's request. Balancing and autoscaling measure " +
			"its load against that; it is not a limit. 0 is all that the machine or the container allows."},
	{Name: "ottla.disk.emergency.retention", Type: Boolean, Default: to("false"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether the oldest segments of a log directory are deleted when its disk is full, regardless of their topics' retention. Topics without " +
			"cleanup.policy=delete are exempt."},
	{Name: "ottla.disk.reserve.bytes", Type: Long, Default: to("-1"), Rule: atLeast(-1), Mode: ClusterWide, State: Honoured,
		Doc: "Free space reserved on the disk of each log directory, in bytes. Produced records cannot use it, so that metadata and offsets can still " +
			"be written and topics deleted; -1 is 1% of the disk, at most 1 GiB."},
	{Name: "ottla.events.max.bytes", Type: Long, Default: to("4194304"), Rule: atLeast(262144), State: Honoured,
		Doc: "Space for this node's copy of the cluster's events, in bytes. Half of it is for the events of groups. Beyond it the oldest are dropped."},
	{Name: "ottla.events.retention.ms", Type: Long, Default: to("604800000"), Rule: atLeast(60000), State: Honoured,
		Doc: "How long this node keeps the cluster's events, if they fit into ottla.events.max.bytes."},
	{Name: "ottla.frame.timeout.ms", Type: Int, Default: to("10000"), Rule: atLeast(1), State: Honoured,
		Doc: "Time without any data after which a connection is closed during the TLS handshake or authentication, in milliseconds. " +
			"If it is set, it also applies to a partly received request, which otherwise has connections.max.idle.ms."},
	{Name: "ottla.follower.eviction.enable", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether a leader takes one follower out of its ISRs before replica.lag.time.max.ms, if only that one is late or slow, or has a full " +
			"disk. Two replicas and min.insync.replicas always remain."},
	{Name: "ottla.http.produce.listener", Type: String, Default: to(""), Rule: hostPort{}, State: Honoured,
		Doc: "Address (host:port) that takes records by POST /topics/NAME, such as 0.0.0.0:8082; disabled when empty. It has the TLS and the " +
			"authentication of the schema registry."},
	{Name: "ottla.leader.demotion.enable", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether the controller moves the leaderships of one broker that is silent or slow, or has a stalled or full disk. A false alarm can " +
			"lose records of acks=1, and none of acks=all. If broker.session.timeout.ms is set, a silent broker gets that time."},
	{Name: "ottla.leader.recovery.timeout.ms", Type: Long, Default: to("20000"), Rule: atLeast(0), State: Honoured,
		Doc: "After all replicas of a partition have crashed, how long the controller waits for the last in-sync replicas before it elects the best " +
			"log among those that have returned. It waits 15 times as long while too few have returned to accept acks=all, and indefinitely if " +
			"ottla.acks.durable=false. A starting controller waits the same time for the other controllers before it votes."},
	{Name: "ottla.leader.warmup.ms", Type: Int, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Time after this broker's start in which it becomes a leader only where no other replica can, in milliseconds. If a restart " +
			"changes the broker's IP address, set it above the time for which clients cache DNS answers."},
	{Name: "ottla.log.flush.background.ms", Type: Long, Default: to("1000"), Rule: atLeast(0), State: Honoured,
		Doc: "Maximum time for which appended records wait for the background flush to disk, in milliseconds; 0 leaves it to the operating system, or with durable acks to readers and the periodic check of the ISR."},
	{Name: "ottla.log.journal.max.bytes", Type: Long, Default: to("536870912"), Rule: atLeast(65536), State: Honoured,
		Doc: "Maximum size of the write-ahead journal of each log directory, in bytes. It grows only as far as the load requires, and to a sixteenth " +
			"of the disk at most. A smaller journal makes the broker sync segment files more often."},
	{Name: "ottla.log.scrub.bytes.per.second", Type: Long, Default: to("10485760"), Rule: atLeast(0), State: Honoured,
		Doc: "Rate at which each log directory's rolled segments are scrubbed for corruption, in bytes per second. Each is read once in two days; 0 disables scrubbing."},
	{Name: "ottla.max.producer.ids", Type: Long, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Maximum number of idempotent producers whose state this node keeps, counted once for each partition they wrote to, " +
			"and twice if they went on under a new leader. Beyond it, the longest idle producers expire, as after producer.id.expiration.ms; " +
			"0 is as many as fit into a sixteenth of ottla.memory.limit."},
	{Name: "ottla.memory.acls.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for ACLs on each node, in bytes; 0 is 1/128 of ottla.memory.limit."},
	{Name: "ottla.memory.groups.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for the groups and committed offsets that a broker may have to coordinate, in bytes; 0 is 1/16 of ottla.memory.limit."},
	{Name: "ottla.memory.limit", Type: Long, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Memory budget of this process, in bytes, not a hard limit; 0 is what the machine or the container allows. Requests, " +
			"sessions and each kind of state get a share, beyond which new groups, topics and the like are refused."},
	{Name: "ottla.memory.members.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for the group members that a broker may have to coordinate, in bytes; 0 is 1/32 of ottla.memory.limit."},
	{Name: "ottla.memory.parsing.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Memory for the schemas that a node parses, compares and caches, in bytes; 0 is 1/16 of ottla.memory.limit."},
	{Name: "ottla.memory.partitions.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for the partition replicas on each broker, in bytes; 0 is 1/12 of ottla.memory.limit."},
	{Name: "ottla.memory.schemas.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for registered schemas on each broker, in bytes; 0 is 1/32 of ottla.memory.limit."},
	{Name: "ottla.memory.share.state.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for the state of share groups that a broker may have to coordinate, in bytes; 0 is 1/64 of ottla.memory.limit."},
	{Name: "ottla.memory.topics.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for the metadata of topics on each node, in bytes; 0 is 1/32 of ottla.memory.limit."},
	{Name: "ottla.memory.transactions.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for the transactional ids that a broker may have to coordinate, in bytes; 0 is 1/16 of ottla.memory.limit."},
	{Name: "ottla.memory.users.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Memory for users on each node, in bytes; 0 is 1/256 of ottla.memory.limit."},
	{Name: "ottla.metrics.max.series", Type: Int, Default: to("20000"), Rule: atLeast(0), State: Honoured,
		Doc: "Maximum number of group series in /metrics; the rest are summed as other. The same limit applies to metrics that clients push " +
			"(KIP-714), with a tenth of it per client."},
	{Name: "ottla.metrics.max.topics", Type: Int, Default: to("10000"), Rule: atLeast(1), State: Honoured,
		Doc: "Maximum number of topics that have series of their own in this broker's /metrics, up to seven each. Topics that get a replica " +
			"here later are summed as (other)."},
	{Name: "ottla.oauthbearer.groups.claim", Type: String, Default: to(""), State: Honoured,
		Doc: "Claim with the groups of a client that authenticates by OAUTHBEARER or a bearer token, such as groups. ACLs name them as Group:NAME. When empty, no groups are read."},
	{Name: "ottla.produce.max.decompressed.bytes", Type: Long, Default: to("1073741824"), Rule: atLeast(1), State: Honoured,
		Doc: "Maximum size that a produced batch may have after decompression, in bytes; larger batches are rejected."},
	{Name: "ottla.quarantine.retention.bytes", Type: Long, Default: to("-1"), Rule: atLeast(-1), Mode: ClusterWide, State: Honoured,
		Doc: "Bytes of truncated records that each log directory keeps in quarantine; -1 is a tenth of the disk. Beyond that, the oldest files are deleted, those with committed records last."},
	{Name: "ottla.quarantine.retention.ms", Type: Long, Default: to("604800000"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Time for which records that a truncation removed from a log stay in quarantine, in milliseconds."},
	{Name: "ottla.regex.max.steps", Type: Int, Default: to("10000"), Rule: atLeast(1), State: Honoured,
		Doc: "Maximum size of the regular expression of a subscription or of ListTransactions, in steps. A character is one step, and " +
			"a{1,50} is 50. Matching takes CPU time in proportion."},
	{Name: "ottla.remote.delete.delay.ms", Type: Long, Default: to("3600000"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Grace time for which deleted records of topics with tiered storage are hidden from clients and kept, on the disks and in the object store. " +
			"Until it ends, `ottla tier undelete` brings them back. 0 deletes at once."},
	{Name: "ottla.remote.url", Type: String, Default: to(""), State: Honoured,
		Doc: "Object store for tiered storage, used by topics with remote.storage.enable: s3://bucket/prefix?region=…, with endpoint=… for S3-compatible services, azblob://container/prefix?account=… for Azure Blob Storage, or file:///directory."},
	{Name: "ottla.retention.from.arrival", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether retention by time and min.compaction.lag.ms count from a record's arrival in the cluster, if that is later than its timestamp. " +
			"With false only the timestamp counts, as in Apache Kafka, and old records are deleted right after they are written."},
	{Name: "ottla.schema.registry.listener", Type: String, Default: to(""), Rule: hostPort{}, State: Honoured,
		Doc: "Address (host:port) of the schema registry's REST API, such as 0.0.0.0:8081; disabled when empty. Set it on every broker. It serves " +
			"HTTPS if the broker has a TLS listener."},
	{Name: "ottla.schema.registry.register.operation", Type: String, Default: to("Write"), Rule: oneOfFold("Write", "Alter"), State: Honoured,
		Doc: "ACL operation on a subject's topic that a new schema version needs. With Alter, producers can use only registered schemas. " +
			"Set the same on every broker."},
	{Name: acceptedRisks, Type: List, Default: to(""), State: Honoured,
		Rule: distinct(riskUnsignedTokens, riskSystemCAs, riskIgnoredClientAuth, riskNoACLs, riskAnyConsoleAccount, riskIgnoredPasswords),
		Doc: "Risks with which the node may start. Without its entry here, a security setting that would not protect refuses the start, " +
			"such as OAUTHBEARER without signing keys, or super.users without an authorizer."},
	{Name: "ottla.shutdown.linger.ms", Type: Int, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Time for which a broker keeps directing clients to the new leaders after its controlled shutdown, in milliseconds. Set it to " +
			"some seconds if connections to a stopped broker hang instead of being refused, as on Kubernetes."},
	{Name: InitialDirKey, Type: String, Default: to(""), State: Honoured,
		Doc: "Directory with files of ottla apply. At each start, before it reports ready, a broker adds the resources that the cluster lacks. It changes and deletes none."},
	{Name: InitialTopicsKey, Type: String, Default: to(""), Rule: initialTopicList{}, State: Honoured,
		Doc: "Topics that a broker creates at each start, before it reports ready, unless they exist. KAFKA_CREATE_TOPICS sets it too."},
	{Name: initialUsersKey, Type: Password, Rule: initialUserList{}, State: Honoured,
		Doc: "SCRAM users with which a new cluster begins, each written as for kafka-storage format --add-scram. Set the same on every controller. " +
			"It has no effect once the cluster has a SCRAM user or a topic."},
	{Name: "ottla.group.deadletterqueue.builtin.enable", Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured,
		Doc: "Whether share groups keep failed records in built-in dead letter topics. With false they drop them, as in Apache Kafka."},
	{Name: "ottla.share.partition.max.delayed.records", Type: Int, Default: to("10000"), Rule: between(0, 10000), Mode: ClusterWide, State: Honoured,
		Doc: "Maximum number of records per partition that a share group delays for their ottla-deliver-at header. At the limit, later " +
			"records wait too; 0 disables delayed delivery."},
}
