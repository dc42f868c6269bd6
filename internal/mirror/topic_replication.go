package mirror

import (
	"fmt"
	"strconv"

	"ottla/internal/config"
	"ottla/internal/metadata"
)

// A newly mirrored topic is as replicated as the source's, as far as there are brokers for that,
// and at least as any new topic, unless the mirror or this cluster says otherwise. Later
// changes at the source do not follow.

const minISRKey, defaultFactorKey = config.MinISRKey, config.DefaultFactorKey

// replicationFactor returns that of a topic here, or the one that it is to be created with.
func (f *follower) replicationFactor(img *metadata.Image, name string, source *sourceTopic) int {
	c := f.o.View.Config()
	switch own := img.TopicByName(name); {
	case own != nil:
		return own.Factor()
	case f.mirror.ReplicationFactor > 0:
		return int(f.mirror.ReplicationFactor)
	case c.IsSet(defaultFactorKey):
		return c.Int(defaultFactorKey)
	}
	return max(img.DefaultReplicas(), min(source.replicas, img.UsableBrokers()))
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

// keepMinISR adds the source's min.insync.replicas to the settings of a newly mirrored topic, which
// gets factor replicas. It does not if they or this cluster have a value, or if the source's is no
// more than the default.
func (f *follower) keepMinISR(img *metadata.Image, settings map[string]string, t *sourceTopic, minISR, factor int) {
	_, set := settings[minISRKey]
	isChosen := f.o.View.Config().IsSet(minISRKey) && !img.HasMinISRPlaceholder()
	if !set && !isChosen && minISR > img.DefaultMinISR(t.replicas) && factor > 1 {
		settings[minISRKey] = strconv.Itoa(min(minISR, factor))
	}
}

// reductions returns notes on how a topic is less replicated than at the source.
func (f *follower) reductions(img *metadata.Image, own *metadata.Topic, replicas, minISR int) (notes []string) {
	factor := own.Factor()
	if factor < replicas {
		notes = append(notes, fmt.Sprintf("the replication factor is %d here and %d at the source; with enough brokers, `ottla topic set-replication-factor TOPIC --to %[2]d` raises it", factor, replicas))
	}
	n, err := strconv.Atoi(img.Config(metadata.TopicResource(own.Name))[minISRKey])
	if err != nil {
		n = f.o.View.Config().IntOr(minISRKey, img.DefaultMinISR(factor))
	}
	if n < minISR {
		notes = append(notes, fmt.Sprintf("%s is %d here and %d at the source; with enough replicas, `ottla topic alter TOPIC -c %[1]s=%[3]d` raises it", minISRKey, n, minISR))
	}
	return notes
}
