package clientconfig

import (
	"maps"
	"slices"
	"strings"

	"ottla/internal/config"
)

// Every known key is in one of the lists of this file, in [tuning], or a token key. The tests hold
// them against the keys of Apache Kafka and of librdkafka.

// producerKeys depend on each other or on the command. producer.go reads them.
var producerKeys = strings.Fields(`acks enable.idempotence max.in.flight.requests.per.connection
	batch.size delivery.timeout.ms partitioner partitioner.class partitioner.ignore.keys`)

// connectionKeys are read by address.go, tls.go, sasl.go and kerberos.go.
var connectionKeys = strings.Fields(`bootstrap.servers bootstrap.controllers security.protocol
	sasl.mechanism sasl.jaas.config sasl.username sasl.password sasl.oauthbearer.extensions
	sasl.oauthbearer.config sasl.oauthbearer.grant.type https.ca.location https.ca.pem
	sasl.oauthbearer.assertion.private.key.pem
	sasl.kerberos.service.name sasl.kerberos.keytab sasl.kerberos.principal
	ssl.truststore.location ssl.truststore.certificates ssl.truststore.type ssl.truststore.password
	ssl.keystore.location ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.type
	ssl.keystore.password ssl.key.password ssl.endpoint.identification.algorithm
	ssl.enabled.protocols ssl.cipher.suites ssl.protocol
	ssl.key.location ssl.certificate.location ssl.crl.location enable.ssl.certificate.verification`)

// aliases maps librdkafka's names to Java's.
var aliases = map[string]string{
	"metadata.broker.list":                         "bootstrap.servers",
	"request.required.acks":                        "acks",
	"compression.codec":                            "compression.type",
	"queue.buffering.max.ms":                       "linger.ms",
	"message.send.max.retries":                     "retries",
	"message.timeout.ms":                           "delivery.timeout.ms",
	"message.max.bytes":                            "max.request.size",
	"max.in.flight":                                "max.in.flight.requests.per.connection",
	"fetch.wait.max.ms":                            "fetch.max.wait.ms",
	"fetch.message.max.bytes":                      "max.partition.fetch.bytes",
	"sasl.mechanisms":                              "sasl.mechanism",
	"ssl.ca.location":                              "ssl.truststore.location",
	"ssl.ca.pem":                                   "ssl.truststore.certificates",
	"ssl.key.pem":                                  "ssl.keystore.key",
	"ssl.certificate.pem":                          "ssl.keystore.certificate.chain",
	"sasl.oauthbearer.client.id":                   "sasl.oauthbearer.client.credentials.client.id",
	"sasl.oauthbearer.client.secret":               "sasl.oauthbearer.client.credentials.client.secret",
	"sasl.oauthbearer.assertion.jwt.template.file": "sasl.oauthbearer.assertion.template.file",
}

// unusedKeys have no meaning for a command, and get no warning. An entry that ends with a dot
// stands for all keys that begin with it.
var unusedKeys = slices.Concat(
	// Flags choose the group, the first offset and the transaction. A command that borrows an
	// application's file must not move that application's offsets, or fence its producer.
	strings.Fields(`group.id group.instance.id group.protocol group.protocol.type group.remote.assignor
		auto.offset.reset enable.auto.commit auto.commit.enable auto.commit.interval.ms
		session.timeout.ms heartbeat.interval.ms max.poll.interval.ms max.poll.records
		partition.assignment.strategy share.acknowledgement.mode share.acquire.mode
		transactional.id transaction.timeout.ms transaction.two.phase.commit.enable
		allow.auto.create.topics exclude.internal.topics`),
	// --timeout bounds all waits.
	strings.Fields(`default.api.timeout.ms max.block.ms bootstrap.resolve.timeout.ms socket.
		reconnect.backoff. retry.backoff.`),
	// Java classes, and the internals of Java's clients.
	strings.Fields(`key.serializer key.serializer. key.deserializer key.deserializer. value.serializer
		value.serializer. value.deserializer value.deserializer. serializer.encoding
		deserializer.encoding interceptor.classes metric.reporters metrics. enable.metrics.push
		auto.include.jmx.reporter security.providers
		sasl.client.callback.handler.class sasl.kerberos.kinit.cmd
		sasl.kerberos.min.time.before.relogin sasl.kerberos.ticket. ssl.engine. ssl.provider
		ssl.keymanager.algorithm ssl.trustmanager.algorithm ssl.secure.random.implementation
		buffer.memory.allocation.strategy check.crcs client.dns.lookup compression.gzip.level
		compression.lz4.level compression.zstd.level internal. metadata.cluster.check.enable
		metadata.max.idle.ms metadata.recovery. partitioner.adaptive.partitioning.enable
		partitioner.availability.timeout.ms partitioner.rack.aware receive.buffer.bytes
		send.buffer.bytes sasl.oauthbearer.header.urlencode`),
	// Serializers of schema registries, whose keys share the file with the client's.
	strings.Fields(`schema.registry. basic.auth. bearer.auth. auto.register.schemas use.latest.version
		specific.avro.reader key.subject.name.strategy value.subject.name.strategy`),
	// The internals of librdkafka.
	strings.Fields(`api.version. batch.num.messages broker.address. broker.version.fallback
		builtin.features compression.level consume.callback.max.messages
		coordinator.query.interval.ms debug delivery.report.only.error enable.auto.offset.store
		enable.gapless.guarantee enable.partition.eof enable.random.seed
		enable.sasl.oauthbearer.unsecure.jwt enabled_events fetch.error.backoff.ms
		fetch.queue.backoff.ms log_level log.connection.close log.queue log.thread.name
		message.copy.max.bytes offset.store. plugin.library.paths produce.offset.report
		queue.buffering.backpressure.threshold queue.buffering.max.kbytes
		queue.buffering.max.messages queued.max.messages.kbytes queued.min.messages queuing.strategy
		receive.message.max.bytes sasl.oauthbearer.method
		sasl.oauthbearer.metadata.authentication.type
		ssl.ca.certificate.stores ssl.curves.list ssl.providers ssl.sigalgs.list
		statistics.interval.ms sticky.partitioning.linger.ms topic.blacklist topic.metadata.`),
)

// javaName returns the name under which a key is stored: Java's, if Java has the setting. It
// returns "" for an unknown key.
func javaName(name string) string {
	if name == "config.providers" || strings.HasPrefix(name, "config.providers.") {
		return name // the name of a provider keeps its case
	}
	name = strings.ToLower(name)
	// librdkafka also takes the properties of a topic with a prefix.
	for _, key := range []string{name, strings.TrimPrefix(name, "topic.")} {
		if java, ok := aliases[key]; ok {
			return java
		}
		if tuning[key] != nil || slices.Contains(producerKeys, key) || slices.Contains(connectionKeys, key) || isTokenKey(key) || isUnused(key) {
			return key
		}
	}
	return ""
}

func isUnused(key string) bool {
	return slices.ContainsFunc(unusedKeys, func(unused string) bool {
		return key == unused || strings.HasSuffix(unused, ".") && strings.HasPrefix(key, unused)
	})
}

// isTokenKey reports whether a key says how to get a token for OAUTHBEARER. Brokers have the same.
func isTokenKey(key string) bool {
	_, known := config.Lookup(key)
	return known && (strings.HasPrefix(key, "sasl.oauthbearer.") || strings.HasPrefix(key, "sasl.login."))
}

// knownNames returns the names to suggest for a misspelt one.
func knownNames() []string {
	unused := slices.DeleteFunc(slices.Clone(unusedKeys), func(key string) bool { return strings.HasSuffix(key, ".") })
	return slices.Concat(connectionKeys, producerKeys, slices.Sorted(maps.Keys(tuning)), slices.Sorted(maps.Keys(aliases)), unused)
}
