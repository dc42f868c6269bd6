// Package writer writes the Apache Iceberg tables of one broker. It is the Engine of package table.
//
// Each table has a runner, which holds little more than offsets. When the topic has new records,
// the runner takes a slot of the budget for one cycle: it loads the table, has a reader pass
// records to a sink, commits the sink's files, and frees all buffers. Package table/state decides
// what is committed. Read cycle.go first; docs/explain/tables.md has the reasons.
package writer

import (
	"context"
	"net/http"
	"sync"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/base/sysinfo"
	"ottla/internal/table"
)

type engine struct {
	host     table.Host
	budget   *budget
	catalogs *catalogs
	assigned chan struct{} // wakes Run

	mu struct {
		sync.Mutex
		tables map[string]*assigned // by id
	}
}

// assigned is a table of this broker. Its status outlives changes of the definition.
type assigned struct {
	table.Assignment
	status *status
	steps  duty.Task // of its runner
}

// New is a [table.NewEngine].
func New(host table.Host) table.Engine {
	_, cores := sysinfo.CPU()
	return &engine{host: host, budget: newBudget(host.Memory, cores), catalogs: &catalogs{host: host}, assigned: make(chan struct{}, 1)}
}

func (e *engine) Assign(all []table.Assignment) {
	tables := make(map[string]*assigned, len(all))
	e.mu.Lock()
	for _, a := range all {
		switch old := e.mu.tables[a.ID]; {
		case old == nil:
			tables[a.ID] = &assigned{Assignment: a, status: newStatus()}
		case old.Version == a.Version && old.Partitions == a.Partitions && old.Tiered == a.Tiered && old.DeleteRetention == a.DeleteRetention:
			tables[a.ID] = old // Only the pointer may differ, and each cycle loads that.
		default:
			tables[a.ID] = &assigned{Assignment: a, status: old.status}
		}
	}
	e.mu.tables = tables
	e.mu.Unlock()
	sleep.Wake(e.assigned)
}

// tables returns a map that is never modified.
func (e *engine) tables() map[string]*assigned {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.tables
}

// Run replaces a runner whose assignment has changed. It does not wait for the old one: they are
// two writers like any others.
func (e *engine) Run(ctx context.Context) {
	var runners sync.WaitGroup
	defer runners.Wait()
	running := map[*assigned]context.CancelFunc{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.assigned:
		}
		tables := e.tables()
		for a, stop := range running {
			if tables[a.ID] != a {
				stop()
				delete(running, a)
			}
		}
		for _, a := range tables {
			if running[a] == nil {
				running[a] = e.start(ctx, a, &runners)
			}
		}
	}
}

func (e *engine) start(ctx context.Context, a *assigned, runners *sync.WaitGroup) context.CancelFunc {
	ctx, stop := context.WithCancel(ctx)
	j := e.newJob(a.Assignment, a.status)
	runners.Go(func() { (&runner{job: j, siblings: e.jobs}).run(ctx, &a.steps) })
	if a.Spec.Upkeep && !a.IsPaused() {
		runners.Go(func() { sweepRegularly(ctx, j) })
	} else {
		a.status.setUpkeep(sweeping, nil)
	}
	return stop
}

func (e *engine) newJob(a table.Assignment, s *status) *job {
	return &job{host: e.host, budget: e.budget, catalogs: e.catalogs, table: a, status: s, logger: e.host.Logger.With("table", a.Spec.Name)}
}

// jobs returns one for each table of this broker.
func (e *engine) jobs() (all []*job) {
	for _, a := range e.tables() {
		all = append(all, e.newJob(a.Assignment, a.status))
	}
	return all
}

func (e *engine) Status(id string) (table.Status, bool) {
	if a := e.tables()[id]; a != nil {
		s, known := a.status.report()
		a.status.census.fill(&s, allowance(a.Assignment))
		return s, known
	}
	return table.Status{}, false
}

func (e *engine) Needed(t *table.Definition) []int64 {
	if a := e.tables()[t.ID]; a != nil && a.Version == t.Version {
		return a.status.needed(a.Assignment)
	}
	return nil
}

func (e *engine) Due() (due []duty.Work) {
	for _, a := range e.tables() {
		if !a.IsPaused() {
			due = append(due, a.steps.Work(duty.Table, a.Spec.Name, a.Spec.Interval()))
		}
	}
	return due
}

func (e *engine) Catalog(visible func(*http.Request) []*table.Definition) http.Handler {
	return e.catalogs.handler(visible)
}
