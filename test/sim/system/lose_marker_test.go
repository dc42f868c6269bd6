//go:build slow

package system

import (
	"maps"
	"math/rand/v2"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// loseMarker aborts a transaction in a topic with one replica, removes the marker from its log, and
// commits the producer's next transaction "after" some time. That is beyond the damage budget, but
// the loss is detectable, so the aborted records must not be read as committed. The producer speaks
// the protocol before KIP-890, in which no epoch tells the transactions apart. No other client may
// write.
func loseMarker(r *run, s step) {
	t := r.topic(s.text("topic"))
	p := &transactor{producer: r.newTransactionalProducer(s), old: true, topics: []*topic{t, t}}
	defer p.close()
	maps.Copy(p.versions, beforeKIP890)
	transact := func(commit bool) {
		txn, err := p.begin()
		if err == nil {
			err = p.end(txn, commit)
		}
		r.logf("end a transaction with commit=%t: error %v", commit, err)
		r.sleep(100 * time.Millisecond) // for the marker
	}
	transact(false)
	damage(r, s, r.target(s), harm{replicas: true}, func(m *machine, _ *rand.Rand) string {
		dir := partitionDir(m, t.name)
		name := segment.Files{Dir: dir, Base: lastSegment(m.disk, dir)[0]}.Path(segment.LogSuffix)
		data, err := vfs.ReadFile(m.disk, name)
		must(err)
		batches := batchPositions(data)
		edit(m.disk, name, func(f vfs.File) error { return f.Truncate(int64(batches[len(batches)-1])) })
		return "the last batch of " + name + " is gone"
	})
	r.sleep(s.duration("after"))
	transact(true)
	r.leaveCheck(t.partition(0), func(c *client) {
		f, err := c.fetch(t.partition(0), 0, 0)
		r.logf("a consumer gets %d records, error %v", len(f.sightings), err)
		for _, seen := range f.sightings {
			if !seen.hidden && seen.outcome() == aborted {
				r.fail("aborted-read", "%v is read as committed, but no commit was sent", seen.entry)
			}
		}
	})
}
