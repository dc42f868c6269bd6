package iosched

import (
	"math"
	"math/bits"
	"time"
)

const (
	// A commit may take slowdown times as long as on an idle disk, and leastTarget in any case:
	// clients do not notice less.
	slowdown, leastTarget = 1.5, 2 * time.Millisecond

	// The bounds of the window and of a piece, in bytes, and the window at the start.
	leastWindow, firstWindow, mostWindow = 64 << 10, 256 << 10, 16 << 20
	mostPiece                            = 2 << 20

	// If no client has waited for a commit during protectFor, the window holds what the disk moves
	// in relaxedDelay. That bounds the next such commit, and those of the metadata log, which never
	// cease.
	protectFor, relaxedDelay = 5 * time.Second, 20 * time.Millisecond

	// MaxCommitDepth is how many commits overlap at most.
	MaxCommitDepth = 8
	// Commits overlap only if one takes overlapAbove on an idle disk. On a faster disk the wait for
	// the previous commit costs less than the further commits would.
	overlapAbove = 500 * time.Microsecond
	// A latency includes the wait for a processor, which further commits would only lengthen. One
	// commit below surelyFast shows that the disk is not the cause, for the next fastCommits.
	surelyFast, fastCommits = 350 * time.Microsecond, 256
	// fastWindow is the least window meanwhile, in bytes. Smaller pieces would take more of the
	// CPU time for which the commits wait. A disk of 262 MB a second moves it in leastTarget.
	fastWindow = 512 << 10
	// depthSlack keeps the depth from falling when it is the window that has to.
	depthSlack = 1.5

	// A limit at most doubles or halves in adaptTime. One commit counts for leastWeight of that.
	adaptTime   = 100 * time.Millisecond
	leastWeight = 1.0 / 64
	// rateTime is the least time over which the throughput is measured.
	rateTime = 50 * time.Millisecond
	// sampleBytes is the largest commit whose latency is that of the disk, and not of its size.
	sampleBytes = 64 << 10
	// medianStep is the factor by which one commit moves the estimate of the idle latency.
	medianStep = 1.05
)

// limits learns how much may be in flight. It widens a limit while that holds work back and commits
// meet their target, and narrows it while they miss the target.
type limits struct {
	// idle is the median latency of each class of clients' commits on an idle disk; 0 if not known.
	idle    [Sync + 1]time.Duration
	target  time.Duration // of the last commit's class
	fastFor int           // commits of the journal; see surelyFast

	learned    float64 // window, in bytes
	depth      float64
	wasLimited bool // the window has held work back since the last commit

	commitBytes    float64 // in flight when a commit begins, on average
	protectedUntil time.Duration
	lastCommit     time.Duration // when it ended

	rate      float64 // of background work, in bytes a second
	rateBytes int64   // since rateSince
	rateSince time.Duration
}

func newLimits() limits {
	return limits{target: leastTarget, learned: firstWindow, depth: MaxCommitDepth / 2}
}

// window returns the cost of background work that may be in flight. Three bounds keep commits that
// are slow for other reasons from starving it. By Little's law, what the disk has lately moved in
// the time of an idle commit does not queue. Commits get no more than an equal share. And a disk
// that is surely fast has fastWindow.
func (l *limits) window(now time.Duration) int64 {
	delay := l.target.Seconds() / slowdown
	if now >= l.protectedUntil {
		delay = max(delay, relaxedDelay.Seconds())
	}
	window := int64(min(max(l.learned, l.rate*delay, l.commitBytes), mostWindow))
	if l.fastFor > 0 {
		return max(window, fastWindow)
	}
	return window
}

// piece is as large as the window allows, since each request costs CPU and counts against the
// volume's limit.
func (l *limits) piece(now time.Duration) int64 {
	return 1 << (bits.Len64(uint64(min(l.window(now), mostPiece))) - 1)
}

// isFast reports whether commits are known to be too quick to gain from overlapping.
func (l *limits) isFast() bool {
	return l.fastFor > 0 || 0 < l.idle[Commit] && l.idle[Commit] < overlapAbove
}

func (l *limits) commitDepth(class Class) int {
	switch {
	case l.idle[Commit] == 0, l.isFast():
		return 1
	case class == BulkCommit: // the window bounds them
		return MaxCommitDepth
	}
	return int(l.depth)
}

// commitBegins notes a client's commit, with which so many bytes of commits are in flight.
func (l *limits) commitBegins(inFlight int64, now time.Duration) {
	l.protectedUntil = now + protectFor
	l.commitBytes += (float64(inFlight) - l.commitBytes) / 16
}

// observe learns from an operation that has ended, and has moved so many bytes.
func (l *limits) observe(op *Op, bytes int64, now time.Duration) {
	latency := max(now-op.began, 1)
	if !op.Class.IsCommit() {
		l.rateBytes += bytes
	}
	if elapsed := now - l.rateSince; elapsed >= rateTime {
		l.rate = float64(l.rateBytes) / elapsed.Seconds()
		l.rateBytes, l.rateSince = 0, now
	}
	if op.Class == Commit || op.Class == BulkCommit {
		if l.fastFor = max(l.fastFor-1, 0); latency < surelyFast {
			l.fastFor = fastCommits
		}
	}
	switch op.Class {
	case Commit, Sync:
		l.observeIdle(op.Class, op, latency)
		l.adapt(op, latency, now)
	case BulkCommit:
		l.observeIdle(Commit, op, latency)
	}
}

// observeIdle moves the estimate of a class's latency on an idle disk. The disk also counts as idle
// when the window cannot be narrowed any more, so the estimate follows one that has become slower
// under load.
func (l *limits) observeIdle(class Class, op *Op, latency time.Duration) {
	idle := &l.idle[class]
	wasIdle := op.commits == 0 && op.Bytes <= sampleBytes &&
		(op.background == 0 || l.learned == leastWindow && op.background <= leastWindow+requestBytes)
	switch {
	case *idle == 0 && wasIdle:
		*idle = latency
	case 2*latency < *idle:
		*idle = (*idle + 2*latency) / 2
	case wasIdle && latency < *idle:
		*idle = time.Duration(float64(*idle) / medianStep)
	case wasIdle:
		*idle = time.Duration(math.Ceil(float64(*idle) * medianStep))
	}
}

// adapt moves the limits by the latency of a commit.
func (l *limits) adapt(op *Op, latency, now time.Duration) {
	l.target = max(time.Duration(slowdown*float64(l.idle[op.Class])), leastTarget)
	weight := min(max(float64(now-l.lastCommit)/float64(adaptTime), leastWeight), 1)
	step := func(target float64) float64 { return math.Pow(min(max(target/float64(latency), 0.5), 2), weight) }

	if latency > l.target && op.background > 0 || l.wasLimited && float64(op.background) >= l.learned/2 {
		l.learned = min(max(step(float64(l.target))*l.learned, leastWindow), mostWindow)
	}
	slack := depthSlack * float64(l.target)
	if op.Class == Commit && (float64(latency) > slack && op.commits > 0 || float64(latency) < slack && op.commits+1 >= int(l.depth)) {
		l.depth = min(max(step(slack)*l.depth, 1), MaxCommitDepth)
	}
	l.lastCommit, l.wasLimited = now, false
}
