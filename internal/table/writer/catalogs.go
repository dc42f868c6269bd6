package writer

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"ottla/internal/table"
	"ottla/internal/table/catalog"
	"ottla/internal/table/datafile"
)

// catalogs finds the catalog entries and the directories of tables. It sends no requests.
type catalogs struct {
	host    table.Host
	clients sync.Map // *catalog.REST by catalog.RESTConfig, so that tables share a token
}

func (c *catalogs) dir(t *table.Definition, location string) (datafile.Dir, error) {
	store, prefix, err := c.host.Stores.Open(t, location)
	return datafile.Dir{Location: location, Store: store, Prefix: prefix}, err
}

func (c *catalogs) entry(t *table.Definition) (catalog.Table, error) {
	if t.Placement.Catalog == "" {
		dir, err := c.dir(t, t.Placement.Location)
		return catalog.Builtin{Dir: dir, Pointer: confirmedPointer{c.host.Controller, t}}, err
	}
	client, err := c.client(t)
	if err != nil {
		return nil, err
	}
	return client.Table(t.Placement.Namespace, t.Spec.Name), nil
}

// client returns that of a table's external catalog.
func (c *catalogs) client(t *table.Definition) (*catalog.REST, error) {
	credentials, err := c.host.Stores.Credentials(t)
	if err != nil {
		return nil, err
	}
	config := catalog.RESTConfig{
		URL: t.Placement.Catalog, Warehouse: t.Placement.Warehouse, HTTP: c.host.HTTP, Token: credentials.Token,
		ClientID: credentials.ClientID, ClientSecret: credentials.ClientSecret, TokenURL: credentials.TokenURL, Scope: credentials.Scope,
		SigV4Region: credentials.SigV4Region, SigV4Service: credentials.SigV4Service,
	}
	client, ok := c.clients.Load(config)
	if !ok {
		fresh, err := catalog.NewREST(config)
		if err != nil {
			return nil, err
		}
		client, _ = c.clients.LoadOrStore(config, fresh)
	}
	return client.(*catalog.REST), nil
}

func (c *catalogs) handler(visible func(*http.Request) []*table.Definition) http.Handler {
	return catalog.NewHandler(func(r *http.Request) (entries []catalog.Entry, _ error) {
		for _, t := range visible(r) {
			dir, err := c.dir(t, t.Placement.Location) // An error fails only the loads of this table.
			entries = append(entries, catalog.Entry{
				Namespace: t.Placement.Namespace, Name: t.Spec.Name, Config: c.host.Stores.ReaderConfig(t),
				Table: catalog.Builtin{Dir: dir, Pointer: knownPointer{t.Pointer, err}},
			})
		}
		return entries, nil
	}, c.host.Logger)
}

// A confirmedPointer is the pointer as the controllers have it.
type confirmedPointer struct {
	controller table.Controller
	table      *table.Definition
}

func (p confirmedPointer) Load(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return p.controller.Pointer(ctx, p.table)
}

func (p confirmedPointer) Swap(ctx context.Context, old, next string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := p.controller.Swap(ctx, p.table, old, next)
	if errors.Is(err, table.ErrConflict) {
		return catalog.ErrConflict
	}
	return err
}

// A knownPointer is the pointer as this broker has it, so queries cost the controllers nothing.
type knownPointer struct {
	location string
	err      error
}

func (p knownPointer) Load(context.Context) (string, error)     { return p.location, p.err }
func (knownPointer) Swap(context.Context, string, string) error { return errors.ErrUnsupported }
