package controller

import (
	"testing"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// The metadata has a value as it was written. The controller has to read it as the brokers do.
func TestSettingsAreReadAsBrokersDo(t *testing.T) {
	s := modelBase(t)
	s.do(func(turn *turn) {
		set := func(r metadata.Resource, key, value string) {
			turn.emit(&records.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: key, Value: &value})
		}
		set(metadata.TopicResource("spaced"), minISRKey, "2 ")
		set(metadata.TopicResource("spaced"), uncleanKey, " True")
		set(metadata.TopicResource("invalid"), minISRKey, "two")
		set(metadata.ClusterDefaults, minISRKey, "\t3")
		set(metadata.ClusterDefaults, "default.replication.factor", "3 ")
		set(metadata.ClusterDefaults, "ottla.leader.demotion.enable", "TRUE")
		set(metadata.BrokerResource(1), metadata.EmptyKey, "True ")
	})
	turn := newTurn(&s.world, s.img, s.now)
	brokers := s.world.config.WithDynamic(nil, s.img.Config(metadata.ClusterDefaults))
	for _, name := range []string{"spaced", "invalid", "unset"} {
		topic := brokers.Topic(s.img.Config(metadata.TopicResource(name)))
		if got, want := turn.minISR(name).of(1), topic.Int(minISRKey); got != want {
			t.Errorf("%s: %s is %d, and %d on brokers", name, minISRKey, got, want)
		}
		if got, want := turn.unclean(name), topic.Bool(uncleanKey); got != want {
			t.Errorf("%s: %s is %t, and %t on brokers", name, uncleanKey, got, want)
		}
	}
	if got := turn.brokerSetting("default.replication.factor"); got != 3 {
		t.Errorf("default.replication.factor is %d, want 3", got)
	}
	if !s.img.BeingEmptied(1) {
		t.Errorf("%s=True does not empty the broker", metadata.EmptyKey)
	}
	if !turn.demotes() {
		t.Error("ottla.leader.demotion.enable=TRUE switches demotion off")
	}
}
