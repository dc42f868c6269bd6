package config

import (
	"strings"
	"testing"
)

func TestKafkaVolumeIsNotIgnored(t *testing.T) {
	root := t.TempDir()
	_, err := Parse(Sources{Env: []string{"OTTLA_IMAGE=true"}, root: root})
	wantError(t, "without the volume", err, "")
	writeFile(t, root, "var/lib/kafka/data/.keep", "")
	const remedy = "set KAFKA_LOG_DIRS=/var/lib/kafka/data"
	for env, want := range map[string]string{
		"OTTLA_IMAGE=true": remedy, "KAFKA_NODE_ID=1": remedy,
		"OTTLA_IMAGE=true KAFKA_LOG_DIRS=/var/lib/kafka/data": "", "KAFKA_LOG_DIR=/data": "",
		"KAFKA_HOME=/opt/kafka": "", // a machine with Apache Kafka
	} {
		c, err := Parse(Sources{Env: strings.Fields(env), root: root})
		wantError(t, env, err, want)
		if err == nil && len(c.Warnings()) > 0 {
			t.Errorf("%s: %v", env, c.Warnings())
		}
	}
}
