package storage

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/leaderepoch"
	"ottla/internal/storage/segment"
)

// The files of a log directory and of a partition in it, as Kafka names them.
const (
	lockFile               = ".lock"
	metaPropertiesFile     = "meta.properties"
	cleanShutdownFile      = ".kafka_cleanshutdown"
	firstStartFile         = ".ottla-first-start" // ours: see Dir.BeginFirstStart
	recoveryPointFile      = "recovery-point-offset-checkpoint"
	highWatermarkFile      = "replication-offset-checkpoint"
	logStartFile           = "log-start-offset-checkpoint"
	cleanerFile            = "cleaner-offset-checkpoint"
	scrubFile              = "ottla-scrub-checkpoint" // ours: when each log was last checked, see Dir.scrub
	epochFile              = "leader-epoch-checkpoint"
	partitionMetadataFile  = "partition.metadata"
	checkpointVersion      = "0"
	metaPropertiesVersion  = "1"
	partitionMetadataStart = "version: 0\ntopic_id: "
)

// RemoteCacheDir is the directory in a log directory for what was fetched from remote storage, as
// Apache Kafka names it.
const RemoteCacheDir = "remote-log-index-cache"

// A parentDir makes the names in a directory durable, at once for all logs in it that wait for
// that.
type parentDir struct {
	fs      vfs.FS
	path    string
	syncing chan struct{} // one slot: who syncs, and how that failed
	failed  error
	made    atomic.Int64 // names so far
	synced  atomic.Int64 // how many of them are durable
}

func (d *parentDir) init(fsys vfs.FS, path string) {
	d.fs, d.path, d.syncing = fsys, path, make(chan struct{}, 1)
}

// sync returns when all names that were made before it was called are durable.
func (d *parentDir) sync() error {
	made := d.made.Load()
	d.syncing <- struct{}{}
	defer func() { <-d.syncing }()
	if d.failed != nil || d.synced.Load() >= made {
		return d.failed // a disk that failed is not tried again
	}
	made = d.made.Load()
	if err := d.fs.SyncDir(d.path); err != nil {
		err = fmt.Errorf("sync %s: %w", d.path, err)
		if !segment.Exhausted(err) { // else health.judge lets it pass, and the next caller tries again
			d.failed = err
		}
		return err
	}
	d.synced.Store(made)
	return nil
}

// entries reads a checkpoint: the version, the number of entries, and an entry of so many words a
// line. Source: Kafka's CheckpointFile.
func entries(b []byte, words int) ([][]string, error) {
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if len(b) == 0 {
		return nil, nil // an empty file holds nothing, says Kafka
	}
	if len(lines) < 2 || lines[0] != checkpointVersion {
		return nil, fmt.Errorf("checkpoint does not begin with version %s and a count", checkpointVersion)
	}
	if n, err := strconv.Atoi(lines[1]); err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("checkpoint has %d lines but says %q", len(lines)-2, lines[1])
	}
	list := make([][]string, len(lines)-2)
	for i, line := range lines[2:] {
		if list[i] = strings.Fields(line); len(list[i]) != words {
			return nil, fmt.Errorf("%q is not %d words", line, words)
		}
	}
	return list, nil
}

func checkpoint(entries []string) []byte {
	lines := append([]string{checkpointVersion, strconv.Itoa(len(entries))}, entries...)
	return []byte(strings.Join(lines, "\n") + "\n")
}

// ReadOffsetFile reads one of a log directory's offset checkpoints. One that is not there holds
// nothing. The file is taken as it is, whatever its guard says.
func ReadOffsetFile(fsys vfs.FS, path string) (map[topicpartition.ByName]int64, error) {
	b, err := vfs.ReadFile(fsys, path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read checkpoint: %w", err)
	}
	return parseOffsets(path, b)
}

// parseOffsets parses b, the content of the offset checkpoint at path.
func parseOffsets(path string, b []byte) (map[topicpartition.ByName]int64, error) {
	offsets := map[topicpartition.ByName]int64{}
	list, err := entries(b, 3)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, e := range list {
		p, err1 := strconv.ParseInt(e[1], 10, 32)
		o, err2 := strconv.ParseInt(e[2], 10, 64)
		if err1 != nil || err2 != nil || p < 0 || o < 0 {
			return nil, fmt.Errorf("%s: %q is not topic, partition, offset", path, e)
		}
		offsets[topicpartition.ByName{Topic: e[0], Partition: int32(p)}] = o
	}
	return offsets, nil
}

func encodeOffsets(offsets map[topicpartition.ByName]int64) []byte {
	entries := make([]string, 0, len(offsets))
	for tp, o := range offsets {
		entries = append(entries, fmt.Sprintf("%s %d %d", tp.Topic, tp.Partition, o))
	}
	slices.Sort(entries)
	return checkpoint(entries)
}

// ReadEpochs decodes a leader-epoch-checkpoint, such as [Indexes].Epochs. Entries that do not rise
// are an error.
func ReadEpochs(b []byte) (leaderepoch.Cache, error) {
	list, err := entries(b, 2)
	if err != nil {
		return nil, err
	}
	starts := make([]EpochStart, len(list))
	previous := EpochStart{Epoch: -1, Offset: -1}
	for i, e := range list {
		epoch, err1 := strconv.ParseInt(e[0], 10, 32)
		offset, err2 := strconv.ParseInt(e[1], 10, 64)
		if err1 != nil || err2 != nil || int32(epoch) <= previous.Epoch || offset <= previous.Offset {
			return nil, fmt.Errorf("%q is not epoch, start offset, or does not follow %v", e, previous)
		}
		previous = EpochStart{Epoch: int32(epoch), Offset: offset}
		starts[i] = previous
	}
	return starts, nil
}

func encodeEpochs(starts []EpochStart) []byte {
	l := make([]string, len(starts))
	for i, e := range starts {
		l[i] = fmt.Sprintf("%d %d", e.Epoch, e.Offset)
	}
	return checkpoint(l)
}

// readTopicID reads partition.metadata with its guard; Zero if it is not there or not readable, for
// the topic's id is also known to the cluster metadata.
func readTopicID(fsys vfs.FS, dir string) (uuid.UUID, error) {
	id, _, err := readGuardedTopicID(fsys, dir)
	return id, err
}

func readGuardedTopicID(fsys vfs.FS, dir string) (uuid.UUID, trust, error) {
	path := filepath.Join(dir, partitionMetadataFile)
	c, err := readGuarded(fsys, path)
	if err != nil {
		return uuid.Zero, absent, fmt.Errorf("read topic id: %w", err)
	}
	if c.trust == absent {
		return uuid.Zero, absent, nil
	}
	id, ok := strings.CutPrefix(strings.TrimSpace(string(c.data)), partitionMetadataStart)
	if !ok {
		return uuid.Zero, c.trust, &CorruptError{Path: path, Reason: "it does not read version: 0, topic_id: …"}
	}
	u, err := uuid.Parse(id)
	if err != nil {
		return uuid.Zero, c.trust, &CorruptError{Path: path, Reason: err.Error()}
	}
	return u, c.trust, nil
}

func writeTopicID(fsys vfs.FS, dir string, id uuid.UUID) error {
	b := []byte(partitionMetadataStart + id.String())
	return writeGuarded(fsys, filepath.Join(dir, partitionMetadataFile), b, b)
}

// metaProperties is what meta.properties says of a log directory.
type metaProperties struct {
	clusterID string
	nodeID    int32
	directory uuid.UUID
}

func parseMetaProperties(b []byte) (metaProperties, error) {
	m := metaProperties{nodeID: -1}
	values := map[string]string{}
	for _, line := range strings.Split(string(b), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		values[strings.TrimSpace(key)] = strings.ReplaceAll(strings.TrimSpace(value), `\`, "")
	}
	if v := values["version"]; v != metaPropertiesVersion {
		return m, fmt.Errorf("version is %q, not %s", v, metaPropertiesVersion)
	}
	id, err := strconv.ParseInt(values["node.id"], 10, 32)
	if err != nil || id < 0 {
		return m, fmt.Errorf("node.id is %q", values["node.id"])
	}
	m.nodeID = int32(id)
	if m.clusterID = values["cluster.id"]; m.clusterID == "" {
		return m, errors.New("cluster.id is missing")
	}
	if v, ok := values["directory.id"]; ok {
		if m.directory, err = uuid.Parse(v); err != nil {
			return m, fmt.Errorf("directory.id: %w", err)
		}
	}
	return m, nil
}

func (m metaProperties) encode(now time.Time) []byte {
	return fmt.Appendf(nil, "#\n#%s\ncluster.id=%s\ndirectory.id=%s\nnode.id=%d\nversion=%s\n",
		now.UTC().Format("Mon Jan 02 15:04:05 MST 2006"), m.clusterID, m.directory, m.nodeID, metaPropertiesVersion)
}

// takeCleanShutdown reads the clean-shutdown marker and removes it, for from now on the shutdown is
// not clean. The epoch is -1 when there is none in it; clean is false when there is no marker.
func takeCleanShutdown(fsys vfs.FS, dir string) (epoch int64, clean bool, err error) {
	path := filepath.Join(dir, cleanShutdownFile)
	b, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return -1, false, nil
	}
	if err != nil {
		return -1, false, fmt.Errorf("read clean shutdown marker: %w", err)
	}
	if err := fsys.Remove(path); err != nil {
		return -1, false, fmt.Errorf("remove clean shutdown marker: %w", err)
	}
	if err := fsys.SyncDir(dir); err != nil {
		return -1, false, fmt.Errorf("sync %s: %w", dir, err)
	}
	marker := struct{ BrokerEpoch int64 }{-1}
	if len(b) > 0 && json.Unmarshal(b, &marker) != nil {
		return -1, false, nil // torn: not a marker one can trust
	}
	return marker.BrokerEpoch, true, nil
}

func writeCleanShutdown(fsys vfs.FS, dir string, epoch int64) error {
	return vfs.WriteFileAtomic(fsys, filepath.Join(dir, cleanShutdownFile), fmt.Appendf(nil, `{"version":0,"brokerEpoch":%d}`, epoch))
}

// parsePartitionDir reads the name of a partition's directory.
func parsePartitionDir(name string) (tp topicpartition.ByName, ok bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return tp, false
	}
	p, err := strconv.ParseInt(name[i+1:], 10, 32)
	tp = topicpartition.ByName{Topic: name[:i], Partition: int32(p)}
	return tp, err == nil && tp.String() == name
}

// maxFileName is the longest name that file systems take.
const maxFileName = 255

// retiredName names the directory of a partition that is no longer served, as Kafka does. A very
// long topic name is cut short.
func retiredName(tp topicpartition.ByName, suffix string) string {
	id := uuid.Random()
	tail := fmt.Sprintf("-%d.%s%s", tp.Partition, hex.EncodeToString(id[:]), suffix)
	return tp.Topic[:min(len(tp.Topic), maxFileName-len(tail))] + tail
}

// parseRetiredName reads a name that retiredName gave with that suffix, or Kafka. No other
// directory may be taken for one: what was deleted is removed.
func parseRetiredName(name, suffix string) (tp topicpartition.ByName, ok bool) {
	name, ok = strings.CutSuffix(name, suffix)
	i := strings.LastIndexByte(name, '.')
	if !ok || i < 0 {
		return tp, false
	}
	if id, err := hex.DecodeString(name[i+1:]); err != nil || len(id) != len(uuid.Zero) {
		return tp, false
	}
	return parsePartitionDir(name[:i])
}
