package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/config/foreign"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// notes are what an administrator should know before a switch, although the copying works. The
// broker that follows the topics has them.
type notes struct {
	published atomic.Pointer[[]protocol.MirrorNote]

	// The follower's turn guards the other fields.
	described   map[string]describedTopic // by name
	ofTopics    []string
	hidesGroups bool      // the source does not show whether all its groups are listed
	checkedAt   time.Time // when hidesGroups was found
}

// A describedTopic is what the last description of a source's topic has shown. A mirror whose
// settings do not follow asks for only one.
type describedTopic struct {
	notes  []string
	minISR int
}

// maxNotes bounds the notes about the topics of one mirror.
const maxNotes = 50

// noteTopics replaces the notes about topics by those about the sorted names.
func (f *follower) noteTopics(found *survey, names []string) {
	maps.DeleteFunc(f.notes.described, func(name string, _ describedTopic) bool { return found.topics[name] == nil })
	img, report := f.o.View.Image(), foreign.Report{}
	for _, name := range names {
		if own, d := img.TopicByName(name), f.notes.described[name]; f.has(own) {
			for _, text := range slices.Concat(d.notes, f.reductions(img, own, found.topics[name].replicas, d.minISR)) {
				report.Add(name, text)
			}
		}
	}
	lines := report.Lines()
	if len(lines) > maxNotes {
		lines = append(lines[:maxNotes:maxNotes], fmt.Sprintf("there are %d more notes", len(lines)-maxNotes))
	}
	f.notes.ofTopics = lines
}

// hiddenCoordinators is the cause and the remedy if a source hides the topic of its groups.
const hiddenCoordinators = "a group coordinator of the source may be offline, and its groups missing: give the mirror's user Describe on the topic " + records.GroupTopic + " there"

// groupCheckInterval is the least time between two checks of checkGroups.
const groupCheckInterval = time.Minute

// checkGroups makes a promotion's check of the source's groups ahead of time. followOffsets reports
// a source that fails to list them.
func (f *follower) checkGroups(ctx context.Context) {
	if time.Since(f.notes.checkedAt) < groupCheckInterval {
		return
	}
	f.notes.checkedAt = time.Now()
	if _, confirmed, err := f.source.allGroups(ctx); err == nil {
		f.notes.hidesGroups = !confirmed
	}
}

// publishNotes makes the notes of a pass visible.
func (f *follower) publishNotes() {
	var all []protocol.MirrorNote
	if f.notes.hidesGroups {
		all = append(all, protocol.MirrorNote{Mirror: f.mirror.Name, BlocksPromotion: true,
			Text: "A promotion will be refused, because " + hiddenCoordinators + ", or promote with --skip-group-check."})
	}
	for _, line := range f.notes.ofTopics {
		line = strings.ToValidUTF8(line[:min(len(line), maxSentence)], "")
		all = append(all, protocol.MirrorNote{Mirror: f.mirror.Name, Text: strings.ToUpper(line[:1]) + line[1:] + "."})
	}
	f.notes.published.Store(&all)
}

// Notes returns this broker's notes about a mirror, or about all if the name is empty. It waits for
// nothing.
func (s *Service) Notes(mirror string) (all []protocol.MirrorNote) {
	for m := range s.o.View.Image().Mirrors() {
		l := s.link(m.Name)
		if l == nil || mirror != "" && mirror != m.Name {
			continue
		}
		if c, _ := l.current(); c != nil {
			if notes := c.follower.notes.published.Load(); notes != nil {
				all = append(all, *notes...)
			}
		}
	}
	return all
}
