package state

import (
	"fmt"

	"ottla/internal/protocol"
	"ottla/internal/table"
)

// An Incident is an error that does not pass with time, and so pauses the table.
type Incident struct {
	Cause   protocol.TableCause
	Message string
	// record is the evidence of an incident that concerns one record.
	record string
}

// Incidentf returns an incident whose message is formatted as by fmt.Sprintf.
func Incidentf(cause protocol.TableCause, format string, args ...any) *Incident {
	return &Incident{Cause: cause, Message: fmt.Sprintf(format, args...)}
}

func (i *Incident) Error() string { return i.Message }

// Pause returns the pause for an incident. seen is the table as the cycle left it, and now is the
// table as loaded after the incident. If they differ, ok is false: another writer may have read
// the records that this one found deleted.
func (i *Incident) Pause(seen, now Stored) (_ table.Pause, ok bool) {
	p := table.Pause{Cause: i.Cause, Message: i.Message, Evidence: i.record}
	if p.Evidence == "" && i.Cause.Remedy() != "" {
		p.Evidence = now.evidence()
	}
	return p, seen == now
}

// Stored is what a table in a catalog says about its writer. It is zero if there is no table.
type Stored struct {
	Exists bool
	// Owner is the result of [Owner] when the table was created.
	Owner string
	// Current is the progress of the table's rows, and Committed that of the last commit. They
	// differ after a rollback. Either is empty if the table does not have it.
	Current, Committed string
	HasSnapshot        bool
	// Staged is the progress of the rows that a rebuild has so far; empty if there are none.
	Staged string
}

// Owner identifies the only definition that may write a table.
func Owner(clusterID string, t *table.Definition) string {
	return clusterID + "/" + t.TopicID + "/" + t.ID
}

// evidence changes with each commit of a cycle and with each rollback, but not with a compaction.
// So a remedy holds for all partitions, and for one commit.
func (s Stored) evidence() string {
	current, _ := parseProgress(s.Current)
	committed, _ := parseProgress(s.Committed)
	if staged, _ := parseProgress(s.Staged); staged.Rebuild != 0 {
		return fmt.Sprintf("commit %d of rebuild %d", staged.Commit, staged.Rebuild)
	}
	return fmt.Sprintf("commit %d of %d", current.Commit, committed.Commit)
}
