//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/test/chaos/history"
	"ottla/test/verdict/tally"
)

// This file has the copies that the verdict reads in the end: the object store's, and the mirror's.

// tieredTopicSettings keep records on the disks for so short a time that a follower or a consumer
// can fall behind them during one fault.
var tieredTopicSettings = []string{"remote.storage.enable=true", "segment.ms=8000", "local.retention.ms=3000", "file.delete.delay.ms=1000"}

// awaitTiered waits until no node has the beginning of any partition of a tiered topic. It returns,
// for each partition, the offset below which only the store has the records. It looks at the files,
// so the proof does not rest on what a broker says.
func (b *batch) awaitTiered(topic string) (onDisk []int64) {
	onDisk = make([]int64, len(judgedTopics[topic].replicas))
	b.expect("the first segments of "+topic+" leave the disks", func(context.Context) (err error) {
		for p := range onDisk {
			if onDisk[p], err = b.firstOnDisk(topic, p); err != nil {
				return err
			}
			if onDisk[p] == 0 {
				return fmt.Errorf("a node has offset 0 of partition %d", p)
			}
		}
		return nil
	})
	return onDisk
}

// firstOnDisk returns the lowest base offset of a partition's segments on all nodes.
func (c *cluster) firstOnDisk(topic string, partition int) (int64, error) {
	first := int64(math.MaxInt64)
	for _, n := range c.nodes {
		files, err := os.ReadDir(filepath.Join(n.data(), fmt.Sprintf("%s-%d", topic, partition)))
		i := slices.IndexFunc(files, func(f os.DirEntry) bool { return strings.HasSuffix(f.Name(), ".log") }) // they are sorted
		if i < 0 {
			return 0, errors.Join(err, fmt.Errorf("node %d has no segment of partition %d", n.host, partition))
		}
		base, err := strconv.ParseInt(strings.TrimSuffix(files[i].Name(), ".log"), 10, 64)
		if err != nil {
			return 0, err
		}
		first = min(first, base)
	}
	return first, nil
}

// countStored counts the records of a tiered topic's log that no disk had when the read began.
func (b *batch) countStored(topic string, log []history.Record) {
	var stored int64
	for _, r := range log {
		if r.Offset < b.onDisk[topic][r.Partition] {
			stored++
		}
	}
	if stored == 0 {
		b.violated("topic %s: no record was read from the store; the disks begin at %v", topic, b.onDisk[topic])
	}
	b.counts[tally.FromStore] += stored
}

// startMirror has the second cluster copy the topic of VerifiableProducer.
func (b *batch) startMirror() {
	b.mirror.ottla("mirror", "create", "verdict", "--topics", verifiableTopic, "--source", b.bootstrapServers())
	b.mirror.awaitTopics(verifiableTopic)
}

// mirroredEnds returns a cluster's end offsets of the mirrored topic, by partition.
func (c *cluster) mirroredEnds(ctx context.Context) (map[int32]int64, error) {
	listed, err := c.admin.ListEndOffsets(ctx, verifiableTopic)
	ends := map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	if err = errors.Join(err, listed.Error()); err == nil && len(ends) != partitions {
		err = fmt.Errorf("%s has only the end offsets %v", verifiableTopic, ends)
	}
	return ends, err
}

// awaitMirror waits until the mirror's copy ends where its source does.
func (b *batch) awaitMirror() {
	b.expect("the mirror catches up", func(ctx context.Context) error {
		source, sourceErr := b.mirroredEnds(ctx)
		copied, copyErr := b.mirror.mirroredEnds(ctx)
		if err := errors.Join(sourceErr, copyErr); err != nil || maps.Equal(source, copied) {
			return err
		}
		return fmt.Errorf("it ends at %v, and its source at %v", copied, source)
	})
}
