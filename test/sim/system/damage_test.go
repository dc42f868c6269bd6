//go:build slow

package system

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/observe/health"
	"ottla/internal/quorum"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/journal"
)

// damageUsage lists the arguments that all damage has:
//
//	within   how long to wait for another step to take the node down
//	how      stop or kill: how to take it down after that
//	for      how long it then stays down
//	others   kill all other nodes at the same moment, and hold them down for this long
//	beyond   exceed the budget if necessary, instead of skipping the step
const damageUsage = "within how for others beyond"

// A damageBudget keeps damage within what ottla promises to survive: fewer than
// min.insync.replicas brokers and a minority of the voters, until they are repaired.
type damageBudget struct {
	mu              sync.Mutex
	brokers, voters map[*machine]int // unrepaired damage, in steps
	closed          bool             // the cluster promises to survive no damage any more
}

// A harm says what a step damages on a node.
type harm struct {
	replicas, vote bool
	// latent damage may go unnoticed, so it never counts as repaired.
	latent bool
	// undetectable damage leaves a disk that looks intact. Its replicas may be elected if the
	// others stay away for longer than recoveryWaits, which is beyond what ottla promises.
	undetectable bool
	// tail damage removes a log's last records. After a crash nothing may say that they were
	// durable, as a start and a roll end the journal's entries. Their loss looks like a torn write.
	tail bool
}

// recoveryWaits is a little less than ottla.leader.recovery.timeout.ms.
const recoveryWaits = 15 * time.Second

// voterSeen is more than the quorum's election timeout, after which a voter counts as silent.
const voterSeen = 3 * time.Second

// take charges harm to the budget until release is called. ok is false if that exceeds the budget.
func (b *damageBudget) take(m *machine, h harm) (release func(), ok bool) {
	count := func(by int) bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.brokers == nil {
			b.brokers, b.voters = map[*machine]int{}, map[*machine]int{}
		}
		charge := func(account map[*machine]int, applies bool) int {
			if applies {
				account[m] += by
			}
			if account[m] == 0 {
				delete(account, m)
			}
			return len(account)
		}
		brokers, voters := charge(b.brokers, h.replicas && m.isBroker()), charge(b.voters, h.vote && m.isVoter())
		return !(b.closed && h.replicas) && brokers < m.cluster.minISR && 2*voters < m.cluster.controllers
	}
	return func() { count(-1) }, count(1)
}

// hasIntactVoters reports whether no voter has unrepaired damage.
func (b *damageBudget) hasIntactVoters() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.voters) == 0
}

// close refuses all later damage to replicas. It does nothing and returns false while there is
// some.
func (b *damageBudget) close() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = b.closed || len(b.brokers) == 0
	return b.closed
}

func drawDamage(d *draw) string {
	down := d.absence()
	return fmt.Sprintf("node=%s within=%v for=%v", d.node(), d.between(0, 4*time.Second), down) +
		pick(d, "", " how=stop", fmt.Sprint(" others=", d.between(0, down+time.Second))) + when(d.beyond, " beyond=true")
}

func drawTopicDamage(d *draw) string { return drawDamage(d) + " topic=" + d.topicName() }

// corruptible are the ends of the names of the files that corrupt draws from. "any" is every file
// of the partition and its log directory, so that a new kind of file is covered from the start.
// "header" is a base offset or a leader epoch in a .log file, which no CRC covers. "delta" is the
// last offset delta of a segment's last batch, which a start reads without checking the CRC. The
// metadata log also has "raft", a .log file of raft's log.
var corruptible = []string{".log", ".log", "header", "header", "index", ".snapshot", "leader-epoch-checkpoint", "partition.metadata",
	"log-start-offset-checkpoint", "log-start-offset-checkpoint", "log-start-offset-checkpoint", "offset-checkpoint", "any", "any", "delta"}

func drawCorrupt(d *draw) string {
	if d.chance(8) {
		if d.controllers > 1 { // a controller may refuse these, and is replaced then
			return drawDamage(d) + " topic=" + quorum.Topic + " file=" + pick(d, ".log", ".checkpoint", "raft")
		}
		return drawDamage(d) + " topic=" + quorum.Topic + " file=.log"
	}
	return drawTopicDamage(d) + " file=" + pick(d, corruptible...)
}

// corrupt flips a bit in a file of partition 0 of a topic, or of its log directory. In a text file
// it turns a digit into another one, which no parser notices.
func corrupt(r *run, s step) {
	mayCostVote := r.controllers > 1 && s.text("topic") == quorum.Topic && s.text("file") != ".log"
	damage(r, s, r.target(s), harm{replicas: true, vote: mayCostVote, latent: true}, func(m *machine, rng *rand.Rand) string {
		dir, suffix := partitionDir(m, s.text("topic")), strings.NewReplacer("header", ".log", "delta", ".log").Replace(s.text("file"))
		if suffix == "raft" && dir != "" {
			dir, suffix = path.Join(dir, "ottla-raft"), ".log"
		}
		files := filesIn(m.disk, dir)
		if s.text("topic") != quorum.Topic {
			files = append(files, filesIn(m.disk, path.Dir(dir))...)
		}
		files = slices.DeleteFunc(files, func(f file) bool {
			return f.size == 0 || path.Base(f.path) == "meta.properties" || suffix != "any" && !strings.HasSuffix(f.path, suffix)
		})
		if dir == "" || len(files) == 0 {
			return ""
		}
		name := pick(rng, files...).path
		switch s.text("file") {
		case "header":
			name = pick(rng, name, files[len(files)-1].path) // the end of a log has the fewest witnesses
		case ".checkpoint":
			name = files[len(files)-1].path // a start reads only the newest
		}
		data, err := vfs.ReadFile(m.disk, name)
		must(err)
		at, bit := rng.IntN(len(data)), byte(1)<<rng.IntN(8)
		if batches := batchPositions(data); s.text("file") == "header" && len(batches) > 0 {
			const offsetEnd, epochEnd = 7, 15 // the lowest byte of each, where a flip is the most plausible
			at = pick(rng, pick(rng, batches...), batches[len(batches)-1]) + pick(rng, offsetEnd, epochEnd) - pick(rng, 0, 0, rng.IntN(4))
			bit = pick(rng, bit, 1<<rng.IntN(3))
		}
		if batches := batchPositions(data); s.text("file") == "delta" && len(batches) > 0 {
			const deltaEnd = 26 // its lowest byte
			at = batches[len(batches)-1] + deltaEnd - pick(rng, 0, rng.IntN(4))
		}
		if digits := digitsOf(string(data), s.text("topic")); strings.HasSuffix(name, "-checkpoint") && len(digits) > 0 {
			at = pick(rng, digits[0], pick(rng, digits...)) // a leading digit does most harm
			bit = digitFlip(data[at], rng)
		}
		for _, p := range r.history.livePartitions() {
			const epochFrom, epochTo = 12, 16
			place := placeInLastBatch(m.disk, name, data, at)
			if p.String() != path.Base(dir) || place < 0 {
				continue
			}
			base := int64(binary.BigEndian.Uint64(data[at-place:]))
			if epochFrom <= place && place < epochTo {
				r.history.update(func() { p.corruptEpochs = append(p.corruptEpochs, base) })
			}
			r.noteLossFrom(m, dir, base)
		}
		data[at] ^= bit
		if s.text("file") == "header" && !m.addSegmentDamage(segmentDamage{path: name, at: at, flippedTo: data[at]}) {
			return ""
		}
		r.history.update(func() { r.history.flipped = append(r.history.flipped, fileOf(m.id, name)) })
		edit(m.disk, name, func(f vfs.File) error {
			_, err := f.WriteAt(data, 0)
			return err
		})
		return fmt.Sprintf("byte %d of %s changes from %q to %q", at, name, data[at]^bit, data[at])
	})
}

// placeInLastBatch returns where a byte of a file is in the last batch of its log. That is negative
// for any other byte.
func placeInLastBatch(disk *vfs.Mem, name string, data []byte, at int) int {
	isLater := func(f file) bool { return strings.HasSuffix(f.path, ".log") && f.size > 0 && f.path > name }
	batches := batchPositions(data)
	if !strings.HasSuffix(name, ".log") || len(batches) == 0 || slices.ContainsFunc(filesIn(disk, path.Dir(name)), isLater) {
		return -1
	}
	return at - batches[len(batches)-1]
}

// batchPositions returns the bytes at which the batches of a .log file begin, up to any corruption.
func batchPositions(data []byte) (positions []int) {
	for pos := 0; pos < len(data); {
		h, err := record.ParseHeader(data[pos:])
		if err != nil {
			break
		}
		positions, pos = append(positions, pos), pos+h.Size()
	}
	return positions
}

// digitFlip returns a bit that turns a digit into another one, mostly a higher one.
func digitFlip(digit byte, rng *rand.Rand) byte {
	for {
		bit := byte(1) << rng.IntN(4)
		if flipped := digit ^ bit; flipped <= '9' && (flipped > digit || rng.IntN(4) == 0) {
			return bit
		}
	}
}

// digitsOf returns the positions of the digits in a checkpoint file: those of the offset of
// partition 0 of a topic if the file has one, and all otherwise.
func digitsOf(text, topic string) (positions []int) {
	from, to := 0, len(text)
	if before, rest, ok := strings.Cut(text, "\n"+topic+" 0 "); ok {
		from = len(before) + len("\n"+topic+" 0 ")
		to = from + strings.IndexByte(rest+"\n", '\n')
	}
	for i := from; i < to; i++ {
		if '0' <= text[i] && text[i] <= '9' {
			positions = append(positions, i)
		}
	}
	return positions
}

// shorten removes the tail of partition 0 of a topic, from a random byte of its last segments on.
func shorten(r *run, s step) {
	damage(r, s, r.target(s), harm{replicas: true, latent: true, tail: true}, func(m *machine, rng *rand.Rand) string {
		return shortenLog(m, s.text("topic"), rng)
	})
}

// shortenLog is the change that shorten makes to a disk.
func shortenLog(m *machine, topic string, rng *rand.Rand) string {
	segments := slices.DeleteFunc(filesIn(m.disk, partitionDir(m, topic)), func(f file) bool {
		return f.size == 0 || !strings.HasSuffix(f.path, ".log")
	})
	if len(segments) == 0 {
		return ""
	}
	segments = segments[max(0, len(segments)-1-rng.IntN(3)):]
	size := rng.Int64N(segments[0].size)
	if !m.addSegmentDamage(segmentDamage{path: segments[0].path, at: int(size), shortened: true}) {
		return ""
	}
	edit(m.disk, segments[0].path, func(f vfs.File) error { return f.Truncate(size) })
	for _, later := range segments[1:] {
		edit(m.disk, later.path, func(f vfs.File) error { return f.Truncate(0) })
	}
	return fmt.Sprintf("the log ends at byte %d of %s", size, segments[0].path)
}

// A segmentDamage has shortened a .log file to a byte, or has flipped that byte of a batch's
// header.
type segmentDamage struct {
	path      string
	at        int
	shortened bool
	flippedTo byte
}

// addSegmentDamage notes damage that is about to be done, and reports whether it may be. The fault
// model allows one piece of corruption on a disk, and the budget allows any number on one node,
// with this exception: a segment is not shortened and has a corrupt header at the same time. The
// base offset of its last batch would have no neighbour. The machine's lock is held.
func (m *machine) addSegmentDamage(d segmentDamage) bool {
	data, err := vfs.ReadFile(m.disk, d.path)
	must(err)
	for _, old := range m.segmentDamage {
		remains := old.shortened && len(data) == old.at || !old.shortened && old.at < d.at && data[old.at] == old.flippedTo
		if old.path == d.path && old.shortened != d.shortened && remains {
			return false
		}
	}
	m.segmentDamage = append(m.segmentDamage, d)
	return true
}

// losePartition removes the directory of partition 0 of a topic.
func losePartition(r *run, s step) {
	damage(r, s, r.target(s), harm{replicas: true}, func(m *machine, _ *rand.Rand) string {
		dir := partitionDir(m, s.text("topic"))
		if dir == "" {
			return ""
		}
		must(m.disk.RemoveAll(dir))
		r.noteLossFrom(m, dir, 0)
		return dir + " is gone"
	})
}

// noteLossFrom takes in that a node may lose a partition's records from an offset on. It cannot
// notice that unless its disk says that they were durable: the loss looks like a torn write, or
// like a partition that was never written to.
func (r *run) noteLossFrom(m *machine, dir string, offset int64) {
	if knownDurableTo(m.disk, dir) <= offset {
		r.logf("node %d: nothing says that %s had offset %d", m.id, dir, offset)
		r.history.update(func() { r.history.undetectable = true })
	}
}

// knownDurableTo returns the offset up to which the recovery points or the journal of a log
// directory say that a partition was durable. A file that is missing or corrupt says nothing.
func knownDurableTo(disk *vfs.Mem, dir string) (end int64) {
	logDir, name := path.Split(dir)
	points, _ := storage.ReadOffsetFile(disk, logDir+"recovery-point-offset-checkpoint")
	for tp, offset := range points {
		if tp.String() == name {
			end = offset
		}
	}
	file, err := disk.Open(logDir + "ottla-journal")
	if err != nil {
		return end
	}
	defer file.Close()
	contents, _ := journal.Read(file)
	for _, e := range contents.Entries {
		if e.Log == name {
			end = max(end, e.NextOffset)
		}
	}
	return end
}

// emptyDisk replaces all disks of a node with new ones.
func emptyDisk(r *run, s step) {
	damage(r, s, r.target(s), harm{replicas: true, vote: true}, func(m *machine, _ *rand.Rand) string {
		m.disk, m.newDisks = m.blankDisk(), m.logDirs()
		return "the disk is new"
	})
}

// rollBack copies a node's disk now, and restores the copy when the node is down.
func rollBack(r *run, s step) {
	m := r.target(s)
	var old *vfs.Mem
	var newDisks []string
	m.update(func() { old, newDisks = m.disk.Crash(1, nil), m.newDisks })
	damage(r, s, m, harm{replicas: true, vote: true, undetectable: true}, func(m *machine, _ *rand.Rand) string {
		m.disk, m.newDisks = old, newDisks
		return "the disk is rolled back"
	})
}

// damage takes a node down, has change alter its disk, and waits for the repair. change runs under
// the machine's lock, and returns what it did, or "" if it found nothing to damage.
func damage(r *run, s step, m *machine, h harm, change func(*machine, *rand.Rand) string) {
	release, ok := r.budget.take(m, h)
	if !ok && (!s.bool("beyond") || h.vote && m.isVoter()) {
		release()
		r.logf("skipped, as the damage budget is spent: %v", s)
		return
	}
	damaged := inflict(r, s, m, func() bool {
		did := change(m, s.rand())
		if did != "" {
			r.logf("node %d: %s", m.id, did)
			hidden := h.undetectable || h.tail && !m.stoppedCleanly
			r.history.noteDamageTo(r.reachOf(s), !ok || r.history.hasUncleanElection(), !hidden)
			r.history.update(func() { r.history.damagedNodes = append(r.history.damagedNodes, m.id) })
		}
		return did != ""
	})
	if damaged {
		r.repair(m, h)
	}
	if !damaged || !h.latent {
		release()
	}
}

// reachOf returns the topic to whose partition 0 the damage of a step is confined, or wholeDisk.
func (r *run) reachOf(s step) string {
	if file := s.text("file"); r.topics[s.text("topic")] == nil || file == "any" || strings.HasSuffix(file, "offset-checkpoint") {
		return wholeDisk
	}
	return s.text("topic")
}

// inflict is the part of damage during which the node is down.
func inflict(r *run, s step, m *machine, change func() bool) (damaged bool) {
	defer r.beginFault()()
	for end := time.Now().Add(s.duration("within")); m.node() != nil && time.Now().Before(end) && r.sleep(50*time.Millisecond); {
	}
	var others sync.WaitGroup
	defer others.Wait()
	defer m.count(&m.faults.down)()
	if s.text("how") == "stop" {
		m.stop()
	}
	for _, other := range r.machines {
		if other != m && s.text("others") != "" {
			others.Go(func() {
				defer other.count(&other.faults.down)()
				other.kill()
				r.sleep(s.duration("others"))
			})
		}
	}
	m.update(func() {
		m.killLocked(1, nil)
		m.disk.SetCapacity(0)
		damaged = change()
		m.disk, m.failures = m.disk.Crash(1, nil), 0 // the damage is durable
	})
	r.sleep(s.duration("for"))
	return damaged
}

// repair does what an operator does after damage. It waits until the node votes and its replicas
// are in sync again, and replaces the disk if the node refuses it.
func (r *run) repair(m *machine, h harm) {
	c, began := r.newClient(), time.Now()
	defer c.close()
	up := began
	_ = r.retry(fmt.Sprint("repair node ", m.id), func() error {
		if h.undetectable && r.calmFor() == 0 && time.Since(began) > recoveryWaits {
			r.history.noteDamage(true, false)
		}
		if r.calmFor() > 0 && m.refusesDisk() {
			r.replaceDisk(m)
		}
		if m.node() == nil {
			up = time.Now()
			return fmt.Errorf("the node is down: %w", m.lastFailure())
		}
		if h.undetectable && m.isVoter() && time.Since(up) < voterSeen {
			return errors.New("the active controller may still describe the voter's last process")
		}
		return errors.Join(c.restoreVote(m), c.checkInSync(m))
	})
}

// replaceDisk gives a node a new disk, unless that would lose the majority of the voters.
func (r *run) replaceDisk(m *machine) {
	release, ok := r.budget.take(m, harm{vote: true})
	if !ok && !r.history.isBeyondBudget() || m.isVoter() && r.controllers == 1 {
		release()
		return
	}
	r.logf("node %d refuses its disk, and gets a new one", m.id)
	r.history.noteDamage(r.history.isBeyondBudget(), true)
	m.update(func() {
		m.killLocked(1, nil)
		m.disk, m.newDisks, m.failures = m.blankDisk(), m.logDirs(), 0
	})
}

// refusesDisk reports whether the node keeps failing, or has taken a log directory offline.
func (m *machine) refusesDisk() bool {
	offline := slices.ContainsFunc(m.problems(), func(p health.Problem) bool { return p.Kind == health.LogDirFailed && p.OfNode })
	m.mu.Lock()
	defer m.mu.Unlock()
	return offline || m.failures >= 3
}

func (m *machine) lastFailure() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastErr
}

// partitionDir returns the directory of partition 0 of a topic, or "" if the node has none.
func partitionDir(m *machine, topic string) string { return dirIn(m.disk, m.logDirs(), topic) }

func dirIn(disk *vfs.Mem, logDirs []string, topic string) string {
	for _, dir := range logDirs {
		if _, err := disk.Stat(path.Join(dir, topic+"-0")); err == nil {
			return path.Join(dir, topic+"-0")
		}
	}
	return ""
}

// edit changes a file in place, as a failing disk does.
func edit(disk *vfs.Mem, name string, change func(vfs.File) error) {
	f, err := disk.OpenReadWrite(name)
	must(err)
	must(errors.Join(change(f), f.Close()))
}

type file struct {
	path string
	size int64
}

// filesIn returns the files in a directory, sorted by name, and none if it does not exist.
func filesIn(disk *vfs.Mem, dir string) (files []file) {
	for _, e := range entriesOf(disk, dir) {
		if info, err := e.Info(); err == nil && !e.IsDir() {
			files = append(files, file{path.Join(dir, e.Name()), info.Size()})
		}
	}
	return files
}

// filesBelow returns the files in a directory and in all directories below it.
func filesBelow(disk *vfs.Mem, dir string) []file {
	files := filesIn(disk, dir)
	for _, e := range entriesOf(disk, dir) {
		if e.IsDir() {
			files = append(files, filesBelow(disk, path.Join(dir, e.Name()))...)
		}
	}
	return files
}

func entriesOf(disk *vfs.Mem, dir string) []fs.DirEntry {
	entries, err := disk.ReadDir(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		must(err)
	}
	return entries
}

// bytesOn returns the size of all files on a disk. It looks at a copy, which has no faults.
func bytesOn(disk *vfs.Mem) (bytes int64) {
	for _, f := range filesBelow(disk.Crash(1, nil), "/") {
		bytes += f.size
	}
	return bytes
}

func isIn(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }
