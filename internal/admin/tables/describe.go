package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/protocol"
)

// A Table is a table's definition, with what its writer knows.
type Table struct {
	Name           string             `json:"name"`
	ID             string             `json:"id"`
	Topic          string             `json:"topic"`
	TopicDeleted   bool               `json:"topic_deleted" doc:"also if another topic has its name now"`
	Mode           protocol.TableMode `json:"mode" doc:"append, last-value, debezium or canal"`
	Subject        string             `json:"subject,omitempty" doc:"that types plain JSON"`
	SourceTable    string             `json:"source_table,omitempty" doc:"database.table of Canal"`
	IntervalMillis int64              `json:"interval_ms"`
	Upkeep         bool               `json:"upkeep"`

	ConnectorChecked bool                 `json:"connector_checked,omitempty" doc:"a user has confirmed the settings that Debezium needs"`
	Values           protocol.TableValues `json:"values,omitempty" doc:"json or bytes; missing if only values with a schema are decoded"`
	RetentionMillis  int64                `json:"retention_ms,omitempty" doc:"of the rows; missing if they stay"`
	HistoryMillis    int64                `json:"history_ms,omitempty" doc:"how long a replaced snapshot stays; missing without upkeep"`

	Catalog          string `json:"catalog,omitempty" doc:"URL of an external catalog; missing for the built-in one"`
	Namespace        string `json:"namespace"`
	Location         string `json:"location"`
	MetadataLocation string `json:"metadata_location,omitempty" doc:"the current metadata file in the built-in catalog, by which another catalog can register the table"`

	State   string              `json:"state" doc:"running, waiting or paused"`
	Cause   protocol.TableCause `json:"cause,omitempty" doc:"of a pause"`
	Message string              `json:"message,omitempty" doc:"why it is waiting or paused"`
	Advice  string              `json:"advice,omitempty" doc:"what to do about a pause, a rebuild or inexact rows"`

	Inexact    bool     `json:"inexact,omitempty" doc:"it may differ from its source; advice or connector_warnings says why"`
	Rebuilding bool     `json:"rebuilding,omitempty" doc:"readers have the old rows meanwhile"`
	Missing    []string `json:"connector_warnings,omitempty" doc:"settings that the connector is seen to lack"`

	Writer     int32      `json:"writer" doc:"a broker; -1 for none"`
	Rows       int64      `json:"rows" doc:"-1 if unknown"`
	Files      int64      `json:"files" doc:"data files; -1 if unknown"`
	Bytes      int64      `json:"bytes" doc:"of the data files; -1 if unknown"`
	Lag        int64      `json:"lag" doc:"offsets; -1 if unknown"`
	LagSeconds float64    `json:"lag_seconds" doc:"since it last had all records; -1 if unknown"`
	LastCommit *time.Time `json:"last_commit,omitempty"`

	StoredBytes   int64                  `json:"stored_bytes" doc:"of all files, with those of old snapshots and the metadata; -1 if unknown"`
	UndecodedRows int64                  `json:"undecoded_rows" doc:"that have the record's bytes and an error; -1 if unknown"`
	ExtraRows     int64                  `json:"extra_rows" doc:"that have values in the column _extra; -1 if unknown"`
	UpkeepProblem string                 `json:"upkeep_problem,omitempty" doc:"why its retention or other upkeep cannot run"`
	LagCause      string                 `json:"lag_cause,omitempty" doc:"if rewriting keeps it from its interval"`
	Columns       []protocol.TableColumn `json:"columns,omitempty" doc:"only of one table, and with the permission to read it"`

	Spec      protocol.TableSpec `json:"-"`
	version   int64
	rebuildID int64
}

// The states of a table.
const (
	Running = "running"
	Waiting = "waiting" // for something that is absent; it continues by itself
	Paused  = "paused"
)

// Condition returns the table's state, and whether it is being rebuilt or inexact.
func (t *Table) Condition() string {
	switch {
	case t.Rebuilding:
		return t.State + ", rebuilding"
	case t.Inexact:
		return t.State + ", inexact"
	}
	return t.State
}

func tableOf(d *protocol.DescribedTable) Table {
	spec, place, status := d.Table.Spec, d.Table.Placement, d.Status
	t := Table{
		Name: spec.Name, ID: d.Table.ID, Topic: spec.Topic, TopicDeleted: !d.HasTopic, Mode: spec.Mode, Subject: spec.Subject, SourceTable: spec.SourceTable,
		IntervalMillis: spec.Interval().Milliseconds(), Upkeep: spec.Upkeep, Spec: spec, version: d.Table.Version, rebuildID: d.Table.Rebuild.ID,
		Catalog: place.Catalog, Namespace: place.Namespace, Location: place.Location, MetadataLocation: d.Table.Pointer,
		State: Running, Writer: d.Writer, Rows: status.Rows, Files: status.Files, Bytes: status.Bytes, Lag: status.LagRecords, LagSeconds: -1,
	}
	t.Values, t.RetentionMillis, t.Columns = spec.Values, spec.RetentionMs, status.Columns
	t.ConnectorChecked, t.UpkeepProblem = spec.ConnectorChecked, status.Upkeep
	if spec.Upkeep {
		t.HistoryMillis = spec.History().Milliseconds()
	}
	if t.StoredBytes, t.UndecodedRows, t.ExtraRows = status.StoredBytes, status.Undecoded, status.Extra; status.StoredBytes == 0 {
		t.StoredBytes, t.UndecodedRows, t.ExtraRows = -1, -1, -1
	}
	if status.LagRecords > 0 && !d.Table.IsPaused() {
		t.LagCause = status.WhyBehind()
	}
	if status.LagMs >= 0 {
		t.LagSeconds = float64(status.LagMs) / 1000
	}
	if status.CommitMs > 0 {
		t.LastCommit = new(time.UnixMilli(status.CommitMs).UTC())
	}
	t.Inexact, t.Rebuilding, t.Missing, t.Advice = d.Table.IsInexact() || status.Inexact, d.Table.IsRebuilding(), status.Warnings, d.Table.Advice()
	if d.Table.IsPaused() {
		t.State, t.Cause, t.Message = Paused, d.Table.Pause.Cause, d.Table.Pause.Message
	} else if status.Problem != "" {
		t.State, t.Message = Waiting, status.Problem
	}
	return t
}

// List returns the tables that the caller may describe, ordered by name. The error may wrap
// [ErrUnsupported].
func (c *Client) List(ctx context.Context) ([]Table, error) {
	views, err := c.askBrokers(ctx, "list the tables", "")
	if err != nil {
		return nil, err
	}
	return merge(views), nil
}

// Describe returns one table. If there is none, the error wraps RESOURCE_NOT_FOUND.
func (c *Client) Describe(ctx context.Context, name string) (Table, error) {
	what := "describe table " + name
	views, err := c.askBrokers(ctx, what, name)
	if err != nil {
		return Table{}, err
	}
	if all := merge(views); len(all) > 0 && name != "" {
		return all[0], nil
	}
	return Table{}, admin.Failed(what, kerr.ResourceNotFound, "there is no such table", "see: ottla table list")
}

// merge takes the definitions from the first view, and each status from its writer's.
func merge(views []brokerView) []Table {
	all := make([]Table, len(views[0].Tables))
	for i, d := range views[0].Tables {
		writer := slices.IndexFunc(views, func(v brokerView) bool { return v.broker == d.Writer })
		switch {
		case d.Writer < 0:
			d.Status.Problem = "no broker that can write it is in service"
		case writer < 0:
			d.Status.Problem = fmt.Sprintf("its writer, broker %d, does not respond", d.Writer)
		default:
			known := views[writer].Tables
			if j := slices.IndexFunc(known, func(k protocol.DescribedTable) bool { return k.Table.ID == d.Table.ID }); j >= 0 {
				d.Status = known[j].Status
			}
		}
		all[i] = tableOf(&d)
	}
	return all
}

// A brokerView is what one broker has said of the tables.
type brokerView struct {
	broker int32
	*protocol.DescribeTablesResponse
	err error
}

// askBrokers returns the views of the brokers that respond, at least one, with the newest metadata
// first.
func (c *Client) askBrokers(ctx context.Context, what, name string) ([]brokerView, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	cluster, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.client)
	if err != nil {
		return nil, admin.Failed(what, err, "", "")
	}
	views := make([]brokerView, len(cluster.Brokers))
	var asking sync.WaitGroup
	for i, b := range cluster.Brokers {
		asking.Go(func() { views[i] = c.askBroker(ctx, b.NodeID, name) })
	}
	asking.Wait()
	err = kerr.BrokerNotAvailable
	for _, v := range views {
		if !errors.Is(err, ErrUnsupported) {
			err = v.err
		}
	}
	if views = slices.DeleteFunc(views, func(v brokerView) bool { return v.err != nil }); len(views) == 0 {
		return nil, admin.Failed(what, err, "", "")
	}
	slices.SortFunc(views, func(a, b brokerView) int { return cmp.Compare(b.MetadataOffset, a.MetadataOffset) })
	return views, nil
}

func (c *Client) askBroker(ctx context.Context, id int32, name string) brokerView {
	ctx, cancel := context.WithTimeout(ctx, admin.Wait)
	defer cancel()
	broker := c.client.Broker(int(id))
	if admin.LacksAPI(ctx, c.client, broker, protocol.DescribeTablesKey) {
		return brokerView{err: ErrUnsupported}
	}
	answer, err := broker.RetriableRequest(ctx, &protocol.DescribeTablesRequest{Name: name})
	if err != nil {
		return brokerView{err: err}
	}
	resp := answer.(*protocol.DescribeTablesResponse)
	return brokerView{id, resp, kerr.ErrorForCode(resp.ErrorCode)}
}
