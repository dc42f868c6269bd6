package history

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"
)

// A Store has the series of one broker. The zero value is empty. Many goroutines may use it.
//
// Each span is a ring, whose places are labelled with the number of their step. Entering a step
// clears its place and no other. So a clock that is wrong for a while, in either direction and by
// any amount, costs only as many values as it has overwritten meanwhile.
type Store struct {
	mu     sync.Mutex
	rings  [spanCount]ring
	series [kindCount]map[Subject]*series
	// isBusy says that there has been traffic, or a partition in trouble, since the hour was saved.
	isBusy bool
}

// A ring says which step each place of a span holds.
type ring struct {
	current int64   // the step that samples go to
	steps   []int64 // by place; 0 if it is empty. Step n has the place n % len(steps)
}

type series struct {
	// values has, for each span, the places of each metric in turn.
	values [spanCount][]float32
	// weight is the highest value so far, halved each day. It decides which series a full store
	// keeps, so a past incident yields to present load only gradually.
	weight float32
}

func newSeries(k Kind) *series {
	s := new(series)
	for span := range kinds[k].longest + 1 {
		s.values[span] = slices.Repeat([]float32{Unknown}, k.Metrics()*span.Points())
	}
	return s
}

// at returns the value of a metric in the place of a step.
func (s *series) at(span Span, metric int, step int64) *float32 {
	return &s.values[span][metric*span.Points()+placeOf(span, step)]
}

func placeOf(span Span, step int64) int { return int(step % int64(span.Points())) }

// weightOf ranks a sample by its first two metrics: bytes in and out, or lag.
func weightOf(s *Sample) float32 { return max(s.Values[0], 0) + max(s.Values[1], 0) }

// Add records samples of one kind. If the kind has its limit of series, a new subject replaces a
// lighter one, or is left out.
func (s *Store) Add(at time.Time, k Kind, samples ...Sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for span := range spanCount {
		s.advanceLocked(span, span.stepOf(at))
	}
	s.admitLocked(k, samples)
	for i := range samples {
		sample := &samples[i]
		s.isBusy = s.isBusy || (k == Broker || k == Topic) && slices.Max(sample.Values[:]) > 0
		to := s.series[k][sample.Subject]
		if to == nil {
			continue
		}
		to.weight = max(to.weight, weightOf(sample))
		for span := range kinds[k].longest + 1 {
			for metric := range k.Metrics() {
				v := to.at(span, metric, s.rings[span].current)
				*v = k.Merge(metric, *v, sample.Values[metric])
			}
		}
	}
}

// advanceLocked makes a step the current one of a span.
func (s *Store) advanceLocked(span Span, step int64) {
	r := &s.rings[span]
	// A sample that is a moment late, or a small correction of the clock, must not clear a step.
	if r.steps != nil && (step == r.current || step == r.current-1) {
		return
	}
	r.current = step
	s.clearLocked(span, step)
	if span == Day {
		s.ageLocked()
	}
}

// clearLocked gives a step its place. Amounts begin at 0, since a quiet subject gets no samples.
func (s *Store) clearLocked(span Span, step int64) {
	r := &s.rings[span]
	if r.steps == nil {
		r.steps = make([]int64, span.Points())
	}
	r.steps[placeOf(span, step)] = step
	for k := range kindCount {
		if !k.Has(span) {
			continue
		}
		for _, one := range s.series[k] {
			for metric := range k.Metrics() {
				v := one.at(span, metric, step)
				if *v = Unknown; k.IsAmount(metric) {
					*v = 0
				}
			}
		}
	}
}

// ageLocked lowers the weights, and drops the series that have nothing left to show. It is called
// once in each step of a day.
func (s *Store) ageLocked() {
	decay := float32(math.Exp2(-1 / float64(Day.Points())))
	for k := range kindCount {
		maps.DeleteFunc(s.series[k], func(_ Subject, one *series) bool {
			one.weight *= decay
			return one.isEmpty(k)
		})
	}
}

func (s *series) isEmpty(k Kind) bool {
	span := kinds[k].longest
	for i, v := range s.values[span] {
		if v > 0 || v == 0 && !k.IsAmount(i/span.Points()) {
			return false
		}
	}
	return true
}

// admitLocked creates series for the heaviest of the new subjects.
func (s *Store) admitLocked(k Kind, samples []Sample) {
	var fresh []*Sample
	for i := range samples {
		if sample := &samples[i]; s.series[k][sample.Subject] == nil && len(sample.Name) <= maxNameBytes {
			fresh = append(fresh, sample)
		}
	}
	slices.SortStableFunc(fresh, func(a, b *Sample) int { return cmp.Compare(weightOf(b), weightOf(a)) })
	var lightest []Subject // sorted when the kind is first found full
	for _, sample := range fresh[:min(len(fresh), kinds[k].limit)] {
		if len(s.series[k]) == kinds[k].limit {
			if lightest == nil {
				lightest = slices.SortedFunc(maps.Keys(s.series[k]), func(a, b Subject) int { return cmp.Compare(s.series[k][a].weight, s.series[k][b].weight) })
			}
			if weightOf(sample) <= s.series[k][lightest[0]].weight {
				return
			}
			delete(s.series[k], lightest[0])
			lightest = lightest[1:]
		}
		s.createLocked(k, sample.Subject).weight = weightOf(sample)
	}
}

func (s *Store) createLocked(k Kind, subject Subject) *series {
	if s.series[k] == nil {
		s.series[k] = map[Subject]*series{}
	}
	one := newSeries(k)
	s.series[k][subject] = one
	return one
}

// A Query selects series. Its kind must have its span.
type Query struct {
	Kind    Kind
	Span    Span
	End     time.Time // a time in the last step
	Largest int       // how many series at most, by their first two metrics; 0 for all
	Totals  bool      // merges all steps into one
}

// A Series has the values of a subject: the steps of each metric in turn, the oldest first.
type Series struct {
	Subject
	Values []float32
}

// Subjects returns those of a kind, in no order.
func (s *Store) Subjects(k Kind) []Subject {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.series[k]))
}

// Read returns the series of subjects, the largest first, and the beginning of the first step that
// was recorded in the span. It leaves out a subject that has no series.
func (s *Store) Read(q Query, subjects []Subject) (found []Series, first time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, points := q.Span.stepOf(q.End), q.Span.Points()
	first = q.Span.timeOf(last)
	var recorded []int64
	for step := max(last-int64(points)+1, 1); step <= last; step++ {
		if steps := s.rings[q.Span].steps; steps != nil && steps[placeOf(q.Span, step)] == step {
			recorded = append(recorded, step)
		}
	}
	if len(recorded) > 0 {
		first = q.Span.timeOf(recorded[0])
	}
	sizes := map[Subject]float32{}
	for _, subject := range subjects {
		one := s.series[q.Kind][subject]
		if one == nil {
			continue
		}
		values, totals := slices.Repeat([]float32{Unknown}, q.Kind.Metrics()*points), Sample{}
		for metric := range q.Kind.Metrics() {
			totals.Values[metric] = Unknown
			for _, step := range recorded {
				v := *one.at(q.Span, metric, step)
				values[(metric+1)*points-1-int(last-step)], totals.Values[metric] = v, q.Kind.Merge(metric, totals.Values[metric], v)
			}
		}
		if q.Totals {
			values = totals.Values[:q.Kind.Metrics()]
		}
		found, sizes[subject] = append(found, Series{subject, values}), weightOf(&totals)
	}
	slices.SortFunc(found, func(a, b Series) int {
		return cmp.Or(cmp.Compare(sizes[b.Subject], sizes[a.Subject]), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return found[:min(len(found), cmp.Or(q.Largest, len(found)))], first
}

// catchUpLocked adds to a span what the next finer one knows. The file of a span is written once in
// each of its steps, so after a crash it lacks its end. The finer span's steps add up to at most
// the true value, and so does the saved one. So the higher of the two is right.
func (s *Store) catchUpLocked(span Span) {
	finer := span - 1
	from := &s.rings[finer]
	if from.steps == nil {
		return
	}
	within := map[int64][]int64{} // the finer steps by the step that has them
	for _, step := range from.steps {
		if age := from.current - step; step > 0 && 0 <= age && age < int64(finer.Points()) {
			coarse := span.stepOf(finer.timeOf(step))
			within[coarse] = append(within[coarse], step)
		}
	}
	for coarse, steps := range within {
		if have := s.rings[span].steps; have == nil || have[placeOf(span, coarse)] != coarse {
			s.clearLocked(span, coarse)
			s.rings[span].current = max(s.rings[span].current, coarse)
		}
		for k := range kindCount {
			if !k.Has(span) {
				continue
			}
			for _, one := range s.series[k] {
				one.catchUp(k, span, coarse, steps)
			}
		}
	}
}

// catchUp raises the values of a step to what its finer steps come to.
func (s *series) catchUp(k Kind, span Span, step int64, finer []int64) {
	for metric := range k.Metrics() {
		merged := float32(Unknown)
		for _, part := range finer {
			merged = k.Merge(metric, merged, *s.at(span-1, metric, part))
		}
		v := s.at(span, metric, step)
		*v = max(*v, merged)
	}
}
