// Package history checks what clients saw of a partition. It knows nothing of brokers: package
// chaos records a [Partition] and a [Group] while it breaks a cluster. A short run checks them in
// the end, and deletes no records. A long one hands them to a [Stream] piece by piece.
package history

import (
	"fmt"
	"slices"
	"time"
)

// Unknown is the offset of a record that was not acknowledged. It may have been written or not.
const Unknown int64 = -1

// A Value names a record. A producer is one client, from its start to its end. It numbers the
// records of each partition 0, 1, 2 and so on, in the order in which it sends them.
type Value struct{ Producer, Number int32 }

func (v Value) String() string { return fmt.Sprintf("%d-%d", v.Producer, v.Number) }

// A Send is what became of one record of an idempotent producer.
type Send struct {
	Value        Value
	Offset       int64         // as acknowledged, or Unknown
	Acknowledged time.Duration // since the beginning
	Created      time.Duration // likewise; not after the record's timestamp
}

// A Poll is a run of records that a reader got in one answer.
type Poll struct {
	Reader        string // reads on from where it began, without a break
	Offset        int64  // of the first record; the others follow without a gap
	Values        []Value
	HighWatermark int64 // as the same answer had it
}

// An End is an answer to ListOffsets for the latest offset.
type End struct {
	Offset      int64
	LeaderEpoch int32
}

// A Partition is what clients saw of one partition.
type Partition struct {
	Sent  []Send
	Polls []Poll  // of each reader in the order of its answers
	Ends  []End   // in the order in which one client asked for them
	Log   []Value // by offset: what a new reader found after all else was over
}

// A Kind is a promise that was broken.
type Kind string

// The promises that a partition and a group can break.
const (
	Lost          Kind = "lost"                 // the log lacks an acknowledged record, or one that a later record of its producer builds on
	Doubled       Kind = "doubled"              // the log has a record twice
	Reordered     Kind = "reordered"            // the log has a producer's records in another order
	Moved         Kind = "moved"                // the log has a record at another offset than was acknowledged
	Vanished      Kind = "vanished"             // a reader got a record that is not in the log
	Skipped       Kind = "skipped"              // a reader did not get a record
	Repeated      Kind = "repeated"             // a reader got a record again
	Uncommitted   Kind = "uncommitted"          // a reader got a record above the high watermark
	EndWentBack   Kind = "end went back"        // ListOffsets said less than before, and not because its leader was out of date
	CommitLost    Kind = "commit lost"          // a group began before its committed offset
	CommitUnknown Kind = "commit never was one" // a group began behind all that it tried to commit
)

// An Anomaly is a broken promise, with the offsets and records that show it.
type Anomaly struct {
	Kind Kind
	Text string
}

type anomalies []Anomaly

func (a *anomalies) add(kind Kind, format string, args ...any) {
	*a = append(*a, Anomaly{kind, fmt.Sprintf(format, args...)})
}

// Check returns every promise that the partition broke.
func (p *Partition) Check() []Anomaly {
	var found anomalies
	p.checkLog(&found)
	p.checkPolls(&found)
	p.checkEnds(&found, map[int32]int64{})
	return found
}

func (p *Partition) checkLog(found *anomalies) {
	offsets := make(map[Value]int64, len(p.Log))
	last := map[int32]int32{} // by producer: the highest number so far
	for i, v := range p.Log {
		offset := int64(i)
		if first, there := offsets[v]; there {
			found.add(Doubled, "%v is at %d and at %d", v, first, offset)
			continue
		}
		offsets[v] = offset
		if n, began := last[v.Producer]; began && v.Number < n {
			found.add(Reordered, "%v is at %d, behind number %d", v, offset, n)
		}
		last[v.Producer] = max(last[v.Producer], v.Number)
	}
	for _, s := range p.Sent {
		at, there := offsets[s.Value]
		switch {
		case !there && s.Offset != Unknown:
			found.add(Lost, "%v was acknowledged at %d after %v", s.Value, s.Offset, s.Acknowledged)
		case !there && s.Value.Number < last[s.Value.Producer]:
			found.add(Lost, "%v is missing before number %d", s.Value, last[s.Value.Producer])
		case there && s.Offset != Unknown && s.Offset != at:
			found.add(Moved, "%v was acknowledged at %d and is at %d", s.Value, s.Offset, at)
		}
	}
}

func (p *Partition) checkPolls(found *anomalies) {
	next := map[string]int64{} // by reader
	for _, poll := range p.Polls {
		poll.checkPosition(found, next)
		for i, v := range poll.Values {
			switch offset := poll.Offset + int64(i); {
			case offset >= int64(len(p.Log)):
				found.add(Vanished, "%s got %v at %d, where the log has ended", poll.Reader, v, offset)
			case p.Log[offset] != v:
				found.add(Vanished, "%s got %v at %d, where the log has %v", poll.Reader, v, offset, p.Log[offset])
			}
		}
	}
}

// checkPosition checks the offsets of a poll, and moves its reader's next offset.
func (poll Poll) checkPosition(found *anomalies, next map[string]int64) {
	want, began := next[poll.Reader]
	switch {
	case began && poll.Offset > want:
		found.add(Skipped, "%s went from %d on to %d", poll.Reader, want, poll.Offset)
	case began && poll.Offset < want:
		found.add(Repeated, "%s went from %d back to %d", poll.Reader, want, poll.Offset)
	}
	end := poll.Offset + int64(len(poll.Values))
	next[poll.Reader] = end
	if end > poll.HighWatermark {
		found.add(Uncommitted, "%s got records up to %d, and the high watermark %d", poll.Reader, end-1, poll.HighWatermark)
	}
}

// checkEnds compares each end with those from leaders of the same epoch and of earlier ones. A
// leader that does not know yet that it was replaced may say less than its successor did. highest
// has the highest end so far of each leader epoch.
func (p *Partition) checkEnds(found *anomalies, highest map[int32]int64) {
	for _, end := range p.Ends {
		for epoch, offset := range highest {
			if epoch <= end.LeaderEpoch && offset > end.Offset {
				found.add(EndWentBack, "from %d in leader epoch %d to %d in %d", offset, epoch, end.Offset, end.LeaderEpoch)
			}
		}
		highest[end.LeaderEpoch] = max(highest[end.LeaderEpoch], end.Offset)
	}
}

// A Commit is an offset that a member of a group asked to commit.
type Commit struct {
	Offset             int64
	Sent, Acknowledged time.Duration // since the beginning; Acknowledged is 0 without an answer
	Member             string        // who asked, and in which generation
	Generation         int32         // or member epoch, of the request that was acknowledged
}

func (c Commit) String() string {
	return fmt.Sprintf("%s sent %d after %v and had the answer after %v, in generation %d", c.Member, c.Offset, c.Sent, c.Acknowledged, c.Generation)
}

// mayReplace reports whether a coordinator may have taken c after o, which was acknowledged.
//
// A commit without an answer may take effect at any time, because the network can hold its request
// back. A client also holds a commit back while it joins again, and then sends it in its new
// generation. The coordinator of a classic group cannot tell that the offset is an old one.
func (c Commit) mayReplace(o Commit) bool {
	return c.Acknowledged == 0 || c.Acknowledged > o.Sent && c.Generation >= o.Generation
}

// A Start is the first record that a member read after a partition was assigned to it.
type Start struct {
	Offset         int64
	Fetched        int64         // the committed offset that the coordinator returned
	Assigned, Read time.Duration // since the beginning
	Member         string        // as in a Commit
}

// A Group is what the members of a consumer group did with one partition. A member commits what it
// has read while the partition was assigned to it.
type Group struct {
	Commits   []Commit
	Starts    []Start
	Forgotten int // how many commits came before the first of Commits
}

// Forget drops all starts, and the commits that were sent before a time. Call it after Check.
func (g *Group) Forget(before time.Duration) {
	g.Starts = nil
	for len(g.Commits) > 0 && g.Commits[0].Sent < before {
		g.Commits, g.Forgotten = g.Commits[1:], g.Forgotten+1
	}
}

// Check returns every promise about the group's offsets that was broken.
func (g *Group) Check() []Anomaly {
	var found anomalies
	for _, s := range g.Starts {
		var least Commit
		var most int64
		var same []Commit // of the offset at which the member began
		for _, c := range g.Commits {
			if c.Sent < s.Read {
				most = max(most, c.Offset)
			}
			if c.Offset == s.Offset {
				same = append(same, c)
			}
			if 0 < c.Acknowledged && c.Acknowledged < s.Assigned && c.Offset >= least.Offset {
				least = c
			}
		}
		switch {
		case s.Offset > most:
			found.add(CommitUnknown, "%s began at %d after %v; at most %d was committed", s.Member, s.Offset, s.Read, most)
		case s.Offset < least.Offset && !slices.ContainsFunc(same, func(c Commit) bool { return c.mayReplace(least) }):
			found.add(CommitLost, "%s, assigned after %v, fetched offset %d and began at %d after %v; %v; commits of that offset: %v",
				s.Member, s.Assigned, s.Fetched, s.Offset, s.Read, least, same)
		}
	}
	return found
}
