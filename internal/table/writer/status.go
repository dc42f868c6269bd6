package writer

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/table/format"
	"ottla/internal/table/state"
)

// A status is what this broker has last seen of a table and its topic. No commit depends on it.
type status struct {
	census census

	mu      sync.Mutex
	known   table.Status // without the lag
	loaded  bool         // the table has existed
	history bool         // it has more snapshots than the current one
	offsets []int64      // of the table; nil if they are not known
	latest  sighting
	upkeep  [2]string // why its parts have last failed
	// positions include those of a rebuild. They decide which records the topic keeps.
	positions state.Positions
	// goal is a sighting whose records the table still lacks; zero if there is none. With it the
	// lag stays bounded for a table that keeps up with its topic, but never reaches the end.
	goal sighting
	// complete is a time whose records the table has all, or else when it was assigned.
	complete time.Time
	// emptyTails are the last offsets of partitions, if compaction has left no batch there. They
	// are no lag.
	emptyTails map[int32]table.Bounds
}

// A sighting is the bounds of all partitions at one time.
type sighting struct {
	bounds []table.Bounds
	at     time.Time
}

// lag returns the number of offsets that a table lacks, and whether it certainly lacks none.
func (s sighting) lag(offsets []int64) (records int64, none bool) {
	none = s.bounds != nil
	for p, b := range s.bounds {
		offset := b.Start
		if p < len(offsets) {
			offset = offsets[p]
		}
		records += max(b.End-offset, 0)
		none = none && b.Err == nil
	}
	return records, none && records == 0
}

func newStatus() *status {
	return &status{known: protocol.UnknownTableStatus(), complete: time.Now(), emptyTails: map[int32]table.Bounds{}}
}

func (s *status) sawTopic(bounds []table.Bounds, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest = sighting{slices.Clone(bounds), at}
	s.advanceLocked()
}

func (s *status) sawEmptyTail(p int32, start, end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.emptyTails[p] = table.Bounds{Start: start, End: end}
	s.advanceLocked()
}

func (s *status) sawTable(m *format.Metadata) {
	offsets := state.Offsets(m.Progress().Current)
	positions := state.PositionsOf(m.Progress().Current, m.StageProgress())
	schema, _ := m.Schema() // Without one the table has no columns to show.
	columns := columnsOf(schema)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loaded, s.offsets, s.history, s.known.Columns = true, offsets, len(m.Snapshots) > 1, columns
	s.positions = positions
	s.known.Rows, s.known.Files, s.known.Bytes = m.Totals()
	if current := m.Current(); current != nil {
		s.known.CommitMs = current.TimestampMs
	}
	s.advanceLocked()
}

func (s *status) advanceLocked() {
	for p, tail := range s.emptyTails {
		if int(p) < len(s.latest.bounds) && s.latest.bounds[p].End == tail.End {
			s.latest.bounds[p].End = tail.Start
		}
	}
	for _, seen := range []sighting{s.goal, s.latest} {
		if _, none := seen.lag(s.offsets); none && s.offsets != nil {
			s.complete, s.goal = seen.at, sighting{}
		}
	}
	if s.goal.bounds == nil && s.latest.at.After(s.complete) && firstError(s.latest.bounds) == nil {
		s.goal = s.latest
	}
}

func (s *status) setConnector(warnings []string, inexact bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known.Warnings, s.known.Inexact = warnings, inexact
}

// The parts of upkeep, which run apart.
const (
	maintaining = iota
	sweeping
)

// setUpkeep takes why a part of the upkeep has failed, or nil. It reports whether that is news.
func (s *status) setUpkeep(part int, err error) (changed bool) {
	var problem string
	if err != nil {
		problem = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, s.upkeep[part] = s.upkeep[part] != problem, problem
	return changed
}

// setProblem takes nil for none, and reports whether the table has begun or ceased to have one.
func (s *status) setProblem(err error) (changed bool) {
	var problem string
	if err != nil {
		problem = err.Error()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, s.known.Problem = (s.known.Problem == "") != (problem == ""), problem
	return changed
}

// atEnd reports whether the table was last seen at exactly the end of each partition.
func (s *status) atEnd() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.EqualFunc(s.offsets, s.latest.bounds, func(offset int64, b table.Bounds) bool { return b.Err == nil && b.End == offset })
}

// needed implements [table.Engine].Needed.
func (s *status) needed(a table.Assignment) (offsets []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded {
		return nil
	}
	for p := range a.Partitions {
		offsets = append(offsets, s.positions.Needed(a.Definition, p))
	}
	return offsets
}

func (s *status) hasExisted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loaded
}

func (s *status) hasHistory() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history
}

func (s *status) report() (_ table.Status, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	report := s.known
	report.Upkeep = cmp.Or(s.upkeep[maintaining], s.upkeep[sweeping])
	report.LagMs = max(time.Since(s.complete).Milliseconds(), 1)
	if records, none := s.latest.lag(s.offsets); s.loaded && none {
		report.LagRecords, report.LagMs = 0, 0
	} else if s.loaded && records > 0 {
		report.LagRecords = records
	}
	return report, s.loaded || report.Problem != ""
}

func firstError(bounds []table.Bounds) error {
	for _, b := range bounds {
		if b.Err != nil {
			return b.Err
		}
	}
	return nil
}
