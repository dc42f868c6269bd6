//go:build slow

package sim

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"text/tabwriter"
	"time"

	"ottla/internal/transport"
	"ottla/test/testenv"
)

var sizeFlag = flag.Float64("size", 0, "the part of the full sizes at which TestSize compares costs, from 0.01 to 1; 0: tiny sizes, and no comparison")

// TestSize runs each operation on a cluster that is large in one dimension, and on one with a tenth
// of that. It fails if a cost grows clearly faster than the size. Without -size it checks only the
// results of the operations, on one tiny cluster. test/bench/README.md has the method.
//
// The test is not parallel, because it measures its process.
func TestSize(t *testing.T) {
	testenv.Long(t)
	if *sizeFlag == 0 {
		runOperations(t, contents{brokerCount: 4, topics: 4, widePartitions: 10, groups: 200, acls: 20, schemas: 20})
		return
	}
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // the heap has gigabytes
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(sizeMemoryLimit))
	for _, d := range dimensions {
		t.Run(d.name, func(t *testing.T) {
			small, large := d.sizes(*sizeFlag)
			compareCosts(t, small, large, runOperations(t, d.at(small)), runOperations(t, d.at(large)))
		})
	}
}

// sizeMemoryLimit is the heap, in bytes, at which the collector runs even during a measurement.
const sizeMemoryLimit = 7 << 30

// runOperations returns the cost of each operation, on a new cluster.
func runOperations(t *testing.T, of contents) (costs []cost) {
	synctest.Test(t, func(t *testing.T) {
		before := testenv.LiveHeap()
		c := startSized(t, of)
		for _, op := range sizeOperations {
			cost := c.measure(op)
			if op.weighs {
				cost.values[liveMB] = float64(testenv.LiveHeap()-before)/1e6 - c.diskMB()
			}
			costs = append(costs, cost)
		}
	})
	return costs
}

// The quantities of a cost.
const (
	cpuMs = iota
	allocatedMB
	liveMB
	requestCount
	receivedKB
	quantityCount
)

// quantities describe the values of a cost. A value below its floor is too small for its growth to
// mean anything.
var quantities = [quantityCount]struct {
	title string
	floor float64
	slack float64 // how many times faster than the size it may grow
}{
	cpuMs:        {"CPU ms", 50, 3}, // a large heap misses the processor's caches
	allocatedMB:  {"allocated MB", 1, 2},
	liveMB:       {"live MB", 1, 2},
	requestCount: {"requests", 10, 2},
	receivedKB:   {"received kB", 10, 2},
}

// A cost is what one operation took: of all nodes and clients together.
type cost struct {
	operation *sizeOperation
	values    [quantityCount]float64
}

// measure runs an operation, with the collector off: its work would count for whichever operation
// it happens to meet.
func (c *sizedCluster) measure(op *sizeOperation) cost {
	c.connect()
	defer c.disconnect()
	if !op.collects {
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
	}
	before := c.totals()
	op.run(c)
	synctest.Wait()
	spent := c.totals()
	for i := range spent {
		spent[i] -= before[i]
	}
	return cost{op, spent}
}

// idle lets virtual time pass, and waits for the work that is due by then.
func idle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// totals returns what the process has used so far.
func (c *sizedCluster) totals() (v [quantityCount]float64) {
	var usage syscall.Rusage
	c.must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	v[cpuMs] = float64(usage.Utime.Nano()) / float64(time.Millisecond) // system time is page faults
	v[allocatedMB] = float64(memory.TotalAlloc) / 1e6
	v[requestCount], v[receivedKB] = float64(c.traffic.writes.Load()), float64(c.traffic.received.Load())/1e3
	return v
}

// compareCosts prints the costs at two sizes, and fails for those that have grown too much.
func compareCosts(t *testing.T, small, large int, before, after []cost) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	title := fmt.Sprintf("%s: %d, %d\t", strings.TrimPrefix(t.Name(), "TestSize/"), small, large)
	for _, q := range quantities {
		title += "\t" + q.title + "\t"
	}
	lines := []string{title}
	for i, b := range before {
		line := b.operation.name + "\t"
		for k, q := range quantities {
			from, to, growth := b.values[k], after[i].values[k], float64(large)/float64(small)
			if from == 0 && to == 0 {
				line += "\t\t"
				continue
			}
			line += fmt.Sprintf("%.0f\t%.0f\t", from, to)
			if to > max(from, q.floor)*growth*q.slack {
				t.Errorf("%s: %s grew from %.0f to %.0f, and the size only %.0f times", b.operation.name, q.title, from, to, growth)
			}
		}
		lines = append(lines, line)
	}
	if _, err := fmt.Fprintln(table, strings.Join(lines, "\n")); err != nil {
		t.Fatal(err)
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
}

// A clientTraffic counts what clients exchange with the nodes. A client writes a request at once.
type clientTraffic struct{ writes, received atomic.Int64 }

// dialer returns dial with connections that are counted.
func (c *clientTraffic) dialer(dial transport.DialFunc) transport.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return countedConn{conn, c}, nil
	}
}

type countedConn struct {
	net.Conn
	traffic *clientTraffic
}

func (c countedConn) Write(b []byte) (int, error) {
	c.traffic.writes.Add(1)
	return c.Conn.Write(b)
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.traffic.received.Add(int64(n))
	return n, err
}
