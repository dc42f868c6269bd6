package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"
)

type workload struct {
	name    string
	nodes   int
	fsync   bool // before each acknowledgement
	measure func(context.Context, *cluster) error
}

var workloads = []workload{
	{"one node, idle", 1, false, idle},
	{"one node, no fsync", 1, false, produce},
	{"one node, fsync", 1, true, produce},
	{"three nodes, the leader is killed", 3, false, killLeader},
	{"three nodes, a follower hangs", 3, false, hangFollower},
}

func idle(_ context.Context, c *cluster) error {
	time.Sleep(time.Second)
	binary, err := os.Stat(c.nodes[0].Path)
	if err != nil {
		return err
	}
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", c.nodes[0].Process.Pid))
	if err != nil {
		return err
	}
	var pages, resident int
	if _, err := fmt.Sscan(string(statm), &pages, &resident); err != nil {
		return err
	}
	c.note("binary, MB", float64(binary.Size())/1e6)
	c.note("resident memory, MB", float64(resident*os.Getpagesize())/1e6)
	c.note("start to first record stored, ms", c.startup.Seconds()*1000)
	return nil
}

func produce(ctx context.Context, c *cluster) error {
	ms, err := timeCalls(func() error { return c.write(ctx, 1) })
	if err != nil {
		return err
	}
	c.note("one record at a time: p50, ms", ms[len(ms)/2])
	c.note("one record at a time: p99, ms", ms[len(ms)*99/100])

	const burst = 500
	began := time.Now()
	if ms, err = timeCalls(func() error { return c.write(ctx, burst) }); err != nil {
		return err
	}
	c.note(fmt.Sprint(burst, " at a time, MB/s"), float64(len(ms)*burst*len(payload))/1e6/time.Since(began).Seconds())
	return nil
}

func killLeader(ctx context.Context, c *cluster) error {
	return fail(ctx, c, syscall.SIGKILL, func(leader int) int { return leader })
}

// hangFollower spares node 1, to which the client of NATS is connected.
func hangFollower(ctx context.Context, c *cluster) error {
	return fail(ctx, c, syscall.SIGSTOP, func(leader int) int {
		if leader == 3 {
			return 2
		}
		return 3
	})
}

// fail writes for a while, sends a signal to one node, and writes on.
func fail(ctx context.Context, c *cluster, signal os.Signal, victim func(leader int) int) error {
	store := func() error { return c.store(ctx) }
	if _, err := timeCalls(store); err != nil {
		return err
	}
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	if err := c.nodes[victim(leader)-1].Process.Signal(signal); err != nil {
		return err
	}
	ms, err := timeCalls(store)
	if err != nil {
		return err
	}
	c.note("longest wait, s", slices.Max(ms)/1000)
	return nil
}

// timeCalls calls f again and again for a second. It returns the calls' milliseconds, sorted.
func timeCalls(f func() error) (ms []float64, err error) {
	for end := time.Now().Add(time.Second); time.Now().Before(end); {
		began := time.Now()
		if err := f(); err != nil {
			return nil, err
		}
		ms = append(ms, time.Since(began).Seconds()*1000)
	}
	slices.Sort(ms)
	return ms, nil
}
