package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/quote"
	"ottla/internal/base/textfile"
)

// A PartitionFile is a JSON file of kafka-reassign-partitions.sh or kafka-delete-records.sh. Both
// list partitions. Source: Kafka's ReassignPartitionsCommand and DeleteRecordsCommand.
type PartitionFile struct {
	path    string
	entries []partitionEntry
}

// A partitionEntry has pointers for numbers, because a missing one must not be read as 0.
type partitionEntry struct {
	Topic     string   `json:"topic"`
	Partition *int32   `json:"partition"`
	Replicas  []*int32 `json:"replicas"`
	LogDirs   []string `json:"log_dirs"`
	Offset    *int64   `json:"offset"`
}

func (e partitionEntry) String() string { return fmt.Sprintf("%s-%d", e.Topic, *e.Partition) }

// ReadPartitionFile reads a file, and checks that it names partitions, each once.
func ReadPartitionFile(path string) (PartitionFile, error) {
	content := struct {
		Version    int              `json:"version"`
		Partitions []partitionEntry `json:"partitions"`
	}{Version: 1}
	if err := textfile.ReadJSON(path, &content); err != nil {
		return PartitionFile{}, err
	}
	switch {
	case content.Version != 1:
		return PartitionFile{}, fmt.Errorf("%s has version %d, but only version 1 is known", path, content.Version)
	case len(content.Partitions) == 0:
		return PartitionFile{}, fmt.Errorf(`%s lists no partitions; write {"partitions": [{"topic": "hello", "partition": 0, …}]}`, path)
	}
	seen := map[string]bool{}
	for i, e := range content.Partitions {
		if e.Topic == "" || e.Partition == nil {
			return PartitionFile{}, fmt.Errorf(`%s: entry %d needs "topic" and "partition"`, path, i+1)
		}
		if seen[e.String()] {
			return PartitionFile{}, fmt.Errorf("%s lists %s twice", path, e)
		}
		seen[e.String()] = true
	}
	return PartitionFile{path, content.Partitions}, nil
}

// Partitions returns the partitions that the file lists.
func (f PartitionFile) Partitions() kadm.TopicsSet {
	set := kadm.TopicsSet{}
	for _, e := range f.entries {
		set.Add(e.Topic, *e.Partition)
	}
	return set
}

// describe returns the file's topics. It fails if one of its partitions does not exist.
func (f PartitionFile) describe(ctx context.Context, c *Cluster) (kadm.TopicDetails, error) {
	topics, err := c.admin.ListTopicsWithInternal(ctx, f.Partitions().Topics()...)
	if err != nil {
		return nil, Failed("look up the partitions", err, "", "")
	}
	for _, e := range f.entries {
		if _, ok := topics[e.Topic].Partitions[*e.Partition]; !ok {
			return nil, Failed(fmt.Sprintf("%s: %s", f.path, e), kerr.UnknownTopicOrPartition, "", "see: "+quote.Command("ottla topic describe", "", e.Topic))
		}
	}
	return topics, nil
}

// PlanReassignments returns the moves of a reassignment file, in its order: those between brokers,
// and those to the log directories that it names. The latter need the former to have ended. It
// fails if any entry is invalid, so that a file is not carried out in part.
func (f PartitionFile) PlanReassignments(ctx context.Context, c *Cluster) ([]Reassignment, []LogDirMove, error) {
	topics, err := f.describe(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return nil, nil, err
	}
	var moves []Reassignment
	var toDirs []LogDirMove
	for _, e := range f.entries {
		to, err := e.targets(brokers)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %s: %w", f.path, e, err)
		}
		moves = append(moves, Reassignment{e.Topic, *e.Partition, topics[e.Topic].Partitions[*e.Partition].Replicas, to})
		for i, dir := range e.LogDirs {
			if dir == anyLogDir {
				continue
			}
			at := slices.IndexFunc(toDirs, func(m LogDirMove) bool { return m.Broker == to[i] && m.Dir == dir })
			if at < 0 {
				at, toDirs = len(toDirs), append(toDirs, LogDirMove{Partitions: kadm.TopicsSet{}, Broker: to[i], Dir: dir})
			}
			toDirs[at].Partitions.Add(e.Topic, *e.Partition)
		}
	}
	return moves, toDirs, nil
}

// anyLogDir leaves the choice of a log directory to the broker.
const anyLogDir = "any"

// targets returns the brokers of an entry, after checking them and their log directories.
func (e partitionEntry) targets(brokers []Broker) (to []int32, err error) {
	if len(e.Replicas) == 0 || slices.Contains(e.Replicas, nil) {
		return nil, errors.New(`"replicas" must list broker ids`)
	}
	if len(e.LogDirs) > 0 && len(e.LogDirs) != len(e.Replicas) {
		return nil, fmt.Errorf(`"log_dirs" needs one entry for each replica: a path, or %q`, anyLogDir)
	}
	for i, id := range e.Replicas {
		at := slices.IndexFunc(brokers, func(b Broker) bool { return b.ID == *id })
		if at < 0 {
			return nil, fmt.Errorf("there is no broker %d (see: ottla broker list)", *id)
		}
		if slices.Contains(to, *id) {
			return nil, fmt.Errorf("broker %d is listed twice", *id)
		}
		if len(e.LogDirs) > 0 && e.LogDirs[i] != anyLogDir && !slices.ContainsFunc(brokers[at].Dirs, func(d LogDir) bool { return d.Path == e.LogDirs[i] }) {
			return nil, fmt.Errorf("broker %d reports no log directory %q (see: ottla broker describe %[1]d)", *id, e.LogDirs[i])
		}
		to = append(to, *id)
	}
	return to, nil
}

// TrimByFile is like [Planner.Trim], for a file with the first offset to keep of each partition.
// The offset -1 stands for the high watermark. As in Kafka, an offset beyond that is an error: the
// file may have been written for another cluster.
func (p *Planner) TrimByFile(ctx context.Context, f PartitionFile) (*Plan[[]Trimmed], error) {
	topics, err := f.describe(ctx, p.c)
	if err != nil {
		return nil, err
	}
	offsets := map[string][]Partition{} // by topic and partition
	for _, p := range Offsets(ctx, p.c.admin, topics.Sorted()) {
		offsets[p.Topic] = append(offsets[p.Topic], p)
	}
	var points []Trimmed
	for _, e := range f.entries {
		p := offsets[e.Topic][*e.Partition]
		switch {
		case e.Offset == nil || *e.Offset < -1:
			return nil, fmt.Errorf(`%s: %s: "offset" must be the first offset to keep, or -1 to delete all records`, f.path, e)
		case p.Start < 0 || p.End < 0:
			return nil, &TrimOffsetsError{p.Topic, p.Partition}
		case *e.Offset > p.End:
			return nil, Failed(fmt.Sprintf("%s: trim %s to offset %d", f.path, e, *e.Offset), kerr.OffsetOutOfRange, "",
				fmt.Sprintf("it ends at offset %d; nothing was deleted", p.End))
		}
		to := *e.Offset
		if to == -1 {
			to = p.End
		}
		if to > p.Start {
			points = append(points, Trimmed{p.Topic, p.Partition, p.Start, to})
		}
	}
	return p.trim(ctx, topics, points)
}
