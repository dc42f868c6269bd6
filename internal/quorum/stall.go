package quorum

import (
	"fmt"
	"log/slog"
	"slices"
	"time"
)

const (
	// stallTimeouts is for how many election timeouts nothing may commit before that is logged. An
	// election takes up to two.
	stallTimeouts = 3
	// stallRepeat is how often a stall that lasts is logged again.
	stallRepeat = 30 * time.Second

	stallMessage = "metadata changes do not commit"
)

// A stallWatch logs that the quorum commits nothing, and why. Only the driver uses it.
type stallWatch struct {
	logger  *slog.Logger
	timeout time.Duration // of elections
	disk    *time.Timer   // fires during a write that takes too long, while the driver cannot log

	heard map[member]time.Time // when each voter last sent a raft message
	tick  time.Time            // of the last check, plus the time spent in writes since

	since   time.Time // when the wait for a leader or a commit began; zero if there is none
	awaited uint64    // the last raft entry at that time
	logged  time.Time // zero if this wait was not logged
	// slowestWrite and longestPause are the worst of this wait. A pause is time in which the driver
	// was due and neither ran nor wrote.
	slowestWrite, longestPause time.Duration
}

// write runs f, which writes to the disk in dir, and times it.
func (w *stallWatch) write(dir string, f func() error) error {
	limit, began := stallTimeouts*w.timeout, time.Now()
	if w.disk == nil {
		w.disk = time.AfterFunc(limit, func() {
			w.logger.Warn(stallMessage, "cause", "this controller's disk does not complete a write: check the disk, or give metadata.log.dir one of its own", "dir", dir, "for", limit)
		})
	}
	w.disk.Reset(limit)
	defer w.disk.Stop()
	err := f()
	took := time.Since(began)
	if w.slowestWrite = max(w.slowestWrite, took); !w.tick.IsZero() {
		w.tick = w.tick.Add(took)
	}
	return err
}

// check logs if this voter has waited too long for a leader, or as the leader for a commit. applied
// and last are entries of raft's log. It is called once a tick.
func (w *stallWatch) check(hasLeader, leads bool, applied, last uint64, cause func(now time.Time) string) {
	now := time.Now()
	if !w.tick.IsZero() && !w.since.IsZero() {
		w.longestPause = max(w.longestPause, now.Sub(w.tick))
	}
	w.tick = now
	// A busy leader always has entries that are not applied yet. So its wait is for the entry that
	// was the last when the wait began, and not for the end of the log.
	isOver := hasLeader && (!leads || applied >= w.awaited)
	if isOver && !w.since.IsZero() {
		if !w.logged.IsZero() {
			w.logger.Info("metadata changes commit again", "after", now.Sub(w.since).Round(time.Millisecond))
		}
		w.since, w.logged, w.slowestWrite, w.longestPause = time.Time{}, time.Time{}, 0, 0
	}
	waits, mayLog := !hasLeader || leads && applied < last, w.logged.IsZero() || now.Sub(w.logged) >= stallRepeat
	switch {
	case w.since.IsZero() && waits:
		w.since, w.awaited = now, last
	case w.since.IsZero():
		w.slowestWrite = 0
	case now.Sub(w.since) >= stallTimeouts*w.timeout && mayLog:
		w.logged = now
		w.logger.Warn(stallMessage, "cause", cause(now), "for", now.Sub(w.since).Round(time.Millisecond), "leads", leads)
	}
}

// stallCause returns the likeliest cause of a stall, with its remedy.
func (v *Voter) stallCause(now time.Time) string {
	w := &v.stall
	var unheard, lagging []int32
	for _, m := range v.members.voters {
		switch {
		case m == v.self:
		case now.Sub(w.heard[m]) >= stallTimeouts*w.timeout:
			unheard = append(unheard, m.nodeID)
		case v.leading != 0 && matchIndex(v.node, m) < w.awaited:
			lagging = append(lagging, m.nodeID)
		}
	}
	oneWay := v.contacts.onlyOutbound(v.peers.otherVoters())
	switch {
	case w.slowestWrite > w.timeout:
		return fmt.Sprintf("a write to this controller's disk took %s: check the disk, or give metadata.log.dir one of its own", w.slowestWrite.Round(time.Millisecond))
	case w.longestPause > w.timeout:
		return fmt.Sprintf("this process did not run for %s: it lacks CPU time or memory, or was suspended", w.longestPause.Round(time.Millisecond))
	case len(oneWay) > 0 && v.leading == 0:
		return v.unreachableFrom(oneWay)
	case !slices.Contains(v.members.voters, v.self):
		return "this controller is not a voter and has no contact with a leader: see the logs of the voters"
	case 2*(len(v.members.voters)-len(unheard)) <= len(v.members.voters):
		return fmt.Sprintf("controllers %v do not respond, so there is no majority of the %d voters: start them, or check the network. "+
			"If their disks are lost: ottla quorum recover", unheard, len(v.members.voters))
	case v.leading != 0:
		return fmt.Sprintf("controllers %v respond and have not stored entry %d: check their disks, their CPU and the network to them", lagging, w.awaited)
	}
	return "a majority responds and no election completes: if the network or the disks are this slow, raise controller.quorum.election.timeout.ms"
}
