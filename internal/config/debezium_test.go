package config

import (
	"strings"
	"testing"
)

func TestDebeziumVariablesAreNamed(t *testing.T) {
	for env, want := range map[string]string{
		"NODE_ID=2 KAFKA_NUM_PARTITIONS=3":                   "rename it to KAFKA_NODE_ID",
		"NODE_ROLE=broker CLUSTER_ID=4L6g3nShT-eMCtK--X86sw": "set KAFKA_PROCESS_ROLES",
		"NODE_ID=2 KAFKA_BROKER_ID=2":                        "",
		"NODE_ID=2 OTTLA_NUM_PARTITIONS=3":                   "",
	} {
		report, err := Check(Sources{Env: strings.Fields(env)})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(report.Warnings, "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: the warnings are %q, want %q", env, got, want)
		}
	}
}
