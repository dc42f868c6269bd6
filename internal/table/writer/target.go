package writer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/table/catalog"
	"ottla/internal/table/change"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/rows"
	"ottla/internal/table/sample"
	"ottla/internal/table/state"
	"ottla/internal/table/upkeep"
)

const (
	// ownerKey is the table property with [state.Owner].
	ownerKey = "ottla.owner"
	// catalogTimeout bounds one load, creation or commit, with its requests to the store.
	catalogTimeout = time.Minute
	// maxSnapshots bounds a history that a user has set. The longest has 1,000 intervals, each with
	// one and a half cycles, and their upkeep.
	maxSnapshots = 2000
)

var errRefusedCommit = errors.New("the commit was not accepted")

// A target is the Iceberg table of a job, while that holds a slot. It is for one goroutine.
type target struct {
	*job
	pacer    *pacer
	metadata *format.Metadata // nil if the table does not exist
	dir      datafile.Dir     // paced; set only if the table is the job's own
	sample   *sample.Sample   // see sampled
	stage    *format.Metadata // during a rebuild, the view of metadata that a cycle builds on
}

func newTarget(j *job) *target { return &target{job: j, pacer: &pacer{budget: j.budget}} }

func (t *target) owner() string { return state.Owner(t.host.ClusterID, t.table.Definition) }

func (t *target) stored() state.Stored {
	m := t.metadata
	if m == nil {
		return state.Stored{}
	}
	p := m.Progress()
	_, files, _ := m.Totals()
	probed := p.Committed == "" && files == 0 // see tryStage
	return state.Stored{
		Exists: true, Owner: m.Properties[ownerKey], Current: p.Current, Committed: p.Committed, HasSnapshot: m.Current() != nil && !probed,
		Staged: m.StageProgress(),
	}
}

// call sends a request to the catalog, and adopts the version of the table that it returns.
func (t *target) call(ctx context.Context, request func(context.Context, catalog.Table) (*format.Metadata, error)) error {
	entry, err := t.catalogs.entry(t.table.Definition)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	m, err := request(ctx, entry)
	if err != nil {
		return err
	}
	if t.metadata = m; m.Properties[ownerKey] != t.owner() {
		return nil
	}
	if t.dir, err = t.catalogs.dir(t.table.Definition, m.Location); err != nil {
		return err
	}
	t.dir.Store = pacedStore{guardedStore{t.dir.Store, t.job}, t.pacer}
	return nil
}

// load gets the current version. A table that does not exist is no error.
func (t *target) load(ctx context.Context) error {
	t.metadata = nil
	err := t.call(ctx, func(ctx context.Context, entry catalog.Table) (*format.Metadata, error) { return entry.Load(ctx) })
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return fmt.Errorf("load the table: %w", err)
	}
	return nil
}

// publishStatus shows the version that was last loaded or committed.
func (t *target) publishStatus() {
	if t.metadata != nil && t.metadata.Properties[ownerKey] == t.owner() {
		t.status.sawTable(t.metadata)
		t.status.setConnector(connectorFacts(t))
	}
}

// create creates a table that load has not found, unless a user has dropped it.
func (t *target) create(ctx context.Context) error {
	if dropped, err := t.wasDropped(ctx); err != nil {
		return fmt.Errorf("list the table's location: %w", err)
	} else if dropped {
		return state.Incidentf(protocol.TableForeign, "the table was dropped or renamed in its catalog")
	}
	return t.createEntry(ctx)
}

// definition returns that of the table before its first record.
func (t *target) definition() format.Definition {
	d := format.Definition{Location: t.table.Placement.Location, Properties: map[string]string{ownerKey: t.owner()}}
	if t.keyed() {
		d.Schema, _ = change.NewSchema()
	} else {
		d.Schema, _ = rows.AppendSchema()
		d.DayColumn = rows.TimestampColumn
	}
	return d
}

// createEntry returns an error that wraps table.ErrNotAdmitted if the catalog is unfit.
func (t *target) createEntry(ctx context.Context) error {
	d := t.definition()
	t.metadata = nil
	err := t.call(ctx, func(ctx context.Context, entry catalog.Table) (*format.Metadata, error) { return entry.Create(ctx, d) })
	switch {
	case t.metadata != nil && t.table.Placement.Catalog != "":
		return t.checkCreated(ctx, err)
	case err != nil:
		return fmt.Errorf("create the table: %w", err)
	}
	return nil
}

// wasDropped looks for traces of a table that its catalog lacks. ottla writes no file before an
// external catalog has the table, and the built-in catalog drops none.
func (t *target) wasDropped(ctx context.Context) (bool, error) {
	if t.table.Placement.Catalog == "" {
		return false, nil
	}
	dir, err := t.catalogs.dir(t.table.Definition, t.table.Placement.Location)
	if err != nil {
		return false, err
	}
	for object, err := range dir.Store.List(ctx, dir.ListPrefix()) {
		if _, ours := datafile.Created(object.Name); err != nil || ours {
			return ours, err
		}
	}
	return t.status.hasExisted(), nil
}

// expired returns the snapshots that the next commit removes.
func (t *target) expired() []int64 {
	if !t.table.Spec.Upkeep {
		return nil
	}
	var r upkeep.Retention
	if t.table.Spec.HistoryMs != 0 {
		r = upkeep.Retention{MaxAge: t.table.Spec.History(), MaxSnapshots: maxSnapshots}
	}
	return upkeep.Expired(t.metadata, r, time.Now())
}

// addSnapshot commits a change. After an error the target must be loaded again.
func (t *target) addSnapshot(ctx context.Context, c format.Change) error {
	c.Expire = t.expired()
	var commit format.Commit
	err := t.pacer.compute(ctx, func() (err error) {
		commit, err = format.Prepare(ctx, t.dir, t.metadata, c)
		return err
	})
	if err != nil {
		t.discard(ctx, c.Added)
		return fmt.Errorf("prepare a commit: %w", err)
	}
	before := t.metadata
	if err := t.commit(ctx, commit); err != nil {
		return err
	}
	if c.Stage == nil {
		t.status.census.committed(before, t.metadata, c, t.countRows(c.Schema, c.Added...))
	}
	return nil
}

// commit makes one attempt. Whatever the error, the commit may have happened, so its files stay.
func (t *target) commit(ctx context.Context, c format.Commit) error {
	err := t.send(ctx, c)
	if errors.Is(err, catalog.ErrRefused) {
		return fmt.Errorf("%w: %w", errRefusedCommit, err)
	}
	if err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	t.publishStatus()
	return nil
}

func (t *target) send(ctx context.Context, c format.Commit) error {
	return t.call(ctx, func(ctx context.Context, entry catalog.Table) (*format.Metadata, error) {
		return entry.Commit(ctx, t.metadata, c)
	})
}

// discard deletes files that no catalog was told of. What remains is left to the sweep.
func (t *target) discard(ctx context.Context, files []datafile.File) {
	for _, f := range files {
		if t.dir.Delete(ctx, f.Location) != nil {
			return
		}
	}
}
