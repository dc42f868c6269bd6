package health

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

const (
	// BehindAfter is how long a record may wait for a group that is at work. A group that leaves
	// one waiting for longer is behind.
	BehindAfter = 5 * time.Minute
	// StuckAfter is how long a group may stand at a record before it is stuck there. Few take that
	// long from one commit to the next.
	StuckAfter = 15 * time.Minute
)

// A Reading says how far a group has read a partition.
type Reading struct {
	Group, Topic string
	Partition    int32
	Committed    int64         // offset of the first record that it has yet to read
	Unread       int64         // records from there on
	Age          time.Duration // of the first of them; 0 if that is unknown
}

// A LateGroup is a group that is stuck or behind.
type LateGroup struct {
	Name  string
	Since time.Time     // it was noticed
	Age   time.Duration // of its oldest unread record; 0 if that is unknown
	Stuck *Stuck        // where it has stood for the longest time; nil if it is only behind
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
	late   map[string]time.Time // since when, by group
}

// A place is a partition as a group reads it.
type place struct {
	group, topic string
	partition    int32
}

// A stay at a record lasts since the first look at which the record was there and unread.
type stay struct {
	committed int64
	since     time.Time
}

// Look takes in how far all groups have read that are at work, and returns the late ones, those
// first that have been late for the longest time.
func (r *Readers) Look(now time.Time, readings iter.Seq[Reading]) []LateGroup {
	r.mu.Lock()
	defer r.mu.Unlock()
	late, places := map[string]*LateGroup{}, map[place]stay{}
	for reading := range readings {
		if reading.Unread <= 0 {
			continue
		}
		stuck := r.stay(now, reading, places)
		if stuck == nil && reading.Age <= BehindAfter {
			continue
		}
		g := late[reading.Group]
		if g == nil {
			g = &LateGroup{Name: reading.Group, Since: now}
			if since, before := r.late[reading.Group]; before {
				g.Since = since
			}
			late[reading.Group] = g
		}
		g.Age = max(g.Age, reading.Age)
		if stuck != nil && (g.Stuck == nil || longer(*stuck, *g.Stuck) < 0) {
			g.Stuck = stuck
		}
	}
	r.places, r.late = places, make(map[string]time.Time, len(late))
	out := make([]LateGroup, 0, len(late))
	for _, g := range late {
		r.late[g.Name] = g.Since
		out = append(out, *g)
	}
	slices.SortFunc(out, func(a, b LateGroup) int { return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Name, b.Name)) })
	return out
}

// stay notes in places where a group stands, and returns that if it is stuck there.
func (r *Readers) stay(now time.Time, reading Reading, places map[place]stay) *Stuck {
	if len(places) == maxPlaces {
		return nil
	}
	at, is := place{reading.Group, reading.Topic, reading.Partition}, stay{reading.Committed, now}
	if was, ok := r.places[at]; ok && was.committed == is.committed {
		is = was
	}
	places[at] = is
	return at.stuck(now, is)
}

// stuck returns nil if a group has not stood there for long.
func (p place) stuck(now time.Time, is stay) *Stuck {
	if now.Sub(is.since) < StuckAfter {
		return nil
	}
	return &Stuck{p.topic, p.partition, is.committed, is.since.UTC()}
}

// longer orders partitions by how long a group has been stuck in them, the longest time first.
func longer(a, b Stuck) int {
	return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Stuck returns where a group is stuck, as of the last look, the longest time first.
func (r *Readers) Stuck(now time.Time, group string) []Stuck {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := []Stuck{}
	for at, is := range r.places {
		if at.group != group {
			continue
		}
		if s := at.stuck(now, is); s != nil {
			out = append(out, *s)
		}
	}
	slices.SortFunc(out, longer)
	return out
}

// OtherGroups stands for late groups beyond the first ones, and for those whose names are no text
// or very long.
const OtherGroups = "(other)"

// ofGroups lists the problems of late groups. Only the first ones of each kind get a problem of
// their own, so that thousands fill no screen.
func (f *Facts) ofGroups() (out []Problem) {
	for kind, how := range map[Kind]string{GroupStuck: "stuck", GroupBehind: "behind"} {
		named, others := 0, 0
		for _, g := range f.Late {
			switch {
			case (g.Stuck != nil) != (kind == GroupStuck):
			case named == namesInAList || len(g.Name) > 255 || !utf8.ValidString(g.Name):
				others++
			default:
				named++
				out = append(out, g.problem(kind))
			}
		}
		if others > 0 {
			out = append(out, Problem{Kind: kind, Severity: Warning, OfNode: true, Path: groupsPage, Group: OtherGroups, Groups: others, subject: OtherGroups,
				What:  fmt.Sprintf("More groups are %s: %d that broker %d coordinates", how, others, f.Node),
				Means: "`ottla group describe` shows all groups, and how far behind they are."})
		}
	}
	return out
}

func (g *LateGroup) problem(kind Kind) Problem {
	p := Problem{Kind: kind, Severity: Warning, OfNode: true, Path: groupsPage + "/" + url.PathEscape(g.Name), Group: g.Name, Groups: 1, subject: g.Name}
	if s := g.Stuck; s != nil {
		p.What = fmt.Sprintf("Group %s is stuck", g.Name)
		p.Means = fmt.Sprintf("It does not get past offset %d in partition %d of %s. If its consumers run, that record may be one that they cannot handle: `%s` shows it.",
			s.Committed, s.Partition, s.Topic, quote.Command("ottla consume", fmt.Sprintf("-p %d --offset %d -n 1", s.Partition, s.Committed), s.Topic))
		return p
	}
	p.What = fmt.Sprintf("Group %s is behind", g.Name)
	p.Means = fmt.Sprintf("Its oldest unread record has waited for %s. `%s` shows in which partitions, and which members read them. More members help, up to the number of partitions.",
		humanize.Duration(g.Age), quote.Command("ottla group describe", "", quote.Glob(g.Name)))
	return p
}
