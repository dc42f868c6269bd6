//go:build slow

package system

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An application processes one partition, and commits its position after each fetch. Like many
// clients it commits no leader epoch, so it cannot notice a truncation.
type application struct {
	*client
	offset *groupOffset // not in the history, so that no administrator resets it
	next   int64        // -1 until it has read its commit
	got    map[*entry]bool
}

// processRecords runs an application on partition 0 of a topic. It restarts now and then, and
// resumes from its commit. When the cluster has settled it resumes once more, and then must have
// got every acknowledged record.
func processRecords(r *run, s step) {
	a, rng := r.newApplication(r.topic(s.text("topic")).partition(0)), s.rand()
	defer a.close()
	r.during(s, 100*time.Millisecond, func() bool {
		err := a.poll()
		if err != nil || rng.IntN(20) == 0 {
			a.next = -1
		}
		return !errors.Is(err, errTopicDeleted)
	})
	r.leaveForRest(a.finish)
}

func (r *run) newApplication(p *partition) *application {
	c := r.newClient()
	return &application{client: c, offset: &groupOffset{group: fmt.Sprint("application-", c.number), partition: p}, next: -1, got: map[*entry]bool{}}
}

// poll fetches once, and commits.
func (a *application) poll() error {
	p := a.offset.partition
	if a.next < 0 {
		committed, err := a.offset.fetch(a.client)
		if err != nil {
			return err
		}
		a.next = max(number(committed), 0)
	}
	f, err := a.fetch(p, a.next, 500*time.Millisecond)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		start, err := a.listOffset(p, earliestOffset)
		a.next = max(a.next, start)
		return err
	}
	if err != nil || f.to == a.next {
		return err
	}
	a.noteReading(p, f.reading)
	for _, s := range f.sightings {
		a.got[s.entry] = a.got[s.entry] || !s.hidden
	}
	a.next = f.to
	_, err = callCoordinator[kmsg.Response](a.client, groupCoordinator, a.offset.group, a.offset.commitRequest(a.next))
	return err
}

// finish restarts the application, reads to the end of the log, and looks for skipped records.
func (a *application) finish() {
	a.client, a.next = a.newClient(), -1
	defer a.close()
	p := a.offset.partition
	if a.history.isLossy(p) {
		return
	}
	whole, err := a.awaitWhole(p)
	for err == nil && a.next < whole.to {
		from := a.next
		err = a.retry(fmt.Sprint("process ", p), func() error {
			if err := a.poll(); err != nil || a.next > from {
				return err
			}
			return fmt.Errorf("%s gets nothing at offset %d, and the log ends at %d", a.offset.group, from, whole.to)
		})
	}
	if e := get(a.history, a.skipped); err == nil && e != nil {
		a.fail("skipped", "%s has reached offset %d, and never got %v", a.offset.group, a.next, e)
	}
}

// skipped returns an acknowledged record below its position that the application should have got,
// or nil. The history is locked.
func (a *application) skipped() *entry {
	now := time.Now()
	for _, e := range a.offset.partition.entries {
		if e.isPlacedBy(now) && e.offset < a.next && e.outcome() == committed && !a.got[e] && !e.mayBeDeleted(now) && !e.mayBeCompacted(now) {
			return e
		}
	}
	return nil
}
