package demo

import (
	"context"
	"errors"
	"net/url"
	"path"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/tables"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// tableStore returns the URL of a directory that all nodes share.
func (d *Demo) tableStore() string {
	return (&url.URL{Scheme: "file", Path: path.Join("/", filepath.ToSlash(d.dir.path), "tables")}).String()
}

// createTable makes a table of the payments, if this program can write tables.
func (d *Demo) createTable(ctx context.Context) error {
	if table.Registered() == nil {
		return nil
	}
	const timeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client, err := d.client(ctx, shopUser, "demo", admin.ClientOptions(ottla.Version)...)
	if err != nil {
		return err
	}
	defer client.Close()
	spec := protocol.TableSpec{Name: protocol.TableName(PaymentsTopic), Topic: PaymentsTopic, Mode: protocol.TableAppend, IntervalMs: 10_000, Upkeep: true}
	for { // a new cluster may not have finalized ottla.version yet
		_, err := tables.New(client, timeout).Create(ctx, spec, false)
		if !errors.Is(err, kerr.UnsupportedVersion) || sleep.For(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}
