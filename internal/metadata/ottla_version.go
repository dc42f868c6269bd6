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
// hold, a lineage, the groups of a token, an ended session, the arrival of foreign records, an
// owner, or a record of replication.go.
func (d *Delta) replayConfig(r *records.ConfigRecord) (err error) {
	resource := Resource{ResourceType(r.ResourceType), r.ResourceName}
	if name, ok := strings.CutPrefix(r.Name, mirrorPrefix); ok && resource == levelResource {
		return d.setMirror(name, r.Value)
	}
	if key, ok := strings.CutPrefix(r.Name, mirroredPrefix); ok && resource == levelResource {
		return d.setMirrored(key, r.Value)
	}
	if name, ok := strings.CutPrefix(r.Name, tablePrefix); ok && resource == levelResource {
		return d.setTable(name, r.Value)
	}
	if key, ok := strings.CutPrefix(r.Name, holdPrefix); ok && resource == levelResource {
		return d.setHold(key, r.Value)
	}
	if key, ok := strings.CutPrefix(r.Name, lineagePrefix); ok && resource == levelResource {
		return d.setLineage(key, r.Value)
	}
	if id, ok := strings.CutPrefix(r.Name, tokenGroupsPrefix); ok && resource == levelResource {
		return d.setTokenGroups(id, r.Value)
	}
	if id, ok := strings.CutPrefix(r.Name, endedSessionPrefix); ok && resource == levelResource {
		return d.setEndedSession(id, r.Value)
	}
	if r.Name == foreignRecordsKey && resource == levelResource {
		d.next.foreignRecords, d.others = r.Value != nil, true
		return nil
	}
	if key, ok := strings.CutPrefix(r.Name, ownerPrefix); ok && resource == levelResource {
		d.replayOwner(key, r.Value)
		return nil
	}
	if id, ok := strings.CutPrefix(r.Name, growingPrefix); ok && resource == levelResource {
		return d.setGrowing(id, r.Value)
	}
	if r.Name == minISRChosenKey && resource == levelResource {
		d.next.minISRChosen, d.others = r.Value != nil, true
		return nil
	}
	if resource != levelResource || r.Name != protocol.FeatureOttla {
		d.setConfig(resource, r.Name, r.Value)
		return nil
	}
	var level int64
	if r.Value != nil {
		level, err = strconv.ParseInt(*r.Value, 10, 16)
	}
	d.next.ottlaVersion, d.others = protocol.OttlaVersion(level), true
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
func (img *Image) HasApacheBroker() bool { return img.hasApacheBroker }

// classifyNodes computes AllOttla and HasApacheBroker.
func (img *Image) classifyNodes() {
	img.allOttla, img.hasApacheBroker = img.ottlaVersion > 0 && len(img.ApacheNodes()) == 0, false
	for b := range img.Brokers() {
		img.hasApacheBroker = img.hasApacheBroker || !RunsOttla(b.Features)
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
