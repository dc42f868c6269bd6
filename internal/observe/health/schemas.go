package health

import "ottla/internal/base/humanize"

// StoredSchemas names the versions in the schema registry that do not fully work.
type StoredSchemas struct {
	Unparsable []string
	Encrypted  []string // their sensitive properties are
}

func (s StoredSchemas) problems() (problems []Problem) {
	add := func(versions []string, what, means string) {
		if len(versions) == 0 {
			return
		}
		problems = append(problems, Problem{Kind: UnusableSchemas, Severity: Warning, subject: what,
			What:  "The schema registry has " + humanize.PluralOf(len(versions), "version", "versions") + " " + what,
			Means: "Affected: " + humanize.Few(versions, 5) + ". " + means})
	}
	add(s.Unparsable, "that it cannot parse", "Clients get the stored text, but ottla cannot compare new versions with it, or validate and decode records by it. "+
		"Register a corrected version at the level NONE. Then delete the old one softly, which keeps its id readable.")
	add(s.Encrypted, "with encrypted properties", "The property __enc__ shows that another registry has encrypted them with its metadata.encoder.secret, and clients get them so. "+
		"Register a version with the plain values. Then delete the old one softly, which keeps its id readable.")
	return problems
}
