package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
)

// A newly mirrored topic is as replicated as the source's, as far as there are brokers for that,
// unless the mirror or this cluster says otherwise. Later changes at the source do not follow.

const minISRKey, defaultFactorKey = "min.insync.replicas", "default.replication.factor"

// replicationFactor returns that of a topic here, or the one that it is to be created with.
func (f *follower) replicationFactor(img *metadata.Image, name string, source *sourceTopic) int {
	c := f.o.View.Config()
	switch own := img.TopicByName(name); {
	case own != nil:
		return fewestReplicas(own)
	case f.mirror.ReplicationFactor > 0:
		return int(f.mirror.ReplicationFactor)
	case c.IsSet(defaultFactorKey):
		return c.Int(defaultFactorKey)
	}
	return max(1, min(source.replicas, len(slices.Collect(img.Brokers()))))
}

// fewestReplicas is the replication factor of a topic: a partition that is being moved has more.
func fewestReplicas(t *metadata.Topic) (n int) {
	for _, p := range t.Partitions() {
		n = min(cmp.Or(n, len(p.Replicas)), len(p.Replicas))
	}
	return n
}

// sourceMinISR returns how many replicas acknowledge a write at the source. One without that
// setting, such as Redpanda, waits for a majority.
func sourceMinISR(t *sourceTopic, settings sourceSettings) int {
	n, err := strconv.Atoi(settings.values[minISRKey])
	if err != nil {
		n = t.replicas/2 + 1
	}
	return min(n, t.replicas)
}

// setsMinISR reports whether an administrator has chosen this cluster's min.insync.replicas. A
// dynamic value of 1 does not show that, since the controller sets it by itself (KIP-966).
func setsMinISR(c *config.Config) bool {
	inFile := func(s config.EntrySynonym) bool { return s.Source == kmsg.ConfigSourceStaticBrokerConfig }
	return c.Int(minISRKey) > 1 || slices.ContainsFunc(c.DescribeBroker(config.Describe{Names: []string{minISRKey}, Synonyms: true})[0].ConfigSynonyms, inFile)
}

// keepMinISR adds min.insync.replicas to the settings of a newly mirrored topic, unless they or
// this cluster have a value.
func (f *follower) keepMinISR(settings map[string]string, minISR int) {
	if _, set := settings[minISRKey]; !set && minISR > 1 && !setsMinISR(f.o.View.Config()) {
		settings[minISRKey] = strconv.Itoa(minISR)
	}
}

// reductions returns notes on how a topic is less replicated than at the source.
func (f *follower) reductions(img *metadata.Image, own *metadata.Topic, replicas, minISR int) (notes []string) {
	factor := fewestReplicas(own)
	if factor < replicas {
		notes = append(notes, fmt.Sprintf("the replication factor is %d here and %d at the source; with enough brokers, `ottla topic set-replication-factor TOPIC --to %[2]d` raises it", factor, replicas))
	}
	n, err := strconv.Atoi(img.Config(metadata.TopicResource(own.Name))[minISRKey])
	if err != nil {
		n = f.o.View.Config().Int(minISRKey)
	}
	if n < minISR {
		notes = append(notes, fmt.Sprintf("%s is %d here and %d at the source; with enough replicas, `ottla topic alter TOPIC -c %[1]s=%[3]d` raises it", minISRKey, n, minISR))
	}
	return notes
}
