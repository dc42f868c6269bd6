//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/table"
	"ottla/internal/table/writer"
)

// The faults of a commit to the built-in catalog, as one machine sees it.
const (
	catalogDown     = iota // the request is lost
	catalogSilent          // the response is lost
	catalogLate            // the request arrives after the writer has given up
	catalogRepeated        // a commit that succeeds reports a conflict, as if a proxy had repeated it
	catalogFull            // the rest of the tables' disk is reserved
	catalogFaults
)

var catalogFaultNames = []string{catalogDown: "down", catalogSilent: "silent", catalogLate: "late", catalogRepeated: "repeated", catalogFull: "full"}

var errCatalog = errors.New("injected failure of the catalog")

func drawCatalogFault(d *draw) string {
	return fmt.Sprintf("node=%s is=%s for=%v", pick(d, "brokers", "brokers", d.node()), pick(d, "silent", pick(d, catalogFaultNames...), "late"), d.span())
}

// breakCatalog makes the catalog what "is" says for some nodes: one of catalogFaultNames.
func breakCatalog(r *run, s step) {
	defer r.beginFault()()
	fault := slices.Index(catalogFaultNames, s.text("is"))
	r.history.update(func() { r.history.fullTableDisk = r.history.fullTableDisk || fault == catalogFull })
	for _, m := range r.targets(s, "node") {
		defer m.count(&m.faults.catalog[fault])()
	}
	r.sleep(s.duration("for"))
}

// tableEngine returns the real engine of a process, whose commits meet the machine's faults.
func (m *machine) tableEngine(p *process) table.NewEngine {
	return func(host table.Host) table.Engine {
		host.Controller = faultyCatalog{host.Controller, m, p}
		host.Stores = fillingStores{host.Stores, m, p}
		return writer.New(host)
	}
}

// fillingStores have no space to spare during the fault catalogFull.
type fillingStores struct {
	table.Stores
	machine *machine
	process *process
}

func (s fillingStores) Space(*table.Definition) (table.Space, bool) {
	faults, err := s.machine.proceed(s.process)
	return table.Space{Short: true}, err == nil && faults.catalog[catalogFull] > 0
}

type faultyCatalog struct {
	table.Controller
	machine *machine
	process *process
}

func (c faultyCatalog) Swap(ctx context.Context, t *table.Definition, old, next string) error {
	faults, err := c.machine.proceed(c.process)
	switch {
	case err != nil:
		return err
	case faults.catalog[catalogDown] > 0:
		return errCatalog
	case faults.catalog[catalogLate] > 0:
		c.machine.cluster.running.Go(func() { c.swapLate(t, old, next) })
		return errCatalog
	}
	err = c.Controller.Swap(ctx, t, old, next)
	switch {
	case faults.catalog[catalogSilent] > 0:
		return errCatalog
	case faults.catalog[catalogRepeated] > 0 && err == nil:
		return table.ErrConflict
	}
	return err
}

// swapLate commits before, during or after the writer's next cycle.
func (c faultyCatalog) swapLate(t *table.Definition, old, next string) {
	delay := pick(args{time.Now().String()}.rand(), 500*time.Millisecond, time.Second+2*c.machine.cluster.rtt, 2500*time.Millisecond)
	ctx, cancel := context.WithTimeout(c.process.ctx, delay+requestTimeout)
	defer cancel()
	if sleep.For(ctx, delay) == nil {
		_ = c.Controller.Swap(ctx, t, old, next) // nobody waits for the response
	}
}
