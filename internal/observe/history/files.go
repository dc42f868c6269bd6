package history

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// FilePrefix begins the names of the files, beside the metadata log. Apache Kafka and earlier
// releases ignore them.
const FilePrefix = "ottla-charts-"

const topicsFile = "topics"

// Files has the copies of a broker's history on disk: one file for each span, and one for the uses
// of topics. Each is replaced as a whole, so it is never larger than its part of the memory allows.
// One goroutine at a time may use it.
type Files struct {
	FS    vfs.FS
	Dir   string
	Store *Store
	Uses  *TopicUses

	saved     [spanCount]int64 // the step in which each span was last saved
	usesSaved int64            // the step of a day in which the uses were
}

func (f *Files) path(name string) string { return filepath.Join(f.Dir, FilePrefix+name) }

// Load fills an empty store and empty uses. It takes all that is intact, and returns an error that
// names the rest.
func (f *Files) Load() error {
	errs := []error{f.load(topicsFile, f.Uses.decode)}
	for span := range spanCount {
		errs = append(errs, f.load(span.String(), func(b []byte) error { return f.Store.decode(span, b) }))
	}
	f.Store.mu.Lock()
	defer f.Store.mu.Unlock()
	f.Store.catchUpLocked(Day)
	f.Store.catchUpLocked(Week)
	return errors.Join(errs...)
}

func (f *Files) load(name string, decode func([]byte) error) error {
	b, err := vfs.ReadFile(f.FS, f.path(name))
	if err == nil {
		err = decode(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", f.path(name), err)
	}
	return nil
}

// Save writes the files that are due: each at most once in each step of its span. After a failure a
// file stays due. stopping adds the files from which the next start can derive all the rest.
func (f *Files) Save(now time.Time, stopping bool) error {
	var errs []error
	if step := Day.stepOf(now); f.Uses.takeUrgent() || step != f.usesSaved || stopping {
		errs = append(errs, f.save(topicsFile, f.Uses.encode(), &f.usesSaved, step))
	}
	for span := range spanCount {
		if f.isDue(span, now) || stopping && span == Hour {
			errs = append(errs, f.save(span.String(), f.Store.encode(span), &f.saved[span], span.stepOf(now)))
		}
	}
	return errors.Join(errs...)
}

// isDue reports whether the file of a span is to be written. An idle broker writes the hour only
// along with the day, since a crash then loses little but zeros.
func (f *Files) isDue(span Span, now time.Time) bool {
	if span.stepOf(now) == f.saved[span] {
		return false
	}
	f.Store.mu.Lock()
	defer f.Store.mu.Unlock()
	return span != Hour || f.Store.isBusy || Day.stepOf(now) != Day.stepOf(Hour.timeOf(f.saved[Hour]))
}

// save replaces a file, and sets saved to step if that succeeds.
func (f *Files) save(name string, data []byte, saved *int64, step int64) error {
	path := f.path(name)
	// A temporary file whose sync has failed must not be synced again.
	err := f.FS.Remove(path + ".tmp")
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = vfs.WriteFileAtomic(f.FS, path, data)
	}
	if *saved = step; err != nil {
		*saved = 0
		_ = f.FS.Remove(path + ".tmp") // to free its space; the next attempt reports a failure
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// A seriesRecord is a series in the file of a span.
type seriesRecord struct {
	Kind Kind `json:"kind"`
	Subject
	Weight float32 `json:"weight"`
	Values []byte  `json:"values"` // by place
}

func (s *Store) encode(span Span) []byte {
	s.mu.Lock()
	h := header{Current: s.rings[span].current, Steps: slices.Clone(s.rings[span].steps)}
	s.isBusy = s.isBusy && span != Hour
	var records []seriesRecord
	for k := range kindCount {
		if k == Partition { // they would be most of the file that is written most often
			continue
		}
		for subject, one := range s.series[k] {
			records = append(records, seriesRecord{k, subject, one.weight, Encode(one.values[span])})
		}
	}
	s.mu.Unlock()
	return encodeFile(h, records)
}

// decode takes over the file of a span. The finer spans come first, since their files are newer: a
// series for which there is no space any more had been replaced.
func (s *Store) decode(span Span, b []byte) error {
	h, records, err := decodeFile[seriesRecord](b)
	if len(h.Steps) != span.Points() {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rings[span] = ring{current: h.Current, steps: h.Steps}
	for _, r := range records {
		if !r.Kind.Has(span) || len(r.Values) != 4*r.Kind.Metrics()*span.Points() {
			continue
		}
		one := s.series[r.Kind][r.Subject]
		if one == nil && len(s.series[r.Kind]) < kinds[r.Kind].limit {
			one = s.createLocked(r.Kind, r.Subject)
			one.weight = r.Weight
		}
		if one != nil {
			one.values[span] = Decode(r.Values)
		}
	}
	return err
}

// A useRecord is a topic in the file of the uses.
type useRecord struct {
	ID string `json:"id"`
	Use
}

func (t *TopicUses) takeUrgent() (urgent bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	urgent, t.urgent = t.urgent, false
	return urgent
}

func (t *TopicUses) encode() []byte {
	t.mu.Lock()
	h, records := header{Blind: t.blind, Looked: t.looked}, make([]useRecord, 0, len(t.topics))
	for id, u := range t.topics {
		records = append(records, useRecord{id.String(), u})
	}
	t.mu.Unlock()
	return encodeFile(h, records)
}

func (t *TopicUses) decode(b []byte) error {
	h, records, err := decodeFile[useRecord](b)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.blind, t.looked, t.topics = h.Blind, h.Looked, make(map[uuid.UUID]Use, len(records))
	for _, r := range records {
		if id, err := uuid.Parse(r.ID); err == nil {
			t.topics[id] = r.Use
		}
	}
	return err
}
