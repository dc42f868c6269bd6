package bootstrap

import (
	"cmp"
	"time"

	"ottla/internal/config"
	"ottla/internal/quorum"
)

// ForMetadata is the purpose of the connections on which a node without a controller fetches the
// metadata.
const ForMetadata = "metadata"

// Voters returns the controllers that this one is configured with. It decides with them if there is
// no quorum yet and it is one of them. Else they say where the quorum can be found.
//
// They are those of controller.quorum.voters. If that is not set, they are those for which
// `kafka-storage format` made the directory of the metadata log. If that names none either, this
// node decides alone, unless it knows of other controllers.
func (b *Bootstrap) Voters() ([]quorum.Replica, error) {
	if len(b.view.Static.Voters()) > 0 {
		return ConfiguredControllers(b.view.Static), nil
	}
	stored, err := quorum.StoredVoters(b.dirs.FS, b.dirs.Metadata().Path())
	switch {
	case err != nil || len(stored) > 0:
		return stored, err
	case b.view.Static.LoneVoter():
		return []quorum.Replica{{NodeID: b.view.NodeID}}, nil
	}
	return ConfiguredControllers(b.view.Static), nil
}

// ConfiguredControllers returns the controllers that the configuration names.
func ConfiguredControllers(c *config.Config) (out []quorum.Replica) {
	name := c.ControllerListenerNames()[0]
	for _, v := range c.Voters() {
		out = append(out, quorum.Replica{NodeID: v.ID, Endpoints: []quorum.Endpoint{{Name: name, Host: v.Host, Port: uint16(v.Port)}}})
	}
	if len(c.Voters()) == 0 {
		for _, at := range bootstrapControllers(c) {
			out = append(out, quorum.Replica{NodeID: -1, Endpoints: []quorum.Endpoint{at}})
		}
	}
	return out
}

// bootstrapControllers are the addresses in controller.quorum.bootstrap.servers. One may be this
// node's own.
func bootstrapControllers(c *config.Config) (out []quorum.Endpoint) {
	for _, s := range c.BootstrapServers() {
		out = append(out, quorum.Endpoint{Name: c.ControllerListenerNames()[0], Host: s.Host, Port: uint16(s.Port)})
	}
	return out
}

// ElectionTimeout returns how long voters wait for a silent leader. Kafka has one key for that, and
// one for an election without a winner. Raft has a single timeout, so it takes the longer of those
// that are set.
func ElectionTimeout(c *config.Config) time.Duration {
	const election, fetch = "controller.quorum.election.timeout.ms", "controller.quorum.fetch.timeout.ms"
	if c.IsSet(fetch) && (!c.IsSet(election) || c.Duration(fetch) > c.Duration(election)) {
		return c.Duration(fetch)
	}
	return c.Duration(election)
}

// LogOptions says how a node keeps the metadata log.
func LogOptions(c *config.Config) quorum.LogOptions {
	o := quorum.LogOptions{
		SegmentBytes: c.Bytes("metadata.log.segment.bytes"), SegmentAge: max(c.Duration("metadata.log.segment.ms"), time.Millisecond),
		MaxBytes: c.Bytes("metadata.max.retention.bytes"), MaxAge: c.Duration("metadata.max.retention.ms"),
		QuarantineAge: c.Duration("ottla.quarantine.retention.ms"),
	}
	if !c.IsNull("internal.metadata.log.segment.bytes") {
		o.SegmentBytes = c.Bytes("internal.metadata.log.segment.bytes")
	}
	// Zero is as little as can be in Kafka, and stands for the default in LogOptions.
	o.MaxBytes, o.MaxAge, o.QuarantineAge = cmp.Or(o.MaxBytes, 1), cmp.Or(o.MaxAge, 1), cmp.Or(o.QuarantineAge, 1)
	return o
}
