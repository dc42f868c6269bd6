//go:build slow

package system

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/health"
)

// In a cluster with "dns", a node that a step ends comes back with a new address, as a pod does.
// Its old address hangs from the end of its process on. Its name leads there, for all nodes and
// clients, until "dns" after its return. That time belongs to the fault.

// dnsChance is the share of the plans that have "dns", in percent.
const dnsChance = 25

// replacing are the steps that give a node a new address. Other operations restart the process in
// its place, and some of them time a failover that relies on a refused connection.
var replacing = []string{"stop", "kill", "power", "roll"}

// keepAlive is how long the connections of a machine that has lost power outlast its old name.
const keepAlive = 20 * time.Second

// drawDNS is the last draw of a plan, so that the rest of it does not depend on the outcome.
func (d *draw) drawDNS() {
	if d.chance(dnsChance) {
		d.cluster = append(d.cluster, "dns="+pick(d, "1ms", "2s", "10s", "30s"))
	}
}

// releaseAddress takes away the address of a node that a step has ended, if the plan says so. The
// step calls settle once the node may start again. That returns when the old address is forgotten.
func (r *run) releaseAddress(m *machine, s step) (settle func()) {
	if r.dns == 0 || !slices.Contains(replacing, s.verb) {
		return func() {}
	}
	publish, reset := r.net.Release(m.host)
	forget := m.count(&m.faults.staleName)
	return func() {
		r.sleep(r.dns)
		publish()
		forget()
		r.logf("the name of node %d leads to its new address", m.id)
		if s.verb == "power" {
			r.sleep(keepAlive)
		}
		reset()
	}
}

// roll restarts the brokers one after the other, and meanwhile the other nodes, as two StatefulSets
// do. The next node stops when the last is ready, and has run for "delay". Meanwhile franz-go, with
// its default settings, writes to partitions on all brokers. No write may take "within" or longer.
func roll(r *run, s step) {
	slowest := r.writeWithDefaults()
	var sets sync.WaitGroup
	for _, set := range [][]*machine{r.machines[:r.brokers], r.machines[r.brokers:]} {
		sets.Go(func() {
			for _, m := range slices.Backward(set) {
				r.replacePod(m, s, &sets)
			}
		})
	}
	sets.Wait()
	took, err := slowest()
	if r.logf("the slowest write has taken %v", took); err != nil || took >= s.duration("within") {
		r.fail("roll", "during a rolling restart a write takes %v, with the error %v; want less than %v", took, err, s.duration("within"))
	}
}

// replacePod restarts a node, and returns when the next may stop. Its name is left to settling.
func (r *run) replacePod(m *machine, s step, settling *sync.WaitGroup) {
	start := m.count(&m.faults.down)
	m.stop()
	settle := r.releaseAddress(m, s)
	r.logf("node %d is down", m.id)
	r.sleep(2 * time.Second)
	start()
	settling.Go(settle)
	r.sleep(s.duration("delay"))
	for end := time.Now().Add(patience); m.node() == nil || health.Ready(m.problems()) != nil; {
		if time.Now().After(end) {
			r.fail("stuck", "node %d is not ready after %v: %v", m.id, patience, m.problems())
		}
		if !r.sleep(100 * time.Millisecond) {
			return
		}
	}
	r.logf("node %d is ready", m.id)
}

// writeWithDefaults starts a franz-go producer on a topic of its own, which the oracle does not
// know. stop ends it, and returns the longest that a write has taken, and an error of any.
func (r *run) writeWithDefaults() (stop func() (time.Duration, error)) {
	const keys, pause = 32, 500 * time.Millisecond
	c := r.newClient()
	defer c.close()
	c.awaitSettled()
	topic := fmt.Sprint("defaults-", c.number)
	c.admin(&kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: topic, NumPartitions: int32(2 * r.brokers), ReplicationFactor: int16(min(r.brokers, 3))},
	}}, kerr.TopicAlreadyExists)
	c.awaitSettled()
	producer, err := kgo.NewClient(kgo.SeedBrokers(r.machines[0].host+":9092"), kgo.Dialer(r.net.dialer(clientHost)))
	must(err)
	// The first writes would wait for the id on a mutex, which stops the simulated clock.
	_, _, err = producer.ProducerID(r.ctx)
	var slowest time.Duration
	write := func() {
		var records []*kgo.Record
		for key := range keys {
			records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, key)})
		}
		began := time.Now()
		err = producer.ProduceSync(r.ctx, records...).FirstErr()
		if took := time.Since(began); took > slowest {
			slowest = took
			r.logf("a write with default settings has taken %v", took)
		}
	}
	stopped := make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() {
		for err == nil && r.sleep(pause) {
			select {
			case <-stopped:
				return
			default:
				write()
			}
		}
	})
	return func() (time.Duration, error) {
		close(stopped)
		defer time.AfterFunc(patience, producer.Close).Stop() // a write may never end
		writing.Wait()
		producer.Close()
		return slowest, err
	}
}
