package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/humanize"
)

// A dutyText says what it means that a duty stands still.
type dutyText struct {
	kind Kind
	// what has %d for the node's id. It names no subject, since every visitor of the console sees
	// it.
	what string
	// remedy says what follows, and what to do.
	remedy string
	page   string
}

const (
	checkDisk        = "Check the device, and what else uses it."
	hangingTxnRemedy = "Consumers with read_committed cannot advance there. " +
		"`ottla txn hanging` shows the transactions that no coordinator knows; --abort aborts them. " +
		"If it shows none, a transaction marker was lost: the leader's log names the unresolved transactions, and what to do."
)

var dutyTexts = map[duty.Name]dutyText{
	duty.Open: {WorkStalled, "Broker %d cannot open replicas",
		"They serve no client and copy nothing. Remove the cause. Restart the broker if they still do not open.", topicsPage},
	duty.Commit: {WorkStalled, "Broker %d does not commit records",
		"Producers with acks=all wait, and consumers get no new records. Check the disks and the network of those brokers.", topicsPage},
	duty.DiskWrite: {WorkStalled, "A write to a disk of node %d hangs", "All that needs the file waits. " + checkDisk, brokersPage},
	duty.DiskRead: {WorkStalled, "A read from a disk of node %d hangs",
		"Its reader waits, and other work goes on. " + checkDisk + " Another replica serves the records while this node is stopped.", brokersPage},
	duty.RemoteRead: {WorkStalled, "Broker %d cannot read records from tiered storage",
		"Consumers of old records get none. Check the object store, its credentials, and the network to it.", brokersPage},
	duty.TxnMarkers: {WorkStalled, "Broker %d cannot write the markers of transactions",
		"Their producers cannot begin the next, and consumers with read_committed wait. Bring the leaders of their partitions back into service.", brokersPage},
	duty.Transaction: {HangingTxn, "Partitions led by broker %d are blocked by a hanging transaction", hangingTxnRemedy, topicsPage},
	duty.Repair: {WorkStalled, "Broker %d cannot repair corrupt records",
		"Its readers stop there. Start the brokers that have the other replicas, and check the object store of a tiered topic.", brokersPage},
	duty.Replication: {WorkStalled, "Replicas on broker %d do not catch up",
		"They stay out of sync. Check this broker's disks, and its connection to the leaders.", topicsPage},
	duty.Flush: {WorkStalled, "Broker %d does not sync its logs",
		"A power failure would lose records of acks=1, and the next start takes longer. Check the disk and its free space.", brokersPage},
	duty.Retention: {WorkStalled, "Retention on broker %d stands still",
		"Expired records stay, and the disk fills. Retention needs a disk that responds, and an active controller.", brokersPage},
	duty.Compaction: {WorkStalled, "Compaction on broker %d stands still",
		"Old values stay, and the disk fills. Compaction needs intact records, free space, and an active controller.", brokersPage},
	duty.Upload: {RemoteStorage, "Broker %d cannot copy segments to tiered storage", "Check the object store, its credentials, and the network to it.", brokersPage},
	duty.DeadLetters: {WorkStalled, "Broker %d cannot write dead letters",
		"Their records stay in flight, and can hold up the group. Check the dead-letter topic, and its settings.", groupsPage},
	duty.Mirror: {MirrorBlocked, "Mirrored partitions on broker %d are not being copied",
		"A failover loses what is not copied. `ottla mirror describe` shows the lag. Check the source, and the network to it.", mirrorsPage},
	duty.Table: {TableLag, "A table of broker %d cannot be written",
		"Queries lack the newer records. Its writer retries by itself. `ottla table describe` has the details.", tablesPage},
}

// ofDuties returns one problem for each duty that is stalled. It is critical if a client waits.
func (f *Facts) ofDuties() (out []Problem) {
	byDuty := map[duty.Name][]duty.State{}
	for _, s := range f.Stalled {
		byDuty[s.Duty] = append(byDuty[s.Duty], s)
	}
	for _, name := range duty.Names {
		if stalled := byDuty[name]; len(stalled) > 0 {
			out = append(out, f.stalledDuty(name, stalled))
		}
	}
	return out
}

// stalledDuty returns the problem of one duty. It reorders stalled.
func (f *Facts) stalledDuty(name duty.Name, stalled []duty.State) Problem {
	slices.SortFunc(stalled, func(a, b duty.State) int {
		return cmp.Or(a.Advanced.Compare(b.Advanced), cmp.Compare(a.Subject, b.Subject))
	})
	text := dutyTexts[name]
	p := Problem{Kind: text.kind, Duty: name, subject: string(name), Severity: Warning, OfNode: true, Since: stalled[0].Advanced, Path: text.page, What: fmt.Sprintf(text.what, f.Node)}
	if slices.ContainsFunc(stalled, func(s duty.State) bool { return s.Awaited }) {
		p.Severity = Critical
	}
	if slices.Contains([]duty.Name{duty.Open, duty.DiskWrite, duty.DiskRead, duty.Flush, duty.Replication}, name) { // they need no other node's disk
		p.Culprit = nodeCulprit(f.Node)
	}
	means := []string{subjects(stalled), cause(stalled), text.remedy}
	if name == duty.Upload {
		means = append(means, f.uploadBacklog())
	}
	p.Means = strings.Join(slices.DeleteFunc(means, func(s string) bool { return s == "" }), " ")
	return p
}

// Subjects and errors may have text of clients, of any length. These are their bounds, in bytes.
const maxSubject, maxCause = 300, 1000

// subjects returns the sentence that names the subjects of stalled work, the longest stalled
// first.
func subjects(stalled []duty.State) string {
	var names []string
	named := map[string]bool{}
	for _, s := range stalled {
		if !named[s.Subject] {
			named[s.Subject] = true
			names = append(names, humanize.Truncate(s.Subject, maxSubject))
		}
	}
	return "This concerns " + list(names, len(names)) + "."
}

// cause returns the sentence with the first error of stalled work; it is empty if there is none.
// That of a table is left out, since it may quote a record.
func cause(stalled []duty.State) string {
	i := slices.IndexFunc(stalled, func(s duty.State) bool { return s.Err != nil })
	if i < 0 || stalled[i].Duty == duty.Table {
		return ""
	}
	return sentence(humanize.Truncate(stalled[i].Err.Error(), maxCause))
}

// uploadBacklog says what waits for tiered storage. Clients notice that when a disk is full, which
// is another problem.
func (f *Facts) uploadBacklog() string {
	text := fmt.Sprintf("%s wait on its disks, and stay there until it can.", humanize.Bytes(f.Waiting))
	soonest := time.Duration(0)
	for _, d := range f.Dirs {
		if d.FullIn > 0 && (soonest == 0 || d.FullIn < soonest) {
			soonest = d.FullIn
		}
	}
	if soonest > 0 {
		text += fmt.Sprintf(" At the rate of the last hour, the first disk is full in %s.", humanize.Duration(soonest))
	}
	return text
}
