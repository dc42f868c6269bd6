//go:build slow

package system

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/quorum"
	"ottla/internal/record"
)

// These checks look at the disks, for what no request shows.

// checkPlacement returns an error if a broker still has a partition that was moved away from it.
func (r *run) checkPlacement(states map[partitionID]partitionState) error {
	for _, m := range r.machines[:r.brokers] {
		disk := m.snapshot()
		for id, s := range states {
			for _, dir := range m.logDirs() {
				if _, err := disk.Stat(path.Join(dir, id.String())); err == nil && !slices.Contains(s.replicas, m.id) {
					return fmt.Errorf("node %d has %v in %s, but the replicas are %v", m.id, id, dir, s.replicas)
				}
			}
		}
	}
	return nil
}

// compareMetadataLogs checks that all nodes have the same batch at each offset of the metadata log.
func (r *run) compareMetadataLogs() {
	checksums := map[int64]uint32{}
	for _, m := range r.machines {
		disk := m.snapshot()
		for _, f := range filesIn(disk, path.Join(m.logDirs()[0], quorum.Topic+"-0")) {
			if !strings.HasSuffix(f.path, ".log") {
				continue
			}
			data, err := vfs.ReadFile(disk, f.path)
			must(err)
			for _, batch := range intactBatches(data) {
				h, _ := record.ParseHeader(batch) // it is intact
				if other, ok := checksums[h.BaseOffset]; ok && other != h.CRC {
					r.fail("metadata", "node %d has another batch at offset %d of the metadata log than a node before it", m.id, h.BaseOffset)
				}
				checksums[h.BaseOffset] = h.CRC
			}
		}
	}
}

// checkQuarantined is called before a segment is truncated to size. If that removes batches,
// another file on the disk must have them. Only a full disk may do without.
func (m *machine) checkQuarantined(disk *vfs.Mem, name string, size int64) {
	data, err := vfs.ReadFile(disk, name)
	if err != nil || size >= int64(len(data)) {
		return
	}
	removed := intactBatches(data[size:])
	kept := len(removed) == 0 || slices.ContainsFunc(filesBelow(disk, path.Dir(name)), func(f file) bool {
		other, err := vfs.ReadFile(disk, f.path)
		must(err)
		return f.path != name && bytes.Contains(other, slices.Concat(removed...))
	})
	if !kept {
		m.cluster.fail("quarantine", "node %d truncates %d batches of %s at byte %d, and keeps no copy", m.id, len(removed), name, size)
	}
}

// intactBatches returns the batches at the start of data, up to the first that is torn or corrupt.
func intactBatches(data []byte) (batches [][]byte) {
	for len(data) >= record.HeaderSize {
		h, err := record.ParseHeader(data)
		if err != nil || h.Size() > len(data) || record.CheckCRC(data) != nil {
			break
		}
		batches, data = append(batches, data[:h.Size()]), data[h.Size():]
	}
	return batches
}
