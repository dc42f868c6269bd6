//go:build slow

package system

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/declare"
	"ottla/internal/admin/schemas"
	"ottla/internal/schema"
)

// checkSchemaCommands has commands meet names that stand for another schema than they seem to:
// aliases, and the same subject or id in another context. It copies the schemas to the "other"
// cluster, which must have none.
func checkSchemaCommands(r *run, s step) {
	u, other := r.newSchemaUser(), r.runOf(s.text("other")).newSchemaUser()
	defer u.close()
	defer other.close()
	u.checkAliases(other)
	u.checkContexts()
}

func (u *schemaUser) setAlias(alias, target string) {
	u.expect("make "+alias+" an alias", u.registry.SetConfig(u.ctx, alias, schemas.Config{Alias: target}))
}

// plan returns what `ottla apply` would do for a file.
func (u *schemaUser) plan(file []byte) (*declare.Plan, error) {
	files, err := declare.Load([]string{"-"}, bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return declare.NewPlan(u.ctx, declare.NewCluster(u.kafka, registryTimeout), files, declare.Options{})
}

// checkAliases makes a referenced subject an alias. No command may then take its target for it.
func (u *schemaUser) checkAliases(other *schemaUser) {
	side := func(symbols string) string { return `{"type":"enum","name":"Side","symbols":[` + symbols + `]}` }
	hidden := u.register("old", schema.Avro, side(`"BUY","SELL"`))
	u.register("new", schema.Avro, side(`"SELL","BUY"`))
	trades := u.register("trades-value", schema.Avro, `["null","Side"]`, schemas.Reference{Name: "Side", Subject: "old", Version: 1})
	trade := &kgo.Record{Topic: "trades", Value: u.encode(trades, `"BUY"`)}
	u.setAlias("old", "new")
	u.expectPrinted(trade, `"BUY"`)

	if plan, err := u.plan(fmt.Appendf(nil, "{version: 1, schemas: {old: {versions: [{type: avro, schema: '%s'}]}}}", side(`"SELL","BUY","HOLD"`))); err == nil {
		_ = plan.Apply(u.ctx) // the check below sees what it has done
	}
	_ = u.registry.Delete(u.ctx, "old", 0, false) // likewise
	if numbers, err := u.registry.Numbers(u.ctx, "new", false); len(numbers) != 1 {
		u.fail("alias", "commands for old have left its target with the versions %v, error %v", numbers, err)
	}

	exported, _, err := declare.Export(u.ctx, declare.NewCluster(u.kafka, registryTimeout), []string{"schemas"})
	if err == nil {
		_, err = other.plan(exported)
	}
	u.expect("apply the export to another cluster", err)
	u.setAlias("deals-value", "trades-value")
	purged := u.register("purged", schema.Avro, `"bytes"`)
	u.expect("delete a schema", u.registry.Delete(u.ctx, "purged", 0, true))
	plan, err := schemas.PlanImport(u.ctx, u.registry, other.registry, schemas.ImportOptions{})
	if err == nil {
		err = plan.Apply(u.ctx, func(int) {})
	}
	if err == nil {
		_, err = other.registry.ByID(u.ctx, hidden.ID, "")
	}
	u.expect("import the schemas into another cluster", err)
	other.expectPrinted(trade, `"BUY"`)
	if v, err := other.registry.Version(u.ctx, "deals-value", 1); v.ID != trades.ID {
		u.fail("alias", "after the import, an alias without versions of its own has the id %d, error %v; want %d", v.ID, err, trades.ID)
	}
	if next := other.register("next", schema.Avro, `"float"`); next.ID <= purged.ID {
		u.fail("two-schemas", "after the import a schema gets the id %d, although the source has assigned %d", next.ID, purged.ID)
	}
}

// checkContexts has records name schemas of a context, whose ids and subjects the default context
// has too.
func (u *schemaUser) checkContexts() {
	order := func(field string) string {
		return `{"type":"record","name":"Order","fields":[{"name":"` + field + `","type":"int"}]}`
	}
	withHeader := func(topic string, id, value []byte) *kgo.Record {
		return &kgo.Record{Topic: topic, Value: value[len(schema.AppendNumber(nil, 1)):], Headers: []kgo.RecordHeader{{Key: schema.ValueHeader, Value: id}}}
	}
	u.register("refunds-order", schema.Avro, order("euros"))
	u.register(":.eu:refunds-order", schema.Avro, order("cents"))
	list := u.register(":.eu:refunds-value", schema.Avro, `{"type":"array","items":"Order"}`, schemas.Reference{Name: "Order", Subject: "refunds-order", Version: 1})
	guid, err := schema.ParseGUID(list.GUID)
	const text = `[{"cents":7}]`
	value := u.encode(list, text)
	if u.expect("read a GUID", err); u.ctx.Err() != nil {
		return
	}
	u.expectPrinted(withHeader("refunds", append([]byte{1}, guid[:]...), value), text)
	u.expectPrinted(withHeader("refunds", schema.AppendNumber(nil, list.ID), value), text)

	u.setAlias("returns-value", "refunds-value")
	u.expectVerdict(u.createValidated("returns"), value, true)
}
