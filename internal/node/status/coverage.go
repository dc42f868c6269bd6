package status

import (
	"math"
	"slices"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
)

// uncoveredTopics returns [health.Facts].Uncovered, ordered by name. A node that is only a
// controller does not know the brokers' settings, and returns none.
func (r *Reporter) uncoveredTopics(img *metadata.Image) []health.TopicDurability {
	if r.o.Lifecycle == nil || len(slices.Collect(img.Brokers())) < health.CoveredReplicas {
		return nil
	}
	return r.uncovered.get(img, r.view.Config(), findUncoveredTopics)
}

func findUncoveredTopics(img *metadata.Image, c *config.Config) (uncovered []health.TopicDurability) {
	for t := range img.Topics() {
		settings := c.Topic(img.Config(metadata.TopicResource(t.Name)))
		d := health.TopicDurability{
			Name: t.Name, Replicas: math.MaxInt,
			DurableAcks:      c.Bool("ottla.acks.durable") || settings.Long("flush.messages") == 1,
			UncleanElections: settings.Bool("unclean.leader.election.enable"),
		}
		for _, p := range t.Partitions() {
			d.Replicas = min(d.Replicas, len(p.Replicas)-len(p.Removing))
		}
		d.MinISR = settings.IntOr(config.MinISRKey, img.DefaultMinISR(d.Replicas))
		if !d.IsCovered() {
			uncovered = append(uncovered, d)
		}
	}
	return uncovered
}
