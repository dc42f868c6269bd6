package health

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"unicode/utf8"

	"ottla/internal/base/humanize"
)

// A HeldUpRecord is due, but a share group does not get it, because too many records before it wait
// for their time.
type HeldUpRecord struct {
	Group, Topic string
	Partition    int32
	Offset       int64
	Waiting      int64 // how many records do
	Retries      bool  // they wait for a backoff, and not for the time in their header
}

// ofQueues lists a problem for each of the first groups with held-up records, and one for the rest.
func (f *Facts) ofQueues() (out []Problem) {
	records := slices.SortedFunc(slices.Values(f.HeldUp), func(a, b HeldUpRecord) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	others := 0
	for _, r := range slices.CompactFunc(records, func(a, b HeldUpRecord) bool { return a.Group == b.Group }) {
		if len(out) == namesInAList || len(r.Group) > 255 || !utf8.ValidString(r.Group) {
			others++
			continue
		}
		out = append(out, r.problem())
	}
	if others > 0 {
		out = append(out, Problem{Kind: QueueHeldUp, Severity: Warning, OfNode: true, Path: groupsPage, Group: OtherGroups, Groups: others, subject: OtherGroups,
			What:  fmt.Sprintf("Delayed jobs of %s on broker %d hold up due ones", humanize.Plural(others, "more group"), f.Node),
			Means: "`ottla group describe` shows the delayed jobs of all groups."})
	}
	return out
}

func (r *HeldUpRecord) problem() Problem {
	why := "for their ottla-deliver-at, and the partition has no room for more. Produce jobs with long delays to a topic of their own, or add partitions."
	if r.Retries {
		why = "for a retry, and fill share.partition.max.record.locks. Find out why the workers fail. Lowering the group's ottla.share.retry.backoff.ms then shortens the wait."
	}
	return Problem{Kind: QueueHeldUp, Severity: Warning, OfNode: true, Path: groupsPage + "/" + url.PathEscape(r.Group), Group: r.Group, Groups: 1, subject: r.Group,
		What:  fmt.Sprintf("Delayed jobs of group %s hold up due ones", r.Group),
		Means: fmt.Sprintf("Offset %d is due in %s-%d, and is not delivered. It is behind %s waiting %s", r.Offset, r.Topic, r.Partition, humanize.Plural(r.Waiting, "job"), why)}
}
