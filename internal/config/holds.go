package config

// waitForReadersKey is a key of topics, and of brokers for their default.
const waitForReadersKey = "ottla.retention.wait.for.readers"

const waitForReadersDoc = "Whether retention by time and compaction keep the records that a table, or a share group in use, has not finished. " +
	"Trims, retention.bytes and a disk that runs short do not wait. false is Apache Kafka's rule."

var holdBrokerKeys = []Key{
	{Name: "ottla.retention.idle.queue.ms", Type: Long, Default: to("1209600000"), Rule: atLeast(0), Mode: ClusterWide, State: Honoured,
		Doc: "Time for which retention and compaction still wait for a share group after its last member has stopped reading the topic, in milliseconds."},
	{Name: waitForReadersKey, Type: Boolean, Default: to("true"), Mode: ClusterWide, State: Honoured, Doc: waitForReadersDoc},
}

var holdTopicKeys = []Key{
	{Name: waitForReadersKey, Type: Boolean, Default: to("true"), Extension: true, State: Honoured, Synonyms: []Synonym{{waitForReadersKey, 1}},
		Doc: waitForReadersDoc},
}
