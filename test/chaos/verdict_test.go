//go:build chaos

package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ottla/test/verdict/tally"
)

var (
	verdictFlag = flag.String("verdict", "", "the `file system` of TestVerdict: xfs or ext4")
	othersFlag  = flag.Int("others", 5, "how many faults of the menu TestVerdict has, beside -cuts")
	durableFlag = flag.Bool("durable", true, "ottla.acks.durable in TestVerdict, which must fail without it")
	tallyFlag   = flag.String("tally", "", "`file` to which TestVerdict appends its results")
)

// verdictSettings shorten the wait for an absent node. Uploads and retention must work in the
// seconds between two restarts, and the cache must fit on the disks.
var verdictSettings = []string{
	"ottla.leader.recovery.timeout.ms=5000",
	"log.retention.check.interval.ms=2000", "remote.log.manager.task.interval.ms=2000",
	"remote.log.index.file.cache.total.size.bytes=134217728",
}

// TestVerdict is one batch of `make verdict`. A cluster under load has power failures of all nodes
// and faults of the menu, all within the fault model. Half of its topics are tiered, and a second
// cluster mirrors one. The judges are the tools of Apache Kafka's system tests, and librdkafka.
// Each must make progress after each fault. Replication and durability have their defaults, and
// every other node has little memory.
func TestVerdict(t *testing.T) {
	if *verdictFlag == "" {
		t.Skip("runs only with -verdict")
	}
	b := &batch{rng: rand.New(rand.NewPCG(*seedFlag, 0)), counts: map[string]int64{}, store: startObjectStore(t)}
	b.cluster = startCluster(t, func(n *node) {
		n.replaceDisk(*verdictFlag, batchDiskSize)
		if n.own = slices.Concat(faultSettings, verdictSettings, storeSettings); !*durableFlag {
			n.own = append(n.own, "ottla.acks.durable=false")
		}
		if (*seedFlag+uint64(n.host))%2 == 0 {
			n.limitMemory()
		}
	})
	b.mirror = b.startSecondCluster(func(n *node) {
		n.replaceDisk(*verdictFlag, "1g")
		n.own = slices.Concat(faultSettings, verdictSettings)
	})
	b.startJudges()
	b.startMirror()
	if b.awaitProgress(); t.Failed() {
		return
	}
	b.ready.Store(true)
	b.report(tally.Tally{})
	t.Logf("%5.1fs all judges work", b.now().Seconds())
	b.injectFaults()
	b.finishJudges()
	b.report(tally.Tally{Counts: b.counts})
	t.Logf("%5.1fs %.1f MB/s; %v", b.now().Seconds(), tally.Tally{Counts: b.counts}.Rate(), b.counts)
	b.compareReplicasOf(streamsInput, len(judgedTopics[streamsInput].replicas))
}

// A batch is a cluster with its load and its judges.
type batch struct {
	*cluster
	mirror *cluster // of one node
	store  *objectStore
	rng    *rand.Rand
	counts map[string]int64 // reported only after the judges have finished
	ready  atomic.Bool      // all judges have worked; an earlier failure is one of the setup

	topics     map[string]*transcript // not changed once tools run
	onDisk     map[string][]int64     // by tiered topic, before the final reads; see awaitTiered
	load       *bulkLoad
	oldReader  *oldReader
	verifiable *verifiableClients
	copier     *messageCopier
	streams    *streamsTest
}

func (b *batch) report(result tally.Tally) {
	if err := tally.Append(*tallyFlag, result); err != nil {
		b.t.Error(err)
	}
}

// violated fails the test and lets it continue. Any goroutine may call it.
func (b *batch) violated(format string, args ...any) {
	b.t.Helper()
	b.t.Errorf(format, args...)
	if b.ready.Load() {
		b.report(tally.Tally{Violations: []string{fmt.Sprintf(format, args...)}})
	}
}

// expect is like await, but a timeout does not end the test: a loss can stall a client, and must
// still be reported. After a failure it waits less.
func (b *batch) expect(what string, check func(context.Context) error) {
	b.t.Helper()
	for began := time.Now(); ; pause(b.t.Context(), 100*time.Millisecond) {
		ctx, cancel := context.WithTimeout(b.t.Context(), 5*time.Second)
		err := check(ctx)
		cancel()
		if err == nil {
			return
		}
		if waited := time.Since(began); waited > patience || b.t.Failed() && waited > patience/6 {
			b.violated("%s: not within %v: %v", what, waited.Round(time.Second), err)
			return
		}
	}
}

// injectFaults runs the faults in a random order, every third under overload. It stops early after
// a violation, or when the disks have no room for another.
func (b *batch) injectFaults() {
	kinds := slices.Concat(slices.Repeat([]string{tally.PowerFailures}, *cutsFlag), slices.Repeat([]string{tally.OtherFaults}, *othersFlag))
	b.rng.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	menu, began, before := append(b.menu(), b.store.faults()...), b.now(), b.load.bytes()
	for i, kind := range kinds {
		if b.t.Failed() || b.load.bytes() > lastFaultBytes {
			break
		}
		from := b.now()
		b.balance()
		b.pauseUpTo(2 * time.Second)
		if i%3 == 0 {
			b.load.overload()
			b.counts[tally.Overloads]++
		}
		if kind == tally.PowerFailures {
			b.failPower()
		} else {
			b.sufferOrdinary(menu)
		}
		b.counts[kind]++
		b.awaitInSync()
		b.awaitProgress()
		b.t.Logf("%5.1fs recovered; fault %d took %.1fs", b.now().Seconds(), i+1, (b.now() - from).Seconds())
	}
	b.counts[tally.LoadBytes], b.counts[tally.LoadMillis] = b.load.bytes()-before, (b.now() - began).Milliseconds()
}

func (b *batch) pauseUpTo(limit time.Duration) {
	pause(b.t.Context(), time.Duration(b.rng.Int64N(int64(limit))))
}

// failPower cuts the power of all nodes, and restores it in a random order. One time in five, two
// nodes must serve before the third returns. Only durable acks promise that. Every other time, the
// mirror's node loses its power too. Otherwise it keeps all that it has read.
func (b *batch) failPower() {
	order, late := b.rng.Perm(nodes), b.counts[tally.PowerFailures]%5 == 1 && *durableFlag
	b.t.Logf("%5.1fs power failure of all nodes", b.now().Seconds())
	for _, n := range b.nodes {
		n.tell(syscall.SIGKILL) // so that no node reacts to the end of a disk or of another node
	}
	b.cutAllPower()
	if b.counts[tally.PowerFailures]%2 == 1 {
		restore := b.mirror.nodes[0].losePower()
		restore()
	}
	b.verifiable.restartConsumer()
	for i, index := range order {
		if late && i == nodes-1 {
			b.t.Logf("%5.1fs node %d stays off", b.now().Seconds(), b.nodes[index].host)
			b.awaitProgress()
		}
		b.pauseUpTo(time.Second)
		b.nodes[index].restorePower()
	}
}

// sufferOrdinary runs one draw of the menu. The fault model allows only one bad disk at a time.
func (b *batch) sufferOrdinary(menu []fault) {
	mishaps := b.draw(b.rng, menu)
	for len(mishaps) == 2 && mishaps[0].fillsDisk() && mishaps[1].fillsDisk() {
		mishaps = b.draw(b.rng, menu)
	}
	b.t.Logf("%5.1fs %v", b.now().Seconds(), mishaps)
	b.suffer(mishaps)
}

// awaitProgress waits until each client has advanced in each of its partitions.
func (b *batch) awaitProgress() {
	b.t.Helper()
	var before map[string]int64
	var slowest []string
	b.expect("all clients make progress", func(ctx context.Context) error {
		now, err := b.progress(ctx)
		if err != nil {
			return err
		}
		if before == nil {
			before = now
		}
		var stuck []string
		for name, n := range now {
			if n <= before[name] {
				stuck = append(stuck, name)
			}
		}
		if slices.Sort(stuck); len(stuck) > 0 {
			slowest = stuck
			return fmt.Errorf("none in %q", stuck)
		}
		return nil
	})
	b.t.Logf("%5.1fs the last to advance: %.120s", b.now().Seconds(), strings.Join(slowest, ", "))
}

// progress returns a number for each activity, which grows while that works. It always returns the
// same names.
func (b *batch) progress(ctx context.Context) (map[string]int64, error) {
	processed, err := b.committedSum(ctx, streamsGroup)
	all := map[string]int64{
		"old records":                           b.oldReader.count.Load(),
		"commits of Streams":                    processed,
		"commits of VerifiableConsumer":         b.verifiable.commits.Load(),
		"commits of TransactionalMessageCopier": b.copier.copied.Load(),
	}
	for _, topic := range b.topics {
		topic.addProgress(all)
	}
	mirrored, mirrorErr := b.mirror.mirroredEnds(ctx)
	for p, end := range mirrored {
		all[fmt.Sprint("mirror of partition ", p)] = end
	}
	return all, errors.Join(err, mirrorErr)
}
