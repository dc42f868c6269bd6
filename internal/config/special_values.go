package config

// positiveKeys have no range in Kafka, or one that includes 0, although a node cannot work with
// less than 1. People write 0 or -1 for "no limit", which none of these keys has.
var positiveKeys = []string{
	"broker.heartbeat.interval.ms", "broker.session.timeout.ms", "controller.quorum.election.timeout.ms", "controller.quorum.fetch.timeout.ms",
	"controller.quorum.request.timeout.ms", "controller.socket.timeout.ms", "group.max.session.timeout.ms",
	"initial.broker.registration.timeout.ms", "internal.metadata.log.segment.bytes", "replica.lag.time.max.ms", "replica.socket.timeout.ms",
	"request.timeout.ms", "socket.connection.setup.timeout.ms",
}

// checkSpecialValues refuses the values -1, 0 and empty where Kafka's table accepts them and they
// have no meaning with which a node works.
func (c *Config) checkSpecialValues(need demand) {
	for _, key := range positiveKeys {
		need(c.IsNull(key) || c.Long(key) > 0, key, key+" must be at least 1", "neither 0 nor -1 has a special meaning for this key")
	}
	for _, key := range []string{"connections.max.idle.ms", "sasl.server.max.receive.size"} {
		need(c.Long(key) != 0, key, key+"=0 would close every connection", "-1 is no limit")
	}
	const dir = "metadata.log.dir"
	need(c.IsNull(dir) || c.String(dir) != "", dir, dir+" is empty", "specify a directory, or remove the key to use the first of log.dirs")
}
