package metadata

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// levelResource holds the finalized level of ottla.version in the metadata log, as a setting of a
// broker that cannot exist. A FeatureLevelRecord would close the way back to Apache Kafka, whose
// controllers stop at a feature that they do not know. They keep a setting. No request can read or
// change this resource.
var levelResource = BrokerResource(-1)

// OttlaVersionRecord returns the record that finalizes a level of ottla.version.
func OttlaVersionRecord(level protocol.OttlaVersion) *records.ConfigRecord {
	r := &records.ConfigRecord{ResourceType: int8(levelResource.Type), ResourceName: levelResource.Name, Name: protocol.FeatureOttla}
	if level > 0 {
		value := strconv.Itoa(int(level))
		r.Value = &value
	}
	return r
}

// replayConfig applies a setting, the level of ottla.version, the state of a mirror, a table, a
// hold, a lineage, a former order, the groups of a token, an ended session, the arrival of foreign
// records, an owner, or a record of replication.go.
func (d *Delta) replayConfig(r *records.ConfigRecord) (err error) {
	resource := Resource{ResourceType(r.ResourceType), r.ResourceName}
	if resource != levelResource {
		d.setConfig(resource, r.Name, r.Value)
		return nil
	}
	end := strings.IndexByte(r.Name, '/') + 1 // each prefix ends with its only slash
	switch prefix, key := r.Name[:end], r.Name[end:]; {
	case prefix == mirrorPrefix:
		return d.setMirror(key, r.Value)
	case prefix == mirroredPrefix:
		return d.setMirrored(key, r.Value)
	case prefix == tablePrefix:
		return d.setTable(key, r.Value)
	case prefix == holdPrefix:
		return d.setHold(key, r.Value)
	case prefix == lineagePrefix:
		return d.setLineage(key, r.Value)
	case prefix == formerOrderPrefix:
		return d.setFormerOrder(key, r.Value)
	case prefix == tokenGroupsPrefix:
		return d.setTokenGroups(key, r.Value)
	case prefix == endedSessionPrefix:
		return d.setEndedSession(key, r.Value)
	case prefix == growingPrefix:
		return d.setGrowing(key, r.Value)
	case prefix == ownerPrefix:
		d.replayOwner(key, r.Value)
	case r.Name == foreignRecordsKey:
		d.next.foreignRecords, d.others = r.Value != nil, true
	case r.Name == minISRChosenKey:
		d.next.minISRChosen, d.others = r.Value != nil, true
	case r.Name == protocol.FeatureOttla:
		var level int64
		if r.Value != nil {
			level, err = strconv.ParseInt(*r.Value, 10, 16)
		}
		d.next.ottlaVersion, d.others = protocol.OttlaVersion(level), true
	default:
		d.setConfig(resource, r.Name, r.Value)
	}
	return err
}

// OttlaVersion returns the finalized level of ottla.version.
func (img *Image) OttlaVersion() protocol.OttlaVersion { return img.ottlaVersion }

// AllOttla reports whether nodes may use ottla's own records and requests: ottla.version is above
// 0, and no registered broker or controller runs Apache Kafka.
//
// It does not matter which levels the registrations support. After a stop of all nodes they are
// those of an older release, and leader recovery must work before each node has registered again.
// No such release runs beside this one: see [protocol.CheckRollingUpgrade].
func (img *Image) AllOttla() bool { return img.allOttla }

// AtLatestLevel reports whether nodes may also use what the previous release would misread: the
// cluster is [Image.AllOttla], and `ottla cluster upgrade` has finalized this release's level.
func (img *Image) AtLatestLevel() bool {
	return img.allOttla && img.ottlaVersion >= protocol.OttlaVersionLatest
}

// WhyNotAllOttla returns the cause and the remedy for an administrator, if the cluster is not
// [Image.AllOttla]. Otherwise it returns "". subject is what needs that, in the plural.
func (img *Image) WhyNotAllOttla(subject string) string {
	if img.allOttla {
		return ""
	}
	if apache := img.ApacheNodes(); len(apache) > 0 {
		return fmt.Sprintf("%s need ottla on all nodes, but nodes %v run Apache Kafka. Replace them, or unregister them if they are gone.", subject, apache)
	}
	return fmt.Sprintf("%s need a level of %s above 0. Run `ottla cluster upgrade`.", subject, protocol.FeatureOttla)
}

// HasApacheBroker reports whether a registered broker runs Apache Kafka.
func (img *Image) HasApacheBroker() bool { return len(img.apacheBrokers) > 0 }

// ApacheBrokers returns the ids of the registered brokers that run Apache Kafka. The slice is
// shared.
func (img *Image) ApacheBrokers() []int32 { return img.apacheBrokers }

// classifyNodes computes AllOttla and ApacheBrokers.
func (img *Image) classifyNodes() {
	img.allOttla, img.apacheBrokers = img.ottlaVersion > 0 && len(img.ApacheNodes()) == 0, nil
	for b := range img.Brokers() {
		if !RunsOttla(b.Features) {
			img.apacheBrokers = append(img.apacheBrokers, b.ID)
		}
	}
}

// ApacheNodes returns the ids of the registered brokers and controllers that run Apache Kafka.
func (img *Image) ApacheNodes() []int32 {
	return img.nodesWhere(func(features []FeatureRange) bool { return !RunsOttla(features) })
}

// NodesWithout returns the ids of the registered brokers and controllers that keep a level of
// ottla.version from being finalized.
func (img *Image) NodesWithout(level protocol.OttlaVersion) []int32 {
	return img.nodesWhere(func(features []FeatureRange) bool { return OttlaSupport(features) < level })
}

// nodesWhere returns the ids of the brokers and controllers whose registration matches, each once.
func (img *Image) nodesWhere(matches func([]FeatureRange) bool) []int32 {
	ids := map[int32]struct{}{}
	for b := range img.Brokers() {
		if matches(b.Features) {
			ids[b.ID] = struct{}{}
		}
	}
	for c := range img.Controllers() {
		if matches(c.Features) {
			ids[c.ID] = struct{}{}
		}
	}
	return sorted(ids)
}

// RunsOttla reports whether the features of a registration are those of ottla, and not of Apache
// Kafka.
func RunsOttla(features []FeatureRange) bool {
	return slices.ContainsFunc(features, func(f FeatureRange) bool { return f.Name == protocol.FeatureOttla })
}

// OttlaSupport returns the highest level of ottla.version among the features of a registration. It
// is 0 for Apache Kafka.
func OttlaSupport(features []FeatureRange) protocol.OttlaVersion {
	for _, f := range features {
		if f.Name == protocol.FeatureOttla {
			return protocol.OttlaVersion(f.Max)
		}
	}
	return 0
}

// KeepsEvents reports whether the features of a registration are those of a node that has the APIs
// of events.
func KeepsEvents(features []FeatureRange) bool {
	return OttlaSupport(features) >= protocol.OttlaVersionLatest
}
