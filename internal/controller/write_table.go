package controller

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Limits of tables. Each node holds all definitions, and each commit to the built-in catalog is a
// record of the metadata log.
const (
	maxTables          = 1000
	maxTablesOfTopic   = 100 // so that the owner of one topic cannot take all
	maxAcceptedPauses  = 8   // a writer may meet several incidents before it can commit
	maxTableReference  = 512 // bytes of a subject or a source table
	minTableIntervalMs = 1000
	maxTableIntervalMs = dayMs
	minTableHistoryMs  = 60_000
	// maxHistoryIntervals bounds the snapshots, all of which each commit writes again.
	maxHistoryIntervals = 1000
	maxTableRetentionMs = 36_500 * dayMs

	dayMs = 24 * 3_600_000
)

var tableName = regexp.MustCompile(`^[a-z0-9_]{1,200}$`)

// writeTable carries out one operation on a table. The broker has authorized it.
func (t *turn) writeTable(req *protocol.WriteTableRequest) answer {
	resp, dry := &protocol.WriteTableResponse{Offset: -1}, t.dryIf(true)
	dry.asker = tableRequester(req)
	table, err := dry.changeTable(req)
	if code, message := codeOf(err); code != 0 {
		resp.ErrorCode, resp.ErrorMessage = code, *message
		return reply(resp)
	}
	if resp.Table = *table; req.ValidateOnly || len(dry.emitted) == 0 {
		return reply(resp)
	}
	t.emitAll(dry)
	return func(offset int64) kmsg.Response {
		resp.Offset = offset
		return resp
	}
}

// changeTable returns the table after the change, or before its deletion.
func (t *turn) changeTable(req *protocol.WriteTableRequest) (*protocol.Table, error) {
	if err := t.checkBroker(req.BrokerID, req.BrokerEpoch); err != nil {
		return nil, err
	}
	name := req.Table.Spec.Name
	current := t.image().Table(name)
	switch {
	case req.Op == protocol.CreateTable && current == nil:
		return t.createTable(&req.Table)
	case req.Op == protocol.CreateTable && current.Spec.Topic != req.Table.Spec.Topic: // which the client may not even see
		return nil, refuse(kerr.DuplicateResource, "Table %s already exists, for another topic. "+
			"Choose a longer name, such as --name %[1]s_2, or ask its owner or an administrator to delete it.", name)
	case req.Op == protocol.CreateTable && current.ID != req.Table.ID:
		return nil, refuse(kerr.DuplicateResource, "Table %s already exists. Delete it, or choose another name.", name)
	case current == nil || current.ID != req.Table.ID:
		return nil, refuse(kerr.ResourceNotFound, "There is no table %s.", name)
	}
	switch req.Op {
	case protocol.CreateTable: // a retry
		return current, nil
	case protocol.UpdateTable:
		return t.updateTable(*current, req.Table.Spec)
	case protocol.PauseTable:
		return t.pauseTable(*current, req)
	case protocol.ResumeTable:
		return t.resumeTable(*current, req)
	case protocol.SwapPointer:
		return t.swapPointer(*current, req)
	case protocol.RebuildTable, protocol.FinishRebuild, protocol.CancelRebuild, protocol.EndRebuild:
		return t.rebuildTable(*current, req)
	case protocol.MarkCompacted:
		return t.markCompacted(*current, req.Table.Compacted)
	case protocol.DeleteTable:
		t.emit(metadata.TableRecord(name, nil))
		return current, nil
	}
	return nil, refuse(kerr.InvalidRequest, "There is no operation %q on tables.", req.Op)
}

func (t *turn) createTable(asked *protocol.Table) (*protocol.Table, error) {
	img, siblings := t.image(), 0
	if err := cmp.Or(checkTableSpec(asked.Spec), checkTableOptions(asked.Spec)); err != nil {
		return nil, err
	}
	for other := range img.Tables() {
		if other.Spec.Topic == asked.Spec.Topic {
			siblings++
		}
	}
	switch {
	case !img.AllOttla():
		return nil, refuse(kerr.UnsupportedVersion, "%s", img.WhyNotAllOttla("Tables"))
	case img.TableCount() >= maxTables || siblings >= maxTablesOfTopic:
		return nil, refuse(kerr.PolicyViolation, "A cluster can have %d tables, and a topic %d. Delete one first.", maxTables, maxTablesOfTopic)
	case img.TableTopic(asked) == nil: // last, so that a dry run checks the rest before the topic exists
		return nil, refuse(kerr.UnknownTopicOrPartition, "There is no topic %s.", asked.Spec.Topic)
	}
	// Versions start at the time, so that a remedy for a deleted table fits no successor.
	now := t.now.UnixMilli()
	table := protocol.Table{ID: asked.ID, TopicID: asked.TopicID, Spec: asked.Spec, Placement: asked.Placement, CreatedMs: now, Level: protocol.OttlaVersion3, Version: now}
	if table.Accepted = asked.Accepted; img.AtLatestLevel() {
		table.Level = protocol.OttlaVersion4
	}
	return t.admitTable(table)
}

func checkTableSpec(s protocol.TableSpec) error {
	isCDC := s.Mode.FollowsDatabase()
	switch {
	case !tableName.MatchString(s.Name):
		return refuse(kerr.InvalidRequest, "The name of a table has 1 to 200 lower-case letters, digits and underscores, unlike %.250q.", s.Name)
	case records.IsBrokerState(s.Topic):
		return refuse(kerr.InvalidTopicException, "Topic %s is internal, and cannot have a table.", s.Topic)
	case !isCDC && s.Mode != protocol.TableAppend && s.Mode != protocol.TableLastValue:
		return refuse(kerr.InvalidRequest, "The mode of a table is append, last-value, debezium or canal, not %.50q.", s.Mode)
	case max(len(s.Subject), len(s.SourceTable)) > maxTableReference:
		return refuse(kerr.InvalidRequest, "A subject or source table has at most %d bytes.", maxTableReference)
	case isCDC && s.Subject != "":
		return refuse(kerr.InvalidRequest, "A table of mode %s takes its types from the records, not from a subject.", s.Mode)
	case s.SourceTable != "" && (s.Mode != protocol.TableCanal || !strings.Contains(strings.Trim(s.SourceTable, "."), ".")):
		return refuse(kerr.InvalidRequest, "A source table is written as database.table, and needs the mode canal.")
	case s.IntervalMs != 0 && (s.IntervalMs < minTableIntervalMs || s.IntervalMs > maxTableIntervalMs):
		return refuse(kerr.InvalidRequest, "The interval of a table is between a second and a day, not %d ms.", s.IntervalMs)
	}
	return nil
}

// checkTableOptions checks the values, retention and history of a table.
func checkTableOptions(s protocol.TableSpec) error {
	switch maxHistory := maxHistoryIntervals * s.Interval(); {
	case s.Values != "" && s.Values != protocol.JSONValues && s.Values != protocol.BytesValues:
		return refuse(kerr.InvalidRequest, "The values of a table are json or bytes, not %.50q.", s.Values)
	case s.Values != "" && s.Subject != "":
		return refuse(kerr.InvalidRequest, "A subject says what the values of a table are. Set only one of the two.")
	case s.Values != "" && s.Mode != protocol.TableAppend && s.Mode != protocol.TableLastValue:
		return refuse(kerr.InvalidRequest, "The mode %s says what the values of a table are.", s.Mode)
	case s.ConnectorChecked && s.Mode != protocol.TableDebezium:
		return refuse(kerr.InvalidRequest, "Only a table of mode debezium has a connector to check.")
	case s.RetentionMs != 0 && s.Mode != protocol.TableAppend:
		return refuse(kerr.InvalidRequest, "Only an append table has a retention. One of mode %s keeps a row until its key is deleted.", s.Mode)
	case s.RetentionMs != 0 && (s.RetentionMs < dayMs || s.RetentionMs > maxTableRetentionMs):
		return refuse(kerr.InvalidRequest, "A table removes whole days, so its retention is between a day and 100 years, not %d ms.", s.RetentionMs)
	case s.HistoryMs != 0 && !s.Upkeep:
		return refuse(kerr.InvalidRequest, "A table without upkeep expires no snapshots, so its history cannot be set.")
	case s.HistoryMs != 0 && (s.HistoryMs < minTableHistoryMs || s.HistoryMs > maxHistory.Milliseconds()):
		return refuse(kerr.InvalidRequest, "The history of a table is between a minute and %d intervals, here %v. Raise the interval for a longer one.", maxHistoryIntervals, maxHistory)
	}
	return nil
}

func (t *turn) updateTable(table protocol.Table, spec protocol.TableSpec) (*protocol.Table, error) {
	if err := cmp.Or(checkTableSpec(spec), checkTableOptions(spec)); err != nil {
		return nil, err
	}
	if table.Spec == spec {
		return &table, nil
	}
	table.Spec.RetentionMs, table.Spec.HistoryMs, table.Spec.ConnectorChecked = spec.RetentionMs, spec.HistoryMs, spec.ConnectorChecked
	if table.Spec.IntervalMs, table.Spec.Upkeep = spec.IntervalMs, spec.Upkeep; table.Spec != spec {
		return nil, refuse(kerr.InvalidRequest, "Only the interval, upkeep, retention and history of table %s can change, and whether its connector is checked. Delete it, or create one with another name.", spec.Name)
	}
	table.Version++
	return t.setTable(table)
}

func (t *turn) pauseTable(table protocol.Table, req *protocol.WriteTableRequest) (*protocol.Table, error) {
	pause := req.Table.Pause
	switch {
	case pause.Cause == "" || len(pause.Message) > protocol.MaxTableMessage || len(pause.Evidence) > protocol.MaxTableEvidence:
		return nil, refuse(kerr.InvalidRequest, "The pause has no cause, or is too long.")
	case pause.Cause != protocol.TableByUser && req.Table.Version != table.Version:
		return nil, tableChanged(&table)
	case table.IsPaused(): // the first cause stays
		return &table, nil
	}
	pause.SinceMs = t.now.UnixMilli()
	table.Pause = pause
	table.Version++
	return t.setTable(table)
}

func (t *turn) resumeTable(table protocol.Table, req *protocol.WriteTableRequest) (*protocol.Table, error) {
	switch {
	case t.image().TableTopic(&table) == nil:
		table.Pause.Cause = protocol.TableTopicDeleted
		return nil, refuse(kerr.InvalidRequest, "The topic of table %s was deleted. %s", table.Spec.Name, table.Advice())
	case !table.IsPaused(): // a remedy is not kept for a later pause
		return &table, nil
	case req.Remedy == "":
	case req.Table.Version != table.Version:
		return nil, tableChanged(&table)
	case req.Remedy != table.Pause.Cause.Remedy():
		return nil, refuse(kerr.InvalidRequest, "Table %s is paused with the cause %s, which --%.50s does not answer. %s", table.Spec.Name, table.Pause.Cause, req.Remedy, table.Advice())
	default:
		table.Pause.Message = ""
		table.Accepted = latestPauses(append(slices.Clone(table.Accepted), table.Pause))
	}
	table.Pause = protocol.TablePause{}
	table.Version++
	return t.setTable(table)
}

// swapPointer is the commit of the built-in catalog. Metadata files have unique names, so a pointer
// never returns to an earlier value.
func (t *turn) swapPointer(table protocol.Table, req *protocol.WriteTableRequest) (*protocol.Table, error) {
	next := req.Table.Pointer
	switch {
	case table.Placement.Catalog != "" || !strings.HasPrefix(next, table.Placement.Location+"/"):
		return nil, refuse(kerr.InvalidRequest, "%q is no metadata file of table %s in the built-in catalog.", next, table.Spec.Name)
	case table.Pointer == next: // a retry
		return &table, nil
	case table.Pointer != req.OldPointer || table.Version != req.Table.Version || table.IsPaused():
		return nil, tableChanged(&table)
	}
	table.Pointer = next
	return t.setTable(table)
}

// markCompacted keeps the first range. The version stays, so that the writer's turn can commit.
func (t *turn) markCompacted(table protocol.Table, compacted protocol.TableCompacted) (*protocol.Table, error) {
	if !table.Compacted.IsZero() || !t.image().AtLatestLevel() {
		return &table, nil
	}
	table.Compacted = compacted
	return t.setTable(table)
}

func tableChanged(table *protocol.Table) error {
	return refuse(kerr.InvalidUpdateVersion, "Table %s has changed meanwhile. Describe it, and try again.", table.Spec.Name)
}

func (t *turn) setTable(table protocol.Table) (*protocol.Table, error) {
	r := metadata.TableRecord(table.Spec.Name, &table)
	if len(*r.Value) > maxConfigValue {
		return nil, refuse(kerr.InvalidRequest, "The definition of table %s has %d bytes, and the limit is %d.", table.Spec.Name, len(*r.Value), maxConfigValue)
	}
	t.emit(r)
	return &table, nil
}
