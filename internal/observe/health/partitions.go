package health

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"ottla/internal/base/humanize"
)

// ofPartitions lists the problems of partitions.
func (f *Facts) ofPartitions() []Problem {
	offline, underMinISR, under := sortOut(f.Partitions)
	problems := slices.Concat(offline.problems(Offline, ""), underMinISR.problems(UnderMinISR, ""), under.problems(UnderReplicated, ""))
	for i := range problems {
		problems[i].Unready = f.Behind && problems[i].Kind != Offline
	}
	return problems
}

// sortOut finds the partitions that have a problem. One that has several counts for the worst.
func sortOut(partitions iter.Seq[Partition]) (offline, underMinISR, under tally) {
	if partitions == nil {
		return
	}
	for p := range partitions {
		switch {
		case !p.Led:
			offline.add(p)
		case p.ISR < min(p.MinISR, p.Replicas):
			underMinISR.add(p)
		case len(p.Lacking) > 0:
			under.add(p)
		}
	}
	return
}

// A tally counts partitions with the same problem.
type tally struct {
	count  int
	own    int      // of those, how many are of the cluster's own topics
	names  []string // of the first of users' topics, and the first of the cluster's own
	topic  string   // of the first
	topics bool     // there is another topic

	lacking map[int32]int // partitions by the broker whose replica is not in sync
}

func (t *tally) add(p Partition) {
	t.count++
	rank := t.count - t.own
	if isInternal(p.Topic) {
		t.own++
		rank = t.own
	}
	if rank <= namesInAList {
		t.names = append(t.names, fmt.Sprintf("%s-%d", p.Topic, p.ID))
	}
	if t.count == 1 {
		t.topic = p.Topic
	}
	t.topics = t.topics || p.Topic != t.topic
	for _, b := range p.Lacking {
		if t.lacking == nil {
			t.lacking = map[int32]int{}
		}
		t.lacking[b]++
	}
}

// culprits says on which brokers the replicas are that are not in sync, the worst first. It is
// empty if they are not known. Else it is a sentence behind a blank.
func (t *tally) culprits() string {
	var brokers []string
	for _, b := range slices.SortedFunc(maps.Keys(t.lacking), func(a, b int32) int {
		return cmp.Or(cmp.Compare(t.lacking[b], t.lacking[a]), cmp.Compare(a, b))
	}) {
		brokers = append(brokers, fmt.Sprintf("%d on broker %d", t.lacking[b], b))
	}
	if len(brokers) == 0 {
		return ""
	}
	return " Missing: " + list(brokers, len(brokers)) + "."
}

// partitionTexts says what is wrong with partitions, and what follows from it.
var partitionTexts = map[Kind]struct{ how, means string }{
	Offline: {"offline", "Clients cannot read or write %s: no replica that holds all their records is in service. " +
		"Start their brokers. If their disks are lost, `ottla partition elect --all --unclean` elects the longest log that is left, which may lack records."},
	UnderMinISR: {"below min.insync.replicas", "Too few replicas of %s are in sync. Writes with acks=all are refused."},
	IncompleteLeader: {"possibly missing acknowledged records", "The replica of %s had lost records, and was elected since no better one was known. " +
		"Or it had lost a transaction marker, and aborted that transaction. The broker's log names the offsets. Check its disk. " +
		"This is reported until retention has passed them, or `ottla log accept-loss` on the partition's directory accepts the loss."},
	UnderReplicated: {"under-replicated", "Not all replicas of %s are in sync. If another broker stops, they may refuse writes or go offline."},
}

// problems returns the tally's problem, if it has partitions. whose tells them apart from others;
// it is empty, or ends with a blank.
func (t *tally) problems(kind Kind, whose string) []Problem {
	if t.count == 0 {
		return nil
	}
	path := topicsPage
	if !t.topics {
		path += "/" + t.topic
	}
	text := partitionTexts[kind]
	means := fmt.Sprintf(text.means, list(t.names, t.count))
	if kind != Offline { // those lack a leader, whatever else
		means += t.culprits()
	}
	culprit := ""
	if len(t.lacking) == 1 {
		culprit = nodeCulprit(slices.Collect(maps.Keys(t.lacking))[0])
	}
	return []Problem{{Kind: kind, Severity: Critical, Path: path, Culprit: culprit,
		What: fmt.Sprintf("%s %s%s %s", humanize.Plural(t.count, "partition"), whose, humanize.Word(t.count, "is", "are"), text.how), Means: means}}
}
