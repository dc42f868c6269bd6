package iosched

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// A volume is a cloud's network volume: requests overlap, take a fixed time, and share one limit of
// requests and of bytes a second, first come, first served.
type volume struct {
	latency        time.Duration
	requests, mbps int

	requestsSpent, bytesSpent time.Duration
}

func (v *volume) completion(bytes int64, now time.Duration) time.Duration {
	const burst, largest = 20 * time.Millisecond, 256 << 10
	v.requestsSpent = max(v.requestsSpent, now-burst) + time.Duration(1+(bytes-1)/largest)*time.Second/time.Duration(v.requests)
	v.bytesSpent = max(v.bytesSpent, now-burst) + time.Duration(bytes)*time.Microsecond/time.Duration(v.mbps)
	return max(now, v.requestsSpent, v.bytesSpent) + v.latency
}

// A load runs a Machine on a volume. Its clock jumps from one event to the next.
type load struct {
	*Machine
	volume   volume
	now      time.Duration
	inFlight []completion // by time

	latencies []time.Duration // of commits
	moved     [Classes]int64
}

type completion struct {
	at time.Duration
	op Op
}

func (l *load) submit(class Class, bytes int64) {
	if op, begun := l.Submit(class, bytes, l.now); begun {
		l.start(op)
	}
}

func (l *load) start(op Op) {
	at := l.volume.completion(op.Bytes, l.now)
	i, _ := slices.BinarySearchFunc(l.inFlight, at+1, func(c completion, at time.Duration) int { return int(c.at - at) })
	l.inFlight = slices.Insert(l.inFlight, i, completion{at, op})
}

// run has a commit of 8 KiB begin each interval, and eight workers of each class use the volume as
// fast as they may. The figures are those of the time after the first second.
func (l *load) run(length, interval time.Duration, classes ...Class) {
	end, warm := l.now+length, l.now+time.Second
	l.latencies, l.moved = nil, [Classes]int64{}
	for _, class := range slices.Repeat(classes, 8) {
		l.submit(class, l.Piece(l.now))
	}
	for nextCommit := l.now; l.now < end || len(l.inFlight) > 0; {
		if l.now < end && (len(l.inFlight) == 0 || nextCommit < l.inFlight[0].at) {
			l.now, nextCommit = nextCommit, nextCommit+interval
			l.submit(Commit, 8<<10)
			continue
		}
		op := l.inFlight[0].op
		l.now, l.inFlight = l.inFlight[0].at, l.inFlight[1:]
		l.Finish(op, op.Bytes, l.now)
		if warm <= l.now && l.now < end {
			if l.moved[op.Class] += op.Bytes; op.Class == Commit {
				l.latencies = append(l.latencies, l.now-op.began)
			}
		}
		if op.Class != Commit && l.now < end {
			l.submit(op.Class, l.Piece(l.now))
		}
		for op, ok := l.Next(l.now); ok; op, ok = l.Next(l.now) {
			l.start(op)
		}
	}
	slices.Sort(l.latencies)
}

func (l *load) quantile(q float64) time.Duration {
	return l.latencies[int(q*float64(len(l.latencies)-1))]
}

// On volumes of any limits, commits stay near their idle latency while background work gets most of
// the throughput.
func TestCommitsBesideBackgroundWork(t *testing.T) {
	for _, v := range []volume{
		{latency: time.Millisecond, requests: 3000, mbps: 125},
		{latency: time.Millisecond, requests: 3000, mbps: 40},
		{latency: time.Millisecond, requests: 1000, mbps: 125},
		{latency: 500 * time.Microsecond, requests: 16000, mbps: 1000},
		{latency: 5 * time.Millisecond, requests: 3000, mbps: 250},
		{latency: 100 * time.Microsecond, requests: 500_000, mbps: 3000},
	} {
		t.Run(fmt.Sprintf("%v %d requests %d MB", v.latency, v.requests, v.mbps), func(t *testing.T) {
			l := &load{Machine: NewMachine(), volume: v}
			l.run(2*time.Second, 4*time.Millisecond)
			l.run(6*time.Second, 4*time.Millisecond, Append)
			target := max(2*v.latency, 2500*time.Microsecond)
			if p50, p99 := l.quantile(0.5), l.quantile(0.99); p50 > target || p99 > 3*target {
				t.Errorf("commits take %v, and %v at the 99th percentile", p50, p99)
			}
			if share := float64(l.moved[Append]) / 5e6 / float64(v.mbps); share < 0.8 {
				t.Errorf("the background work gets %.0f %% of the volume", 100*share)
			}
		})
	}
}

func TestClassesShareEqually(t *testing.T) {
	l := &load{Machine: NewMachine(), volume: volume{latency: time.Millisecond, requests: 3000, mbps: 125}}
	l.run(3*time.Second, 4*time.Millisecond, Append) // it earns the others no credit
	classes := []Class{Append, Append, Append, Read, Scrub}
	l.run(3*time.Second, 4*time.Millisecond, classes...)
	for _, class := range classes {
		if share := float64(l.moved[class]) / float64(l.moved[Append]+l.moved[Read]+l.moved[Scrub]); share < 0.3 || share > 0.37 {
			t.Errorf("%v gets %.0f %%", class, 100*share)
		}
	}
	if s := l.Stats(l.now); s.Congested < 5*time.Second || s.Classes[Read].Queued == 0 || s.Classes[Commit].Queued != 0 {
		t.Errorf("clients have waited for %v of %v, reads for %v and commits for %v", s.Congested, l.now, s.Classes[Read].Queued, s.Classes[Commit].Queued)
	}
}

// A volume that becomes slower under load, as when its burst credits end, starves nothing.
func TestSlowerVolume(t *testing.T) {
	l := &load{Machine: NewMachine(), volume: volume{latency: time.Millisecond, requests: 3000, mbps: 125}}
	l.run(2*time.Second, 20*time.Millisecond, Append)
	l.volume.latency = 8 * time.Millisecond
	l.run(20*time.Second, 20*time.Millisecond, Append)
	if share := float64(l.moved[Append]) / 19e6 / 125; share < 0.8 {
		t.Errorf("the background work gets %.0f %% of the volume", 100*share)
	}
}

// Without commits of clients the window follows the volume's speed. The next one narrows it at
// once.
func TestWindowIsWiderWithoutCommits(t *testing.T) {
	for _, mbps := range []int{20, 500} {
		l := &load{Machine: NewMachine(), volume: volume{latency: time.Millisecond, requests: 16000, mbps: mbps}}
		l.run(protectFor+2*time.Second, time.Hour, Append)
		l.submit(Metadata, 100)
		if delay := time.Duration(l.Stats(l.now).Window) * time.Microsecond / time.Duration(mbps); delay < relaxedDelay/2 || delay > 2*relaxedDelay {
			t.Errorf("at %d MB/s the window holds %v", mbps, delay)
		}
		if l.submit(Commit, 100); l.Stats(l.now).Window > 1<<20 {
			t.Errorf("at %d MB/s the window has %d bytes beside a commit", mbps, l.Stats(l.now).Window)
		}
	}
}

func TestCommitDepth(t *testing.T) {
	for _, c := range []struct {
		name        string
		volume      volume
		least, most int
	}{
		{"a fast disk", volume{latency: 100 * time.Microsecond, requests: 500_000, mbps: 3000}, 1, 1},
		{"a volume with latency", volume{latency: time.Millisecond, requests: 16000, mbps: 1000}, 4, MaxCommitDepth},
		{"one that has too few requests", volume{latency: time.Millisecond, requests: 500, mbps: 125}, 1, 2},
	} {
		l := &load{Machine: NewMachine(), volume: c.volume}
		l.run(2*time.Second, 10*time.Millisecond)
		for end := l.now + 2*time.Second; l.now < end; { // as many commits as may be
			for len(l.inFlight) < l.CommitDepth(Commit) {
				l.submit(Commit, 8<<10)
			}
			l.now = l.inFlight[0].at
			l.Finish(l.inFlight[0].op, 8<<10, l.now)
			l.inFlight = l.inFlight[1:]
		}
		if depth := l.CommitDepth(Commit); depth < c.least || depth > c.most {
			t.Errorf("%s: %d commits overlap, want %d to %d", c.name, depth, c.least, c.most)
		}
	}
}

// On a busy machine most commits wait for a processor. They overlap only once none is quick.
func TestBusyProcessorsAreNotASlowDisk(t *testing.T) {
	m, now := NewMachine(), time.Duration(0)
	commit := func(n int, latency time.Duration) {
		for range n {
			op, _ := m.Submit(Commit, 4096, now)
			now += latency
			m.Finish(op, 4096, now)
		}
	}
	for range 10 {
		commit(1, 200*time.Microsecond)
		commit(99, 2*time.Millisecond)
	}
	if depth := m.CommitDepth(Commit); depth != 1 || !m.IsFast() {
		t.Errorf("with a quick commit in a hundred, %d may overlap", depth)
	}
	if commit(fastCommits, 2*time.Millisecond); m.CommitDepth(Commit) == 1 || m.IsFast() {
		t.Error("commits do not overlap on a disk that has become slow")
	}
}

// Nor do such commits have background work cut into small pieces, until none is quick.
func TestBusyProcessorsLeavePiecesLarge(t *testing.T) {
	m, now := NewMachine(), time.Duration(0)
	commit := func(n int, latency time.Duration) {
		for range n {
			background, _ := m.Submit(Append, 4096, now)
			op, _ := m.Submit(Commit, 4096, now)
			now += latency
			m.Finish(op, 4096, now)
			m.Finish(background, 4096, now)
		}
	}
	for range 10 {
		commit(1, 200*time.Microsecond)
		commit(99, 5*time.Millisecond)
	}
	if piece := m.Piece(now); piece != 512<<10 {
		t.Errorf("with a quick commit in a hundred, a piece has %d bytes", piece)
	}
	if commit(fastCommits, 5*time.Millisecond); m.Piece(now) != leastWindow {
		t.Errorf("on a disk that has become slow, a piece has %d bytes", m.Piece(now))
	}
}
