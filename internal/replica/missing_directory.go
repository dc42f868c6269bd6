package replica

import (
	"errors"
	"slices"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage/integrity"
)

// A replica has vanished if its records had been on the disk, and its directory is gone. So it is
// if its log directory was taken out of log.dirs, or if its place has another topic id that no
// checksum vouches for: a single letter may be corrupt. It is recreated only to follow another
// replica. If it led, the others would cut their logs to its empty one. Until another leads and
// this one is out of the ELR, the controller is told that the replica's log directory is lost, so
// that it elects others. Where all replicas have vanished, an administrator can have one lead all
// the same.

// These are the integrity of a replica whose log is not open yet. They are never changed.
var (
	placedAsFound   integrity.State
	placedAsMissing = integrity.State{Recreated: true}
)

// errVanished says why a vanished replica does not lead.
var errVanished = errors.New("the partition's directory is missing, or belongs to another topic, and other replicas may have its records: waiting until one of them leads " +
	"(if none does although all brokers run: ottla partition elect TOPIC:PARTITION --unclean)")

// hasVanished reports whether a replica that was just placed has vanished. target says in which log
// directory it was. first says that the metadata is applied for the first time: what is there of
// other topics was not set aside yet.
func (pl *placement) hasVanished(p *Partition, target *metadata.Partition, first bool) bool {
	tp, dirs, placed := p.topicPartition(), pl.dirs, p.dir.Load()
	if placed.failure.Load() != nil { // it may be on the disk that failed
		return false
	}
	if slices.ContainsFunc(dirs, func(d *directory) bool { return d.dir.MissingTo(tp) > 0 }) {
		return true
	}
	if placed.holds(tp, p.topicID) {
		return false
	}
	if first && slices.ContainsFunc(dirs, func(d *directory) bool { return d.holdsOther(tp, p.topicID) }) {
		return true
	}
	was, _ := target.Directory(p.set.nodeID)
	if first && was == placed.id && placed.awaited(tp, p.topicID) { // it had not left a directory that is gone
		return true
	}
	return was == uuid.LostDir || !was.IsReserved() && !slices.ContainsFunc(dirs, func(d *directory) bool { return d.id == was })
}

// forgetMissing says that a partition which vanished was made anew, or that nobody needs it.
func (pl *placement) forgetMissing(tp topicpartition.ByName) {
	for _, d := range pl.dirs {
		d.dir.ForgetMissing(tp)
	}
}

// awaitsLeaderLocked reports whether the replica has vanished, and nobody else leads or it could
// still be elected: a clean shutdown leaves it in the ELR. One that is alone waits only if remote
// storage may have its records: it takes them up once it is elected.
func (p *Partition) awaitsLeaderLocked() bool {
	t, img := p.mu.target, p.set.Image()
	alone := len(t.Replicas) < 2 && !p.config.Load().Log.Remote
	if !p.placed.Recreated || p.mu.log != nil || alone || img.MetadataVersion() < protocol.DirectoriesSince {
		return false
	}
	dir, _ := t.Directory(p.set.nodeID)
	electable := t.Leader == p.set.nodeID || slices.Contains(t.ELR, p.set.nodeID)
	return t.Leader < 0 || electable && dir != uuid.LostDir
}
