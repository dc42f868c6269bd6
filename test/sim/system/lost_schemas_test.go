//go:build slow

package system

import (
	"context"
	"maps"

	"ottla/internal/admin/backup"
	restores "ottla/internal/admin/restore"
)

// restoreSchemas takes a backup, loses the cluster, and runs `ottla restore` for the schemas. The
// registrations after the backup are lost, but their ids must never name other schemas. No other
// client may run meanwhile.
//
//	times  how often the cluster is lost, and the same backup restored
//	for    how long each cluster lives
func restoreSchemas(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	var b *backup.Backup
	if c.retry("take a backup", func() (err error) { b, err = c.takeBackup(); return err }) != nil {
		return
	}
	inNewContext := map[int32]string{} // the name of the schema of each id
	register := func() {
		_, _ = c.registerNew() // the history has its id
		name := c.newName()
		id, _, err := c.assignID(":.new:"+name, name)
		if other := inNewContext[id]; err == nil && other != "" {
			c.fail("two-schemas", "in a context that the backup lacks, schema %s gets the id %d, which %s has had", name, id, other)
		}
		inNewContext[id] = name
	}
	for range s.int("times") {
		register()
		r.sleep(s.duration("for"))
		endFault := r.beginFault()
		r.loseCluster()
		endFault()
		_ = c.withRestorer(func(ctx context.Context, r *restores.Restorer) error {
			plan, err := r.PlanCluster(ctx, b, nil, func(note string) { c.logf("restore: %s", note) })
			if err != nil {
				return err
			}
			return plan.Apply(ctx)
		})
	}
	register()
}

// inheritSchemas registers a schema in a cluster that has failed over "from" another, with
// follow=schemas. It must get no id that the source has assigned, copied or not. The audit then
// expects it here, and the source's first schema.
func inheritSchemas(r *run, s step) {
	source := r.runOf(s.text("from"))
	r.schemas = get(source.history, func() *schemaHistory {
		from := source.schemas
		return &schemaHistory{names: from.names, byID: maps.Clone(from.byID), kept: []registered{from.kept[0]}}
	})
	c := r.newSchemaClient(s.args)
	defer c.close()
	if added, err := c.registerNew(); err == nil {
		c.keep(added)
	}
}
