//go:build slow

package system

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"
)

var daysFlag = flag.Int("days", 0, "run TestWeeks for this many simulated days, at least 4; each takes over a minute")

// TestWeeks runs one long plan, and prints how much the cluster holds in each quarter of it.
func TestWeeks(t *testing.T) {
	if *daysFlag == 0 {
		t.Skip("run by make weeks")
	}
	trace, err := os.CreateTemp("", "ottla-weeks-*.txt")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("the trace is in %s", trace.Name())
	cmd := planCommand(t.Context(), drawWeeks(max(*seedFlag, 1), *daysFlag), time.Duration(*daysFlag)*time.Hour)
	cmd.Stdout, cmd.Stderr = trace, trace
	failed := cmd.Run()
	must(trace.Close())
	text, err := os.ReadFile(trace.Name())
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if _, result, ok := strings.Cut(line, gaugePrefix); ok {
			fmt.Fprint(t.Output(), result)
		}
	}
	if failed != nil {
		f := failureOf(failed, string(text))
		t.Fatalf("%s: %s", f.kind, f.detail)
	}
	must(os.Remove(trace.Name()))
}

// weeksCluster shortens Kafka's days and weeks to hours, so that each passes many times. It also
// lengthens heartbeats and polls, which would otherwise take five sixths of the CPU time.
const weeksCluster = `brokers=3 controllers=3 combined=true min.insync.replicas=2 registry=true metrics=true
	remote.log.storage.system.enable=true ottla.remote.delete.delay.ms=3600000

	offsets.retention.minutes=180 producer.id.expiration.ms=10800000 transactional.id.expiration.ms=14400000
	log.roll.ms=7200000 log.cleaner.delete.retention.ms=7200000 ottla.quarantine.retention.ms=43200000
	metadata.log.segment.ms=14400000 metadata.max.retention.ms=28800000 internal.metadata.log.segment.bytes=65536
	max.incremental.fetch.session.cache.slots=50 ottla.audit.max.bytes=65536

	controller.quorum.election.timeout.ms=15000 controller.quorum.fetch.timeout.ms=30000 metadata.max.idle.interval.ms=60000
	broker.heartbeat.interval.ms=10000 broker.session.timeout.ms=30000 replica.fetch.wait.max.ms=15000 replica.lag.time.max.ms=30000
	log.retention.check.interval.ms=300000 log.cleaner.backoff.ms=300000 remote.log.manager.task.interval.ms=300000
	log.flush.offset.checkpoint.interval.ms=300000 log.flush.start.offset.checkpoint.interval.ms=300000
	replica.high.watermark.checkpoint.interval.ms=300000 transaction.abort.timed.out.transaction.cleanup.interval.ms=10000`

// weeksTopics are a plain and a compacted topic, the same with tiered storage, and one that is
// deleted each day. The tiered ones get their store once their offsets are preset.
var weeksTopics = []string{
	"name=plain replicas=1,2,3 partitions=2 retention.ms=21600000",
	"name=compacted replicas=2,3,1 keys=60 cleanup.policy=compact delete.retention.ms=7200000",
	"name=tiered replicas=1,3,2 retention.ms=43200000",
	"name=both replicas=2,1,3 keys=60 cleanup.policy=compact delete.retention.ms=7200000",
	"name=daily replicas=1,2 retention.ms=21600000 remote.storage.enable=true local.retention.ms=3600000",
}

// veteran is the node whose process lives from the end of the first seventh of the plan to its last
// hour: a restart would hide a leak. The daily audit leaves it as the preferred leader.
const veteran = 3

// drawWeeks returns a plan of some days. Each hour has its own clients, one fault, and a review.
func drawWeeks(seed uint64, days int) plan {
	d := &draw{Rand: rand.New(rand.NewPCG(seed, 0)), layout: layout{brokers: 3}, minISR: 2}
	d.cluster = strings.Fields(weeksCluster)
	for _, spec := range weeksTopics {
		d.topics = append(d.topics, strings.Fields(spec))
	}
	hours := 24 * days
	d.drawPresets(hours)
	for hour := range hours {
		at := time.Minute + time.Duration(hour)*time.Hour
		spareVeteran := hour >= hours/7 && hour < hours-1
		d.drawHour(at, hour, spareVeteran)
		if hour%24 == 23 {
			d.drawMaintenance(at+30*time.Minute, spareVeteran)
		}
		if hour%3 == 1 {
			d.steps = append(d.steps, step{at: at + 58*time.Minute, verb: "measure"})
		}
		d.addStep(at+59*time.Minute, "review", fmt.Sprint("replicas=", hour%24 == 23))
	}
	for _, verb := range []string{"expect-overflows", "expect-level"} {
		d.steps = append(d.steps, step{at: time.Minute + time.Duration(hours)*time.Hour, verb: verb})
	}
	d.sort()
	return d.plan
}

// drawPresets has counters pass their limits within the first half of so many hours.
func (d *draw) drawPresets(hours int) {
	d.addStep(0, "preset-offset", fmt.Sprint("topics=plain,tiered,both,__consumer_offsets,__transaction_state to=", 1<<32-10*hours))
	d.addStep(0, "preset-offset", fmt.Sprint("topics=compacted to=", 1<<31-10*hours))
	d.addStep(0, "preset-epoch", fmt.Sprint("id=steady to=", math.MaxInt16-2*hours))
	d.addStep(0, "preset-epoch", fmt.Sprint("id=steady-old to=", math.MaxInt16-hours/4))
	for _, name := range []string{"tiered", "both"} {
		d.addStep(0, "configure", fmt.Sprintf("topic=%s remote.storage.enable=true local.retention.ms=3600000", name))
	}
	d.addStep(0, "limit-clients", "rate=10000000")
}

// drawHour adds the clients of an hour of the plan, and its fault. Each client has new ids, but for
// two transactional producers. The load at noon is four times that at midnight.
func (d *draw) drawHour(at time.Duration, hour int, spareVeteran bool) {
	load := 2.5 - 1.5*math.Cos(2*math.Pi*float64(hour)/24)
	every := func(atMidnight time.Duration) time.Duration {
		return time.Duration(float64(atMidnight) / load).Round(time.Millisecond)
	}
	for _, d.topic = range d.topics {
		d.addStep(at, "write", fmt.Sprintf("topic=%s for=45m every=%v sequence=%d", d.topicName(), every(12*time.Minute), math.MaxInt32-d.IntN(10)))
	}
	d.addStep(at, "transact", fmt.Sprintf("topic=plain also=compacted id=steady for=45m every=%v open=1s offsets=true", every(20*time.Minute)))
	d.addStep(at, "transact", fmt.Sprintf("topic=tiered also=both id=steady-old old=true for=45m every=%v open=1s", every(20*time.Minute)))

	// More clients come for the time of the fault.
	at += d.between(time.Minute, 20*time.Minute)
	d.topic = d.topics[hour%4]
	name := d.topicName()
	d.addStep(at, "write", fmt.Sprintf("topic=%s for=1m every=%v", name, every(5*time.Second)))
	d.addStep(at, "write", fmt.Sprintf("topic=%s for=1m every=%v acks=1", name, every(8*time.Second)))
	d.addStep(at, "transact", fmt.Sprintf("topic=%s for=1m every=%v open=3s offsets=true abandon=%v", name, every(20*time.Second), d.chance(30)))
	d.addStep(at, "consume", fmt.Sprintf("topic=%s for=15s", name))
	d.addStep(at, "commit", fmt.Sprintf("topic=%s for=2s", name))
	d.addStep(at, "group", fmt.Sprintf("topic=%s for=12s protocol=%s static=%v", name, pick(d, "classic", "consumer", "mixed"), d.chance(25)))
	d.addStep(at, "delete-schemas", fmt.Sprintf("for=10s every=5s permanent=true version=%v http=%s", hour%3 == 0, pick(d, "true", "false")))
	if hour%4 == 0 {
		d.addStep(at, "share", "topic=plain for=10s remove=true")
	}
	if d.chance(25) {
		d.addStep(at, "reassign", fmt.Sprintf("topic=%s replicas=%s", name, pick(d, "1,2,3", "2,3,1", "2,1,3", "1,2")))
	}
	d.drawHourlyFault(at+d.between(time.Second, 10*time.Second), spareVeteran)
}

func (d *draw) drawHourlyFault(at time.Duration, spareVeteran bool) {
	mortal := pick(d, "1", "2")
	if !spareVeteran {
		mortal = pick(d, mortal, fmt.Sprint(veteran), "all")
	}
	anyNode := pick(d, "1", "2", "controller", "leader:"+d.topicName())
	verb, arguments, _ := strings.Cut(pick(d,
		"kill node="+mortal, "kill ops=20 node="+mortal, "power node="+mortal, "power ops=20 node="+mortal, "fail-disk node="+pick(d, "1", "2"),
		"pause node="+anyNode, "cut from=all node="+anyNode, "cut from=all node=leader:"+d.topicName(), "stall-disk node="+anyNode,
		"full-disk free=0 node="+pick(d, "1", "2"), "loss node="+anyNode, "store node=all is="+pick(d, storeFaultNames...),
		pick(d, "empty-disk", "lose-partition topic="+d.topicName())+" node="+pick(d, "1", "2"),
	), " ")
	d.addStep(at, verb, fmt.Sprintf("%s for=%v", arguments, pick(d, d.span(), d.between(30*time.Second, time.Minute))))
}

// drawMaintenance adds a rolling restart, and replaces the daily topic.
func (d *draw) drawMaintenance(at time.Duration, spareVeteran bool) {
	for id := 1; id <= d.brokers; id++ {
		if id != veteran || !spareVeteran {
			d.addStep(at+time.Duration(id)*2*time.Minute, "stop", fmt.Sprintf("node=%d for=5s", id))
		}
	}
	d.addStep(at+15*time.Minute, "recreate", "topic=daily")
}
