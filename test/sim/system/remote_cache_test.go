//go:build slow

package system

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/storage"
)

// A cacheTrial has a broker serve a partition whose records only the object store has, while the
// disk of its cache is in trouble.
type cacheTrial struct {
	*producer
	machine *machine
	old     *partition // in the directory of the metadata log
	stored  int64      // the offsets below it are only in the store
}

// The old partition has oldBatches of about cacheBatch bytes.
const oldBatches, cacheBatch = 80, 16 << 10

// cacheTroubles are the values of "is". The last two need a second log directory.
var cacheTroubles = []string{"full", "corrupt", "failed", "stalled"}

func drawTroubleCache(d *draw) string {
	is := pick(d, cacheTroubles[:2*d.disks]...)
	return d.drawOnce("trouble-cache", when(d.tiered, fmt.Sprintf("node=%d is=%s", 1+d.IntN(d.brokers), is)))
}

// troubleCache makes the disk with a broker's cache of remote reads what "is" says, in a cluster at
// rest. Old records have to stay readable and unaltered, and the cache may cost no write.
func troubleCache(r *run, s step) {
	r.leaveForRest(func() {
		if r.rtt > localRoundTrip || r.history.isBeyondBudget() {
			return
		}
		c := &cacheTrial{producer: r.newProducer(s), machine: r.target(s)}
		defer c.close()
		if !c.prepare() {
			return
		}
		switch s.text("is") {
		case "full":
			c.fillDisk()
		case "corrupt":
			c.corruptFiles()
		case "failed":
			c.failDisk()
		case "stalled":
			c.stallDisk()
		}
		c.awaitSettled()
	})
}

// prepare restarts the broker with the directory that faults hit at the head of log.dirs, and has
// it store the old records. It returns false if no partition fits, or the run has ended.
func (c *cacheTrial) prepare() bool {
	m := c.machine
	c.awaitSettled()
	c.restart(func() { m.update(func() { m.reversedDirs = true }) })
	c.awaitSettled()
	t := c.newLoneTopic("old", "partitions=8 remote.storage.enable=true local.retention.ms=1000 segment=50000")
	c.awaitSettled()
	disk := m.snapshot()
	i := slices.IndexFunc(t.allPartitions(), func(p *partition) bool {
		_, err := disk.Stat(path.Join(m.logDirs()[0], p.String()))
		return err == nil
	})
	if i < 0 {
		return false
	}
	c.old = t.allPartitions()[i]
	for range oldBatches {
		if c.send(c.largeBatch(c.old)) != nil {
			return false
		}
	}
	return c.retry(fmt.Sprint("move ", c.old, " to the store"), func() (err error) {
		if c.stored, err = c.listOffset(c.old, earliestLocalOffset); err == nil && c.stored < oldBatches*9/10 {
			err = fmt.Errorf("the disk has the offsets from %d on", c.stored)
		}
		return err
	}) == nil
}

// newLoneTopic creates a topic whose only replicas the broker has.
func (c *cacheTrial) newLoneTopic(name, arguments string) *topic {
	return newTopic(c.run, strings.Fields(fmt.Sprintf("name=%s-%d replicas=%d min.insync.replicas=1 %s", name, c.number, c.machine.id, arguments)))
}

func (c *cacheTrial) largeBatch(to *partition) *batch {
	return c.batchOf(&entry{partition: to, key: "large", timestamp: c.producerTime(), valueBytes: cacheBatch})
}

// restart stops the broker, calls meanwhile, and lets it start.
func (c *cacheTrial) restart(meanwhile func()) {
	defer c.beginFault()()
	defer c.machine.count(&c.machine.faults.down)()
	c.machine.stop()
	meanwhile()
}

// readOld fails the run unless a consumer gets all old records in time.
func (c *cacheTrial) readOld(trouble string) {
	const limit = 30 * time.Second
	var err error
	for next, began := int64(0), time.Now(); next < c.stored && c.sleep(10*time.Millisecond); {
		if time.Since(began) > limit {
			c.fail("cache", "%s, and node %d serves %d of %d old records in %v: %v", trouble, c.machine.id, next, c.stored, limit, err)
		}
		var f fetched
		if f, err = c.fetch(c.old, next, 500*time.Millisecond); err == nil {
			c.noteReading(c.old, f.reading)
			next = f.to
		}
	}
}

// cachedFiles returns the files of the broker's cache.
func (c *cacheTrial) cachedFiles() (files []file) {
	disk := c.machine.snapshot()
	for _, dir := range c.machine.logDirs() {
		files = append(files, filesIn(disk, path.Join(dir, storage.RemoteCacheDir))...)
	}
	return files
}

func (c *cacheTrial) cachedBytes() (n int64) {
	for _, f := range c.cachedFiles() {
		n += f.size
	}
	return n
}

// fillDisk leaves less free space than the old records take, and reads them. Then a producer writes
// until the disk is nearly full, which takes the cache's space too.
func (c *cacheTrial) fillDisk() {
	const free, pause = 800_000, 200 * time.Millisecond
	// Another log directory notices the writes only at its next look at the disk.
	const unnoticed = cacheBatch * int64(time.Second/pause+2)
	m, live := c.machine, c.newLoneTopic("live", "segment=1000000").partition(0)
	c.timeWrite(live)
	c.sleep(5 * time.Second) // until the deleted segments have left the disk
	defer c.beginFault()()
	m.update(func() { m.faults.capacity = uint64(bytesOn(m.disk) + reservedBytes + free) })
	defer m.update(func() { m.faults.capacity, m.faults.lastFull = 0, time.Now() })
	c.sleep(2 * time.Second)
	c.readOld("the disk has little free space")
	c.logf("node %d has %d bytes in its cache", m.id, c.cachedBytes())
	for written := 0; written < free*9/10 && c.sleep(pause); written += cacheBatch {
		if _, err := c.sendOnce(c.largeBatch(live), nil, -1); !errors.Is(err, kerr.KafkaStorageError) {
			continue
		}
		if cached := c.cachedBytes(); cached > unnoticed {
			c.fail("cache", "node %d refuses a write, and has %d bytes in its cache", m.id, cached)
		}
		break
	}
	c.readOld("the disk is nearly full")
}

// corruptFiles flips a bit in each cached file, half of the time in the first batch's base offset.
func (c *cacheTrial) corruptFiles() {
	m := c.machine
	c.readOld("the disk is intact")
	defer c.beginFault()()
	for _, f := range c.cachedFiles() {
		at := pick(c.rng, 7, c.rng.Int64N(max(f.size, 1)))
		m.update(func() { _ = m.disk.Flip(f.path, at, 1) }) // the file may be evicted by now
	}
	m.update(func() { m.disk.DropCaches() })
	c.readOld("the cache is corrupt")
}

// failDisk fails the first of log.dirs, and restarts the broker before it is repaired.
func (c *cacheTrial) failDisk() {
	m := c.machine
	defer c.beginFault()()
	defer m.kill() // a failed directory stays offline
	defer m.count(&m.faults.failedDisk)()
	c.readOld("another log directory has failed")
	m.kill()
	for began := time.Now(); m.node() == nil && c.sleep(100*time.Millisecond); {
		if time.Since(began) > patience {
			c.fail("cache", "node %d does not start without one of its log directories: %v", m.id, m.lastFailure())
		}
	}
	if c.brokers >= 3 { // else the failed directory may have the only list of remote segments
		c.readOld("another log directory is offline from the start")
	}
}

// stallDisk stalls the first of log.dirs while it has the cache, and the page cache is empty.
func (c *cacheTrial) stallDisk() {
	m := c.machine
	c.readOld("the disk is intact")
	defer c.beginFault()()
	defer m.count(&m.faults.stalledReads)()
	defer m.count(&m.faults.stalledDisk)()
	m.update(func() { m.disk.DropCaches() })
	c.readOld("another log directory is stalled")
}
