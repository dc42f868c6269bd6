package system

import (
	"math/rand/v2"
	"path"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// corruptTopicID gives partition 0 of a topic another topic id, and removes the checksum that would
// repair it. Apache Kafka and release 0.9.0 write none.
func corruptTopicID(r *run, s step) {
	damage(r, s, r.target(s), harm{replicas: true}, func(m *machine, _ *rand.Rand) string {
		dir := partitionDir(m, s.text("topic"))
		if dir == "" {
			return ""
		}
		name := path.Join(dir, "partition.metadata")
		must(m.disk.Remove(name + ".tmp"))
		must(vfs.WriteFileAtomic(m.disk, name, []byte("version: 0\ntopic_id: "+uuid.UUID{0: 1}.String())))
		return name + " has another topic id"
	})
}
