package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// fileSettingsTag is a tagged field of a BrokerHeartbeat request.
const fileSettingsTag = 10_171

// FileSettings are what a broker's static configuration says about the replication of topics. A
// controller with another file obeys them where it would apply a default.
type FileSettings struct {
	Values      []FileSetting // the replication factors and minimums of in-sync replicas that are set
	HasRegistry bool          // it serves the schema registry, so _schemas is an internal topic
}

// A FileSetting is a key with its value.
type FileSetting struct {
	Key   string
	Value int32
}

// SetFileSettings adds a broker's settings to its heartbeat, if it has any.
func SetFileSettings(req *kmsg.BrokerHeartbeatRequest, s FileSettings) {
	if len(s.Values) > 0 || s.HasRegistry {
		req.UnknownTags.Set(fileSettingsTag, appendOwn(nil, &s))
	}
}

// FileSettingsOf returns what SetFileSettings has added; zero if the field is missing or malformed.
func FileSettingsOf(req *kmsg.BrokerHeartbeatRequest) FileSettings {
	return readTag[FileSettings](&req.UnknownTags, fileSettingsTag)
}
