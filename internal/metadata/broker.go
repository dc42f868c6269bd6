package metadata

import (
	"slices"
	"strings"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A Broker is a broker's registration. Source: Kafka's BrokerRegistration.
type Broker struct {
	ID int32
	// Epoch is the offset of the record that registered this incarnation. A request that names
	// another epoch gets STALE_BROKER_EPOCH.
	Epoch       int64
	Incarnation uuid.UUID // chosen by the process when it starts
	Endpoints   []Endpoint
	Features    []FeatureRange // ordered by name
	Rack        *string        // nil for none
	// A Fenced broker leads no partition and clients do not see it. Every broker starts fenced.
	Fenced bool
	// A broker InControlledShutdown keeps its replicas but must not lead a partition.
	InControlledShutdown bool
	// LogDirs has the ids of the online log directories. It is empty below metadata.version 17.
	LogDirs []uuid.UUID
	// CordonedLogDirs get no new replicas. nil means that the broker did not say,
	// which differs from none.
	CordonedLogDirs []uuid.UUID
}

// An Endpoint is an address at which a node listens.
type Endpoint struct {
	Name             string // of the listener
	Host             string
	Port             uint16
	SecurityProtocol int16 // Kafka's code: 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL
}

// A FeatureRange has the lowest and the highest level of a feature that a node supports.
type FeatureRange struct {
	Name     string
	Min, Max int16
}

// Cordoned reports whether no log directory of the broker takes new replicas (KIP-1066).
func (b *Broker) Cordoned() bool {
	return len(b.LogDirs) > 0 && !slices.ContainsFunc(b.LogDirs, func(d uuid.UUID) bool { return !slices.Contains(b.CordonedLogDirs, d) })
}

// IgnoresCase reports whether a log directory of the broker takes two names that differ only in
// letter case for the same.
func (b *Broker) IgnoresCase() bool {
	return slices.ContainsFunc(b.Features, func(f FeatureRange) bool { return f.Name == protocol.FeatureIgnoresCase })
}

// RackName returns the broker's rack; empty if it has none.
func (b *Broker) RackName() string {
	if b.Rack == nil {
		return ""
	}
	return *b.Rack
}

// Endpoint returns the broker's address for the listener of that name.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) { return endpoint(b.Endpoints, listener) }

// HasLogDir reports whether a replica can be served that the metadata has in log directory id: the
// directory is online, as far as is known. It is if the broker listed none, as below
// metadata.version 17, or has not said yet where the replica is.
func (b *Broker) HasLogDir(id uuid.UUID) bool {
	if id.IsReserved() {
		return id != uuid.LostDir
	}
	return len(b.LogDirs) == 0 || slices.Contains(b.LogDirs, id)
}

// A Controller is a controller's registration (KIP-919).
type Controller struct {
	ID          int32
	Incarnation uuid.UUID
	Endpoints   []Endpoint
	Features    []FeatureRange // ordered by name
	// ZkMigrationReady is unused. It is kept because Apache's record has it.
	ZkMigrationReady bool
}

// Endpoint returns the controller's address for the listener of that name.
func (c *Controller) Endpoint(listener string) (Endpoint, bool) {
	return endpoint(c.Endpoints, listener)
}

func endpoint(all []Endpoint, listener string) (Endpoint, bool) {
	i := slices.IndexFunc(all, func(e Endpoint) bool { return e.Name == listener })
	if i < 0 {
		return Endpoint{}, false
	}
	return all[i], true
}

func newBroker(r *records.RegisterBrokerRecord) *Broker {
	b := &Broker{
		ID: r.BrokerID, Epoch: r.BrokerEpoch, Incarnation: r.IncarnationID, Rack: r.Rack,
		Fenced: r.Fenced, InControlledShutdown: r.InControlledShutdown,
		LogDirs: r.LogDirs, CordonedLogDirs: r.CordonedLogDirs,
	}
	for _, e := range r.EndPoints {
		b.Endpoints = append(b.Endpoints, Endpoint(e))
	}
	for _, f := range r.Features {
		b.Features = append(b.Features, FeatureRange{f.Name, f.MinSupportedVersion, f.MaxSupportedVersion})
	}
	sortFeatures(b.Features)
	return b
}

// record returns the record from which newBroker makes b.
func (b *Broker) record() *records.RegisterBrokerRecord {
	r := &records.RegisterBrokerRecord{
		BrokerID: b.ID, BrokerEpoch: b.Epoch, IncarnationID: b.Incarnation, Rack: b.Rack,
		Fenced: b.Fenced, InControlledShutdown: b.InControlledShutdown,
		LogDirs: b.LogDirs, CordonedLogDirs: b.CordonedLogDirs,
	}
	for _, e := range b.Endpoints {
		r.EndPoints = append(r.EndPoints, records.BrokerEndpoint(e))
	}
	for _, f := range b.Features {
		r.Features = append(r.Features, records.BrokerFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	return r
}

func newController(r *records.RegisterControllerRecord) *Controller {
	c := &Controller{ID: r.ControllerID, Incarnation: r.IncarnationID, ZkMigrationReady: r.ZkMigrationReady}
	for _, e := range r.EndPoints {
		c.Endpoints = append(c.Endpoints, Endpoint(e))
	}
	for _, f := range r.Features {
		c.Features = append(c.Features, FeatureRange{f.Name, f.MinSupportedVersion, f.MaxSupportedVersion})
	}
	sortFeatures(c.Features)
	return c
}

// record returns the record from which newController makes c.
func (c *Controller) record() *records.RegisterControllerRecord {
	r := &records.RegisterControllerRecord{ControllerID: c.ID, IncarnationID: c.Incarnation, ZkMigrationReady: c.ZkMigrationReady}
	for _, e := range c.Endpoints {
		r.EndPoints = append(r.EndPoints, records.ControllerEndpoint(e))
	}
	for _, f := range c.Features {
		r.Features = append(r.Features, records.ControllerFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	return r
}

// sortFeatures sorts by name, because records have no order.
func sortFeatures(f []FeatureRange) {
	slices.SortFunc(f, func(a, b FeatureRange) int { return strings.Compare(a.Name, b.Name) })
}
