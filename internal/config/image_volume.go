package config

import (
	"fmt"
	"slices"
	"strings"
)

// kafkaVolume is where the images of Apache and Confluent declare their volume.
const kafkaVolume = "/var/lib/kafka/data"

// imageVariable is set by ottla's image.
const imageVariable = "OTTLA_IMAGE"

// checkKafkaVolume returns an error if a container has the volume of another image, and no setting
// places the data. The records would end with the container.
//
// The volume is not used by itself: the node may have its data in the default directory already,
// and outside a container the path may belong to an Apache Kafka on the same machine.
func (s Sources) checkKafkaVolume(in *input, env []string) error {
	setByKafkaVariable := func(e envSetting) bool { return strings.HasPrefix(e.name, "KAFKA_") }
	asContainer := variables(env)[imageVariable] != "" || slices.ContainsFunc(readEnv(env), setByKafkaVariable)
	placed := javaTrim(in.raw["log.dirs"].text+in.raw["log.dir"].text) != ""
	if !asContainer || placed || !exists(s.root+kafkaVolume) {
		return nil
	}
	return fmt.Errorf("%s is mounted for Kafka's image, and would get no data: set KAFKA_LOG_DIRS=%[1]s, or to the directory that has this node's data, by default %s",
		kafkaVolume, brokerTable.find("log.dir").defaultValue().text)
}
