//go:build slow

package system

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"

	"ottla/internal/base/vfs"
)

func drawLoseSegments(d *draw) string {
	return drawTopicDamage(d) + pick(d, "", " first=true") + pick(d, "", " files=.log")
}

// loseSegments removes up to three sealed segments in a row from partition 0 of a topic: its first
// ones if first is set. With files it removes only those of their files whose names end so. With
// active it removes the last segment instead, for a script in which the journal shows that loss.
func loseSegments(r *run, s step) {
	damage(r, s, r.target(s), harm{replicas: true, latent: true}, func(m *machine, rng *rand.Rand) string {
		dir := partitionDir(m, s.text("topic"))
		bases := listedSegments(m.disk, dir)
		if s.bool("active") {
			bases = lastSegment(m.disk, dir)
		}
		if len(bases) == 0 {
			return ""
		}
		if !s.bool("first") {
			bases = bases[rng.IntN(len(bases)):]
		}
		bases = bases[:min(len(bases), 1+rng.IntN(3))]
		for _, f := range filesIn(m.disk, dir) {
			for _, base := range bases {
				if strings.HasPrefix(path.Base(f.path), fmt.Sprintf("%020d.", base)) && strings.HasSuffix(f.path, s.text("files")) {
					must(m.disk.Remove(f.path))
				}
			}
		}
		return fmt.Sprintf("the segments %v of %s are gone", bases, dir)
	})
}

// lastSegment returns the base offset of a partition's last segment, if it has one.
func lastSegment(disk *vfs.Mem, dir string) (base []int64) {
	for _, f := range filesIn(disk, dir) {
		if digits, ok := strings.CutSuffix(path.Base(f.path), ".log"); ok {
			base = []int64{number(digits)}
		}
	}
	return base
}

// listedSegments returns the base offsets in a partition's segment list. The loss of any other
// segment may leave no evidence: it was just rolled, or just being removed.
func listedSegments(disk *vfs.Mem, dir string) (bases []int64) {
	// The checksum and the version come first, then the log start offset.
	const headerSize = 5 + 8
	list, _ := vfs.ReadFile(disk, path.Join(dir, "ottla-segments.deleted")) // a young log has none
	for at := headerSize; at+8 <= len(list); at += 8 {
		bases = append(bases, int64(binary.BigEndian.Uint64(list[at:])))
	}
	return bases
}
