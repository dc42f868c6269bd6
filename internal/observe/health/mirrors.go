package health

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"ottla/internal/base/duty"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/protocol"
)

const mirrorsPage = "/mirrors"

// mirrorTexts says what is wrong with mirrored partitions, the worst first. In what, %s stands for
// the partitions and the verb. The cause and the remedy are in each partition's message.
var mirrorTexts = []struct {
	problem         protocol.MirrorProblem
	kind            Kind
	what, one, many string
}{
	{protocol.SourceTruncated, MirrorHalted, "The source has truncated its log, so %s stopped copying", "has", "have"},
	{protocol.SourceRecreated, MirrorHalted, "The source has recreated a topic, so %s stopped copying", "has", "have"},
	{protocol.SourceDeleted, MirrorHalted, "The source has deleted records, so %s stopped copying", "has", "have"},
	{protocol.MirrorBlocked, MirrorBlocked, "%s blocked", "is", "are"},
	{protocol.MissedTombstones, MirrorIncomplete, "%s missed tombstones or transaction markers", "may have", "may have"},
	{protocol.SourceStale, MirrorIncomplete, "%s a stale mirror", "copies", "copy"},
	{protocol.LagNearsLimit, MirrorLag, "%s by half of the source's retention", "lags", "lag"},
	{protocol.LateWrites, MirrorLateWrites, "%s written at the source after the promotion", "was", "were"},
	{protocol.OlderAtSource, MirrorNotReady, "%s older records of the source", "lacks", "lack"},
}

// ofMirrors lists the problems of the broker's part of each mirror.
func (f *Facts) ofMirrors() (out []Problem) {
	for i := range f.Mirrors {
		m := &f.Mirrors[i]
		for _, p := range slices.Concat(linkProblems(m), mirroredProblems(m, f.Node), f.promotionProblems(m.Spec.Name)) {
			p.OfNode, p.Path, p.subject = true, mirrorsPage+"/"+url.PathEscape(m.Spec.Name), m.Spec.Name+" "+p.subject
			if p.Kind != MirrorNotReady { // each note has a cause of its own
				p.Culprit = "mirror " + p.subject
			}
			if p.Kind == MirrorBlocked { // the mirror has applied the rule itself, since it refuses a promotion by it
				p.Duty = duty.Mirror
			}
			out = append(out, p)
		}
	}
	return out
}

// linkProblems returns one problem for all failures of a mirror that are not those of a partition.
// It stands for the blocked partitions too, and has the subject of their problem: which of the two
// a broker notices first is chance.
func linkProblems(m *protocol.MirrorStatus) []Problem {
	if len(m.Problems) == 0 {
		return nil
	}
	means := strings.Join(m.Problems, " ") + " The mirror retries by itself. Until it succeeds a promotion is refused, and a failover loses what it has not copied."
	if strings.Contains(means, "SASL_AUTHENTICATION_FAILED") || strings.Contains(means, "tls:") || strings.Contains(means, "token") {
		means += fmt.Sprintf(" If %s refuses its credentials, `%s` replaces them.", m.Spec.Source, quote.Command("ottla mirror update", "--source-config FILE", m.Spec.Name))
	}
	p := Problem{Kind: MirrorBlocked, Severity: Warning, subject: string(protocol.MirrorBlocked), What: fmt.Sprintf("Mirror %s cannot follow its source", m.Spec.Name), Means: means}
	isBlocked := func(row protocol.MirrorPartition) bool { return row.Problem == protocol.MirrorBlocked }
	if slices.ContainsFunc(m.Partitions, isBlocked) {
		p.Means += fmt.Sprintf(" `%s` shows the blocked partitions.", quote.Command("ottla mirror describe", "", m.Spec.Name))
	}
	if slices.ContainsFunc(m.Partitions, func(row protocol.MirrorPartition) bool { return isBlocked(row) && row.Phase == protocol.PhaseStopping }) {
		p.Severity = Critical // producers wait for it
	}
	return []Problem{p}
}

// promotionProblems returns a problem for each note about a mirror that blocks its promotion.
func (f *Facts) promotionProblems(mirror string) (out []Problem) {
	for _, n := range f.MirrorNotes {
		if n.Mirror == mirror && n.BlocksPromotion {
			out = append(out, Problem{Kind: MirrorNotReady, Severity: Warning, What: "Mirror " + mirror + " is not ready for a promotion", Means: n.Text})
		}
	}
	return out
}

// mirroredProblems returns one problem for the partitions of a mirror that have the same one.
func mirroredProblems(m *protocol.MirrorStatus, broker int32) (out []Problem) {
	for _, text := range mirrorTexts {
		has := func(p protocol.MirrorPartition) bool { return p.Problem == text.problem }
		first := slices.IndexFunc(m.Partitions, has)
		if first < 0 || text.problem == protocol.MirrorBlocked && len(m.Problems) > 0 {
			continue
		}
		var t tally
		severity := Warning
		for _, p := range m.Partitions[first:] {
			if !has(p) {
				continue
			}
			t.add(Partition{Topic: p.Topic, ID: p.Partition})
			if p.Phase == protocol.PhaseStopping && text.kind != MirrorIncomplete { // producers wait for it
				severity = Critical
			}
		}
		subject := fmt.Sprintf("%s of mirror %s on broker %d %s", humanize.Plural(t.count, "partition"), m.Spec.Name, broker, humanize.Word(t.count, text.one, text.many))
		means := t.names[0] + ": " + m.Partitions[first].Message
		if t.count > 1 {
			means += fmt.Sprintf(" `%s` has the details of %s.", quote.Command("ottla mirror describe", "", m.Spec.Name), list(t.names[1:], t.count-1))
		}
		if text.kind == MirrorLateWrites {
			means += fmt.Sprintf(" Then `%s` clears this problem.", quote.Command("ottla mirror delete", "", m.Spec.Name))
		}
		out = append(out, Problem{Kind: text.kind, Severity: severity, What: fmt.Sprintf(text.what, subject), Means: means, subject: string(text.problem)})
	}
	return out
}
