package broker

import (
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/storage"
)

func (n *Node) quarantineConfig() storage.QuarantineConfig {
	c := n.config()
	return storage.QuarantineConfig{Retention: c.Duration("ottla.quarantine.retention.ms"), Bytes: c.Long("ottla.quarantine.retention.bytes")}
}

// truncations returns the truncations below the high watermark in a log directory of a broker. It
// may wait for the disk. img is to be read before the call: a replica that is in sync by then has
// fetched all that it will get again.
func truncations(d *storage.Dir, img *metadata.Image, broker int32) (found []health.Truncation) {
	for _, q := range d.Truncations() {
		p := img.PartitionByName(q.Partition.Topic, q.Partition.Partition)
		inSync := p != nil && slices.Contains(p.ISR, broker)
		for _, t := range q.Truncations {
			found = append(found, health.Truncation{Path: q.Path, From: t.From, To: t.To, Kept: len(q.Files) > 0, Lost: inSync})
		}
	}
	return found
}
