package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
)

// failures are the errors of a connection that are not those of one partition, by what has failed.
// They are safe for concurrent use.
type failures struct {
	logger *slog.Logger
	mu     sync.Mutex
	all    map[string]failure
}

// A failure is the latest of a run of errors. The work has last advanced before the first.
type failure struct {
	duty.State
	logged bool
}

// next returns the failure after another error, and whether it has just become a problem.
func (f failure) next(err error) (_ failure, log bool) {
	if f.Err == nil {
		f.Advanced = time.Now()
	}
	f.Err = err
	log = !f.logged && f.isProblem()
	f.logged = f.logged || log
	return f, log
}

func (f failure) isProblem() bool { return f.Err != nil && f.IsStalled(time.Now()) }

// note takes in the outcome of an attempt. what is the clause that says that it has failed.
func (f *failures) note(what string, err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	log := false
	f.mu.Lock()
	if f.all == nil {
		f.all = map[string]failure{}
	}
	if err == nil {
		delete(f.all, what)
	} else {
		f.all[what], log = f.all[what].next(err)
	}
	f.mu.Unlock()
	if log {
		f.logger.Warn("a mirror has a problem", "problem", what, "error", err.Error())
	}
}

// problems returns a sentence for each failure that has lasted. A source that is down is the
// only one, since it causes the others.
func (f *failures) problems() (sentences []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if down := f.all[protocol.MirrorSourceDown]; down.isProblem() {
		return []string{sentence(protocol.MirrorSourceDown, down.Err)}
	}
	for _, what := range slices.Sorted(maps.Keys(f.all)) {
		if failure := f.all[what]; failure.isProblem() {
			sentences = append(sentences, sentence(what, failure.Err))
		}
	}
	return sentences
}

// maxSentence bounds a sentence in a response, bytes. It may quote the source.
const maxSentence = 2000

// sentence returns the sentence that something has failed, and why.
func sentence(what string, err error) string {
	text := strings.ToUpper(what[:1]) + what[1:] + ": " + err.Error()
	return strings.TrimSuffix(humanize.Truncate(text, maxSentence), ".") + "."
}

// An errorList joins the errors of many topics or groups into one of bounded length.
type errorList struct {
	first []error
	more  int
}

// add does nothing for nil.
func (l *errorList) add(err error) {
	const kept = 3
	switch {
	case err == nil:
	case len(l.first) < kept:
		l.first = append(l.first, err)
	default:
		l.more++
	}
}

// err returns nil if no error was added. Otherwise it wraps the first.
func (l *errorList) err() error {
	if len(l.first) == 0 {
		return nil
	}
	err := l.first[0]
	for _, next := range l.first[1:] {
		err = fmt.Errorf("%w; %w", err, next)
	}
	if l.more > 0 {
		err = fmt.Errorf("%w; and %d more", err, l.more)
	}
	return err
}
