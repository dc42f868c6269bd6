//go:build slow

package system

import (
	"math/rand/v2"
	"path"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// corruptTopicID gives partition 0 of a topic another topic id, and removes the checksum that would
// repair it. Apache Kafka writes none.
func corruptTopicID(r *run, s step) {
	damage(r, s, r.target(s), harm{replicas: true}, func(m *machine, _ *rand.Rand) string {
		dir := partitionDir(m, s.text("topic"))
		if dir == "" {
			return ""
		}
		name := path.Join(dir, "partition.metadata")
		must(m.disk.Remove(name + ".tmp"))
		writeTopicID(m.disk, dir, uuid.UUID{0: 1})
		return name + " has another topic id"
	})
}

func writeTopicID(disk *vfs.Mem, dir string, id uuid.UUID) {
	must(vfs.WriteFileAtomic(disk, path.Join(dir, "partition.metadata"), []byte("version: 0\ntopic_id: "+id.String())))
}
