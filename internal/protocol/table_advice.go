package protocol

import (
	"fmt"
	"slices"
	"strings"
)

// DebeziumSettings are those that an equal table needs, and that its records need not show.
var DebeziumSettings = []struct{ Setting, Otherwise string }{
	{"skipped.operations=none", "truncated rows stay"},
	{"value.converter.replace.null.with.default=false", "NULL becomes its column's default"},
	{"REPLICA IDENTITY FULL in PostgreSQL", "migrations that change values go unnoticed"},
}

// NeedsConnectorCheck reports whether the table's source may lack one of the [DebeziumSettings].
func (s TableSpec) NeedsConnectorCheck() bool { return s.Mode == TableDebezium && !s.ConnectorChecked }

// Advice returns what a user can do about the table's pause, its rebuild or its inexact rows, in
// sentences; empty if there is nothing to do.
func (t *Table) Advice() string {
	switch {
	case t.IsPaused():
		return t.pauseAdvice()
	case t.IsRebuilding() && t.Rebuild.Confirmed:
		return "Readers keep the old rows until the rebuild has read the topic."
	case t.IsRebuilding():
		return "Readers keep the old rows until the rebuild ends. " + t.resendAdvice() + " " + t.command("rebuild", "--cancel") + " continues with the old rows."
	case !t.Compacted.IsZero():
		return fmt.Sprintf("Compaction has removed records before the table had them, first among offsets %d to %d of partition %d. The table lacks their rows.",
			t.Compacted.From, t.Compacted.To-1, t.Compacted.Partition)
	}
	return strings.TrimSpace(t.connectorAdvice() + " " + t.acceptedAdvice())
}

func (t *Table) connectorAdvice() string {
	if !t.Spec.NeedsConnectorCheck() {
		return ""
	}
	var settings []string
	for _, s := range DebeziumSettings {
		settings = append(settings, s.Setting)
	}
	return "The table is inexact unless its source has these settings: " + strings.Join(settings, ", ") + ". " +
		t.command("update", "--connector-checked") + " confirms them. If you add one, also rebuild the table."
}

func (t *Table) acceptedAdvice() string {
	switch {
	case slices.Contains(t.Accepted, GapBeforeTable):
		return "The topic had deleted records when the table was created, so the table may lack rows. " + t.equalAdvice()
	case slices.ContainsFunc(t.Accepted, TablePause.Lossy):
		return "A record was skipped or a difference accepted, so the table may differ from its source. " + t.equalAdvice()
	}
	return ""
}

func (t *Table) command(verb, flag string) string {
	if flag != "" {
		flag = " " + flag
	}
	return "`ottla table " + verb + " " + t.Spec.Name + flag + "`"
}

func (t *Table) pauseAdvice() string {
	resume := t.command("resume", "")
	accept := t.command("resume", "--"+string(t.Pause.Cause.Remedy()))
	const inexact = ", and the table then says that it is inexact. "
	switch t.Pause.Cause {
	case TableByUser, TablePartitionsChanged:
		return resume + " continues."
	case TableGap:
		return accept + " continues without the deleted records" + inexact + t.equalAdvice()
	case TableMissedTombstones:
		return accept + " continues, and may keep rows of deleted keys" + inexact + t.equalAdvice()
	case TableDiverged:
		return accept + " keeps the rows of the lost records" + inexact + t.equalAdvice()
	case TableRolledBack:
		return accept + " writes the records after that snapshot again."
	case TableBadRecord:
		return accept + " continues without what cannot be applied" + inexact + t.badRecordAdvice()
	case TableNoSpace:
		return "Free space on that disk, or lower ottla.table.disk.reserve.bytes. Then run " + resume + "."
	case TableTopicDeleted:
		return "The table keeps its rows. A new topic needs a new table: delete this one, or create one with another --name."
	case TableForeign:
		return "Delete the table, and create one with another --name."
	}
	// Some changes, such as a later format version, cannot be undone and also stop a rebuild.
	const replace = "delete the table, and create one with another --name."
	if t.Spec.Mode == TableAppend {
		return "Remove the cause, and run " + resume + ". If it cannot be removed, " + replace
	}
	return "Remove the cause, and run " + resume + ". Otherwise: " + t.equalAdvice() + " If the rebuild pauses too, " + replace
}

// badRecordAdvice differs from equalAdvice if a new table would meet the record again.
func (t *Table) badRecordAdvice() string {
	switch t.Spec.Mode {
	case TableAppend:
		return "To keep the record, remove the cause, and run " + t.command("resume", "") + "."
	case TableLastValue:
		return "For an equal table, write the record's key again, or a tombstone. Once compaction has removed the record, run " + t.command("rebuild", "") + "."
	}
	return t.equalAdvice()
}

// equalAdvice says how the table becomes equal to its source.
func (t *Table) equalAdvice() string {
	switch rebuild := t.command("rebuild", ""); {
	case t.Spec.Mode == TableLastValue:
		return "For a table that equals the topic, run " + rebuild + "."
	case t.Spec.Mode != TableAppend:
		return "For a table that equals the database, run " + rebuild + ". " + t.resendAdvice()
	case t.Placement.Catalog != "":
		return "For a table that equals the topic, delete it, drop it from its catalog, and create it again."
	}
	return "For a table that equals the topic, delete it and create it again."
}

func (t *Table) resendAdvice() string {
	finish := t.command("rebuild", "--finish")
	if t.Spec.Mode == TableCanal {
		return "Canal takes no snapshots: change each row with an UPDATE, and when Canal has sent these, run " + finish + ". Rows that you leave out stay missing."
	}
	return "Then have Debezium take a snapshot of the source table. The end of a blocking one ends the rebuild; after an incremental one, run " + finish + ". " +
		"If the topic has several source tables, take incremental snapshots of all."
}
