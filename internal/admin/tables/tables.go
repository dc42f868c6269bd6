// Package tables administers the Iceberg tables of topics, for the command line and the console.
// The brokers write them, and choose their store and catalog.
package tables

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// A Client administers the tables of one cluster. It is safe for concurrent use. Errors name the
// operation, the cause and a remedy, and wrap Kafka's error if there is one.
type Client struct {
	client  *kgo.Client
	timeout time.Duration
}

// New returns a Client. The kgo client stays the caller's, and needs [admin.ClientOptions]. timeout
// is how long a broker may take to respond.
func New(client *kgo.Client, timeout time.Duration) *Client { return &Client{client, timeout} }

// ErrUnsupported says that no broker has tables.
var ErrUnsupported = errors.New("the cluster has no tables: it runs Apache Kafka")

// Modes are the values of [protocol.TableMode]. The first is the default.
var Modes = []string{string(protocol.TableAppend), string(protocol.TableLastValue), string(protocol.TableDebezium), string(protocol.TableCanal)}

// Create creates a table, which a broker then fills from the log start on. With dryRun it only
// checks; UNKNOWN_TOPIC_OR_PARTITION then means that nothing else is wrong.
func (c *Client) Create(ctx context.Context, spec protocol.TableSpec, dryRun bool) (Table, error) {
	created, err := c.create(ctx, &protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: spec, ValidateOnly: dryRun})
	return created.Table, err
}

// A Created table comes with what a sample of its topic gives, whose columns are those of Table.
type Created struct {
	Table
	SampledRecords int        `json:"sampled_records"`
	SampleRows     [][]string `json:"sample_rows,omitempty" doc:"a few rows, with a shortened text for each column"`
	Warnings       []string   `json:"warnings,omitempty" doc:"how the table does not suit its topic"`
	doubts         []string
}

func (c *Client) create(ctx context.Context, req *protocol.AlterTableRequest) (Created, error) {
	const attempts = 6 // a topic that was just created may be unknown yet, or have no leaders
	pause := sleep.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for attempt := 1; ; attempt++ {
		t, preview, err := c.send(ctx, req)
		early := errors.Is(err, kerr.LeaderNotAvailable) || errors.Is(err, kerr.UnknownTopicOrPartition) && (req.Preview || !req.ValidateOnly)
		if !early || attempt == attempts || pause.Wait(ctx) != nil {
			t.Columns = preview.Columns
			return Created{t, preview.Records, preview.Rows, preview.Warnings, preview.Doubts}, err
		}
	}
}

// Update sets a table's settings that can change. The rest of spec must be as it is.
func (c *Client) Update(ctx context.Context, spec protocol.TableSpec, dryRun bool) error {
	_, err := c.alter(ctx, &protocol.AlterTableRequest{Op: protocol.UpdateTable, Spec: spec, ValidateOnly: dryRun})
	return err
}

// Pause stops the writing of a table. One that is paused keeps its cause.
func (c *Client) Pause(ctx context.Context, name string) error {
	_, err := c.alter(ctx, &protocol.AlterTableRequest{Op: protocol.PauseTable, Spec: protocol.TableSpec{Name: name}})
	return err
}

func (c *Client) alter(ctx context.Context, req *protocol.AlterTableRequest) (Table, error) {
	t, _, err := c.send(ctx, req)
	return t, err
}

// send sends a change to the broker with the newest metadata, which knows of earlier changes.
func (c *Client) send(ctx context.Context, req *protocol.AlterTableRequest) (t Table, p protocol.TablePreview, _ error) {
	what := fmt.Sprintf("%s table %s", req.Op, req.Spec.Name)
	views, err := c.askBrokers(ctx, what, req.Spec.Name)
	if err != nil {
		return t, p, err
	}
	broker := c.client.Broker(int(views[0].broker))
	resp, err := c.request(ctx, what, broker, req)
	if err != nil {
		return t, p, err
	}
	return tableOf(&protocol.DescribedTable{Table: resp.Table, HasTopic: true, Writer: -1, Status: protocol.UnknownTableStatus()}), resp.Preview, nil
}

func (c *Client) request(ctx context.Context, what string, broker *kgo.Broker, req *protocol.AlterTableRequest) (*protocol.AlterTableResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	answer, err := broker.Request(ctx, req)
	if err != nil {
		return nil, admin.Failed(what, err, "", "")
	}
	resp := answer.(*protocol.AlterTableResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, admin.Failed(what, err, resp.ErrorMessage, "")
	}
	return resp, nil
}

// Losses returns what a table loses if its spec changes, each as a clause.
func Losses(old, next protocol.TableSpec) (losses []string) {
	switch {
	case next.Upkeep && !old.Upkeep:
		losses = append(losses, "old snapshots of the table begin to expire")
	case next.Upkeep && next.History() < old.History():
		losses = append(losses, "snapshots that were replaced more than "+humanize.ExactMillisInWords(next.History().Milliseconds())+" ago expire")
	}
	if next.RetentionMs != 0 && (old.RetentionMs == 0 || next.RetentionMs < old.RetentionMs) {
		losses = append(losses, "rows that are older than "+humanize.ExactMillisInWords(next.RetentionMs)+" are deleted")
	}
	return losses
}
