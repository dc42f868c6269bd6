package config

import "testing"

func TestSpecialValuesWithoutMeaning(t *testing.T) {
	refusals := map[string]string{
		"connections.max.idle.ms=0": "-1 is no limit", "connections.max.idle.ms=-1": "",
		"sasl.server.max.receive.size=0": "-1 is no limit", "sasl.server.max.receive.size=-1": "",
		"metadata.log.dir=": "metadata.log.dir is empty",
	}
	for _, key := range positiveKeys {
		refusals[key+"=0"], refusals[key+"=-1"] = key+" must be at least 1", key
	}
	for setting, want := range refusals {
		_, err := Parse(Sources{Set: []string{setting}})
		wantError(t, setting, err, want)
	}
}
