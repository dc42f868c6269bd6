package metadata

import (
	"strconv"
	"strings"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// levelResource holds the finalized level of ottla.version in the metadata log, as a setting of a
// broker that cannot exist. A FeatureLevelRecord would close the way back to Apache Kafka, whose
// controllers stop at a feature that they do not know. They keep a setting, and so does ottla
// 0.9.0. No request can read or change this resource.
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

// OttlaVersion returns the finalized level of ottla.version. [Image.Supports] says whether it is in
// force.
func (img *Image) OttlaVersion() protocol.OttlaVersion { return img.ottlaVersion }

// Supports reports whether nodes may use the records and requests of a level of ottla.version: the
// level is finalized, and every registered broker and controller supports it.
func (img *Image) Supports(level protocol.OttlaVersion) bool { return img.ottlaInForce >= level }

// HasApacheBroker reports whether a registered broker runs Apache Kafka.
func (img *Image) HasApacheBroker() bool { return img.hasApacheBroker }

// findApacheBroker computes HasApacheBroker.
func (img *Image) findApacheBroker() bool {
	for b := range img.Brokers() {
		if _, isOttla := OttlaSupport(b.Features); !isOttla {
			return true
		}
	}
	return false
}

// NodesBelow returns the ids of the registered brokers and controllers that do not support a level
// of ottla.version, each once.
func (img *Image) NodesBelow(level protocol.OttlaVersion) []int32 {
	below := map[int32]struct{}{}
	for b := range img.Brokers() {
		if supported, _ := OttlaSupport(b.Features); supported < level {
			below[b.ID] = struct{}{}
		}
	}
	for c := range img.Controllers() {
		if supported, _ := OttlaSupport(c.Features); supported < level {
			below[c.ID] = struct{}{}
		}
	}
	return sorted(below)
}

// levelInForce returns the highest level that is finalized and that all nodes support.
func (img *Image) levelInForce() protocol.OttlaVersion {
	level := img.ottlaVersion
	for level > 0 && len(img.NodesBelow(level)) > 0 {
		level--
	}
	return level
}

// OttlaSupport returns the highest level of ottla.version among the features of a registration. ok
// is false if it has none: the node is Apache Kafka's, or a controller of ottla 0.9.0 or earlier.
func OttlaSupport(features []FeatureRange) (level protocol.OttlaVersion, ok bool) {
	for _, f := range features {
		if f.Name == protocol.FeatureOttla {
			return protocol.OttlaVersion(f.Max), true
		}
	}
	return 0, false
}

// HasAuditTrail reports whether a controller's release keeps an audit trail. c may be nil.
func (c *Controller) HasAuditTrail() bool {
	if c == nil {
		return false
	}
	level, _ := OttlaSupport(c.Features)
	return level >= protocol.OttlaVersion3
}
