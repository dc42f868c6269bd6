package node

import (
	"context"
	"net/http"

	"ottla/internal/broker/lifecycle"
	"ottla/internal/broker/tablehost"
	"ottla/internal/table"
)

func (b *brokerRole) startTables(context.Context) (service, error) {
	n := b.node
	engine := n.options.Tables
	if engine == nil {
		engine = table.Registered()
	}
	b.Tables = tablehost.New(tablehost.Options{
		NewEngine: engine, View: n.view, Replicas: b.Replicas, Schemas: b.Schemas, FS: n.options.FS, Store: n.options.Store,
		Authorize: n.authorizer.Allows, Controllers: n.controllers, BrokerEpoch: b.lifecycle.Epoch, Barrier: n.dirs.Confirmer.Barrier,
		CallBroker: n.peers.CallBroker, ListOffsets: b.handlers.ListOffsets, Dial: n.peers.DialForeign, Logger: n.loggers.Named("table"),
	})
	return service{apply: b.Tables.Apply, close: bounded("the tables", b.Tables.Close)}, nil
}

// ServeTableCatalog serves the built-in Iceberg catalog, whose paths begin with /v1/. The caller
// has authenticated the request, and put its session into the context. Only a broker in service has
// the metadata for that; other nodes respond with status 503.
func (n *Node) ServeTableCatalog(w http.ResponseWriter, r *http.Request) {
	if state := n.state(); state != lifecycle.StateRunning && state != lifecycle.StateControlledShutdown {
		http.Error(w, "this node is not a broker in service; use the catalog of another node", http.StatusServiceUnavailable)
		return
	}
	n.broker.Tables.ServeHTTP(w, r)
}
