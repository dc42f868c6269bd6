package lifecycle

import (
	"ottla/internal/config"
	"ottla/internal/protocol"
)

// fileSettings returns what a static configuration says about replication.
func fileSettings(static *config.Config) protocol.FileSettings {
	s := protocol.FileSettings{HasRegistry: static.String("ottla.schema.registry.listener") != ""}
	for _, key := range config.ReplicationKeys() {
		if static.IsSet(key) {
			s.Values = append(s.Values, protocol.FileSetting{Key: key, Value: int32(static.Int(key))})
		}
	}
	return s
}
