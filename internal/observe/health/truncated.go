package health

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"ottla/internal/base/quote"
)

// A Truncation says that a replica was truncated below its high watermark, and does not have those
// records again.
type Truncation struct {
	Path     string // of the partition's directory
	From, To int64  // offsets [From, To)
	Kept     bool   // the directory has quarantined files
	// Lost: the replica is in sync without the records, so its leader lacks them too. Otherwise it
	// may still fetch them again.
	Lost bool
	// Mirror is the mirror for whose reversal an administrator has confirmed the truncation, or "".
	Mirror string
}

// truncated returns the problems that the directory has with its truncations, one for each cause.
func (d *Dir) truncated(where string) (problems []Problem) {
	byMirror := map[string][]Truncation{}
	for _, t := range d.Truncations {
		byMirror[t.Mirror] = append(byMirror[t.Mirror], t)
	}
	for _, mirror := range slices.Sorted(maps.Keys(byMirror)) {
		problems = append(problems, d.truncationProblem(where, mirror, byMirror[mirror]))
	}
	return problems
}

func (d *Dir) truncationProblem(where, mirror string, truncations []Truncation) Problem {
	p := Problem{Kind: Truncated, Severity: Warning, What: where + " has truncated committed records"}
	var ranges []string
	example := ""
	for _, t := range truncations {
		ranges = append(ranges, fmt.Sprintf("%s (offsets %d to %d)", filepath.Base(t.Path), t.From, t.To-1))
		if t.Lost {
			p.Severity = Critical
		}
		if t.Kept && example == "" {
			example = t.Path
		}
	}
	p.Means = fmt.Sprintf("Records below the high watermark were removed from %s. ", list(ranges, len(ranges)))
	switch {
	case mirror != "":
		p = Problem{Kind: MirrorReversed, Severity: Warning, What: where + " was truncated for the reversal of mirror " + mirror,
			Means: fmt.Sprintf("Nothing needs repair: `ottla mirror reverse` has removed records from %s, as was confirmed. ", list(ranges, len(ranges)))}
	case p.Severity == Critical:
		p.Means += "The leader lacks records among them, so acknowledged records may be lost. "
	default:
		p.Means += "This ends by itself if the leader sends the same records again. "
	}
	if example == "" {
		p.Means += "The quarantine does not hold them: the disk was full, or they are beyond `ottla.quarantine.retention.ms` or `ottla.quarantine.retention.bytes`. "
	} else {
		p.Means += fmt.Sprintf("They are quarantined for `ottla.quarantine.retention.ms`. On that machine `ottla log dump --print-data-log %s` prints them. ",
			filepath.Join(quote.Words(example), "*.quarantine"))
	}
	p.Means += fmt.Sprintf("`ottla log quarantine discard %s` deletes the quarantined files and clears this problem.", quote.Words(d.Path))
	return p
}
