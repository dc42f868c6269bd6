package health

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/observe/grouplag"
)

const (
	// BehindAfter is how long a record may wait for a group that is at work. A group that leaves
	// one waiting for longer is behind.
	BehindAfter = 5 * time.Minute
	// StuckAfter is how long a group may stand at a record before it is stuck there. Few take that
	// long from one commit to the next.
	StuckAfter = 15 * time.Minute
	// standsAfter is how long a group that is behind may stay at a record before that record, and
	// not the group's speed, is taken for the cause.
	standsAfter = time.Minute
)

// A Reading says how far a group has read a partition.
type Reading struct {
	Group, Topic string
	Partition    int32
	Committed    int64
	grouplag.Lag
}

// A LateGroup is a group that waits for a transaction, is stuck, or is behind.
type LateGroup struct {
	Name  string
	Kind  Kind           // GroupWaits, GroupStuck or GroupBehind
	Since time.Time      // it was noticed
	Lag   grouplag.Total // in the partitions in which it is late
	Moves bool           // it has just advanced in one of them
	Stuck *Stuck         // where it has stood for the longest time; nil if it stands nowhere
	Wait  *Wait          // the longest; nil unless Kind is GroupWaits
}

// A Stuck partition has unread records, and a group does not get past the first of them.
type Stuck struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Committed int64     `json:"committed" doc:"offset of that record"`
	Since     time.Time `json:"since"`
}

// maxPlaces is of how many partitions [Readers] know since when a group has stood where it is. Only
// partitions with unread records count.
const maxPlaces = 20_000

// Readers know since when groups have stood where they are. The zero value knows nothing. They may
// be used by many goroutines.
type Readers struct {
	mu     sync.Mutex
	places map[place]stay
	late   map[string]time.Time   // since when, by group
	series map[string]*waitSeries // by group
	looked time.Time
}

// A place is a partition as a group reads it.
type place struct {
	group, topic string
	partition    int32
}

// A stay at a record lasts since the first look at which the record was there and unread.
type stay struct {
	committed int64
	lag       grouplag.Lag
	since     time.Time
	moved     bool      // the group has come from another record
	waitSince time.Time // zero unless lag.Txn is set
}

// moves reports whether the group has just come to a record for which it is late.
func (s stay) moves(now time.Time) bool {
	return s.moved && s.lag.Txn == nil && s.lag.Age > BehindAfter && now.Sub(s.since) < standsAfter
}

// isTurnOfOthers reports whether a group may stand here only because it is slow. A consumer works
// through the fetched records of one partition before it turns to the next. So a group that
// advances in another partition in which it is behind may rest in this one for minutes. If one
// record held the group up, its other partitions would stand too, or not be behind.
func (s *Stuck) isTurnOfOthers(now time.Time, groupMoves bool) bool {
	return groupMoves && now.Sub(s.Since) < StuckAfter
}

// Look takes in how far all groups have read that are at work, and returns the late ones, those
// first that have been late for the longest time.
func (r *Readers) Look(now time.Time, readings iter.Seq[Reading]) []LateGroup {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.series, func(_ string, s *waitSeries) bool { return now.Sub(s.seen) > seriesGap })
	late, places := map[string]*LateGroup{}, map[place]stay{}
	for reading := range readings {
		at := place{reading.Group, reading.Topic, reading.Partition}
		is := r.stayOf(now, at, &reading)
		if is.lag.Records <= 0 {
			continue
		}
		if len(places) < maxPlaces {
			places[at] = is
		}
		if !r.isLate(now, at, is) {
			continue
		}
		if late[at.group] == nil {
			late[at.group] = &LateGroup{Name: at.group, Since: cmp.Or(r.late[at.group], now), Lag: grouplag.NoTotal()}
		}
		late[at.group].add(now, at, is)
	}
	r.places, r.late, r.looked = places, make(map[string]time.Time, len(late)), now
	out := make([]LateGroup, 0, len(late))
	for _, g := range late {
		if r.classify(now, g) {
			r.late[g.Name] = g.Since
			out = append(out, *g)
		}
	}
	slices.SortFunc(out, func(a, b LateGroup) int { return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Name, b.Name)) })
	return out
}

// stayOf returns where a group stands, and since when.
func (r *Readers) stayOf(now time.Time, at place, reading *Reading) stay {
	was, known := r.places[at]
	is := stay{committed: reading.Committed, lag: reading.Lag, since: now, moved: known}
	switch isSame := known && was.committed == is.committed; {
	case isSame && is.lag.Age < 0 && was.lag.Txn != nil: // a leader that does not respond ends no transaction
		return was
	case is.lag.Txn != nil && was.lag.Txn != nil && was.lag.Next == is.lag.Next:
		is.waitSince = was.waitSince
	case is.lag.Txn != nil:
		is.waitSince = r.waitBegan(now, is.lag.Txn)
	case isSame && was.lag.Txn == nil:
		is.since, is.moved = was.since, was.moved
	}
	return is
}

func (r *Readers) isLate(now time.Time, at place, is stay) bool {
	if is.lag.Txn != nil {
		return now.Sub(is.waitSince) >= WaitsAfter
	}
	return at.stuck(now, is) != nil || is.lag.Age > BehindAfter && r.series[at.group] == nil
}

// add adds a partition in which the group is late.
func (g *LateGroup) add(now time.Time, at place, is stay) {
	if txn := is.lag.Txn; txn != nil {
		w := &Wait{Topic: at.topic, Partition: at.partition, Offset: is.lag.Next, ProducerID: txn.ProducerID, Since: is.waitSince}
		if g.Wait == nil || cmp.Or(w.Since.Compare(g.Wait.Since), strings.Compare(w.Topic, g.Wait.Topic), cmp.Compare(w.Partition, g.Wait.Partition)) < 0 {
			g.Wait = w
		}
		return
	}
	g.Lag.Add(is.lag.Total())
	g.Moves = g.Moves || is.moves(now)
	if stuck := at.stuck(now, is); stuck != nil && (g.Stuck == nil || longer(*stuck, *g.Stuck) < 0) {
		g.Stuck = stuck
	}
}

// classify sets the kind of a group whose partitions are all added, and reports whether it is late.
func (r *Readers) classify(now time.Time, g *LateGroup) bool {
	if g.Wait != nil {
		if r.series[g.Name] == nil {
			if r.series == nil {
				r.series = map[string]*waitSeries{}
			}
			r.series[g.Name] = new(waitSeries)
		}
		if r.series[g.Name].note(g.Wait.Since, now) {
			g.Kind = GroupWaits
			return true
		}
	}
	if g.Stuck != nil && g.Stuck.isTurnOfOthers(now, g.Moves) {
		g.Stuck = nil
	}
	if g.Kind, g.Wait = GroupBehind, nil; g.Stuck != nil && now.Sub(g.Stuck.Since) >= StuckAfter {
		g.Kind = GroupStuck
	}
	return g.Lag.Records > 0
}

// HasWaits reports whether a group was waiting for a transaction at the last look, and had been for
// at least half of [WaitsAfter].
func (r *Readers) HasWaits() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, is := range r.places {
		if is.lag.Txn != nil && r.looked.Sub(is.waitSince) >= WaitsAfter/2 {
			return true
		}
	}
	return false
}

// stuck returns nil unless a group has stood there for long, or is behind there and stands.
func (p place) stuck(now time.Time, is stay) *Stuck {
	if l := is.lag; l.RecordsEstimated && l.Records == 1 && l.Age < 0 { // no broker has read that offset, and it may be a marker
		return nil
	}
	if stood := now.Sub(is.since); is.lag.Txn != nil || stood < StuckAfter && (is.lag.Age <= BehindAfter || stood < standsAfter) {
		return nil
	}
	return &Stuck{p.topic, p.partition, is.lag.Next, is.since.UTC()}
}

// longer orders partitions by how long a group has been stuck in them, the longest time first.
func longer(a, b Stuck) int {
	return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Stuck returns where a group is stuck, as of the last look, the longest time first.
func (r *Readers) Stuck(now time.Time, group string) []Stuck {
	r.mu.Lock()
	defer r.mu.Unlock()
	out, moves := []Stuck{}, false
	for at, is := range r.places {
		if at.group != group {
			continue
		}
		moves = moves || is.moves(now)
		if s := at.stuck(now, is); s != nil {
			out = append(out, *s)
		}
	}
	out = slices.DeleteFunc(out, func(s Stuck) bool { return s.isTurnOfOthers(now, moves) })
	slices.SortFunc(out, longer)
	return out
}

// OtherGroups stands for late groups beyond the first ones, and for those whose names are no text
// or very long.
const OtherGroups = "(other)"

// maxNameBytes is the length of the longest name that a problem has in its text.
const maxNameBytes = 255

// ofGroups lists the problems of late groups, and of those that keep rebalancing. Only the first
// ones of each kind get a problem of their own, so that thousands fill no screen.
func (f *Facts) ofGroups() (out []Problem) {
	named, others := map[Kind]int{}, map[Kind]int{}
	add := func(kind Kind, name string, explain func(*Problem)) {
		if named[kind] == namesInAList || len(name) > maxNameBytes || !utf8.ValidString(name) {
			others[kind]++
			return
		}
		named[kind]++
		p := Problem{Kind: kind, Severity: Warning, OfNode: true, Path: groupsPage + "/" + url.PathEscape(name), Group: name, Groups: 1, subject: name}
		explain(&p)
		out = append(out, p)
	}
	for i := range f.Late {
		add(f.Late[i].Kind, f.Late[i].Name, f.Late[i].explain)
	}
	for i := range f.Churns {
		add(GroupRebalancing, f.Churns[i].Group, func(p *Problem) { explainChurn(&f.Churns[i], p) })
	}
	for kind, how := range map[Kind]string{GroupWaits: "wait for a transaction", GroupRebalancing: "keep rebalancing", GroupStuck: "are stuck", GroupBehind: "are behind"} {
		if others[kind] > 0 {
			out = append(out, Problem{Kind: kind, Severity: Warning, OfNode: true, Path: groupsPage, Group: OtherGroups, Groups: others[kind], subject: OtherGroups,
				What:  fmt.Sprintf("More groups %s: %d that broker %d coordinates", how, others[kind], f.Node),
				Means: "`ottla group describe` shows all groups, with their lag and their latest rebalances."})
		}
	}
	return out
}

func (g *LateGroup) explain(p *Problem) {
	switch g.Kind {
	case GroupWaits:
		g.Wait.explain(p)
		return
	case GroupStuck:
		p.Since, p.What, p.Means = g.Stuck.Since, fmt.Sprintf("Group %s is stuck", g.Name), g.Stuck.explain()
		return
	}
	p.What = fmt.Sprintf("Group %s is behind", g.Name)
	p.Means = fmt.Sprintf("Its oldest unread record has waited for %s. ", humanize.Estimate(humanize.Duration(g.Lag.Age), g.Lag.AgeEstimated))
	if g.Stuck != nil {
		p.Means += g.Stuck.explain()
		return
	}
	p.Means += fmt.Sprintf("`%s` shows in which partitions, and which members read them.", quote.Command("ottla group describe", "", quote.Glob(g.Name)))
	if g.Moves { // a coordinator that has just taken over does not know yet
		p.Means += " More members help, up to the number of partitions."
	}
}

func (s *Stuck) explain() string {
	return fmt.Sprintf("It does not get past offset %d in partition %d of %s. If its consumers run, that record may be one that they cannot handle: `%s` shows it.",
		s.Committed, s.Partition, s.Topic, quote.Command("ottla consume", fmt.Sprintf("-p %d --offset %d -n 1", s.Partition, s.Committed), s.Topic))
}
