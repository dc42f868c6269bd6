package cli_test

import (
	"testing"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// clockID matches the line of a registration whose id no registry has reached by counting.
const clockID = `has the id \d{9,10}$`

func TestTopicCopyGuardsSchemaIDs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, empty, other := startRegistry(t), startRegistry(t), startRegistry(t)
	source.expect("", "topic create sales", cli.ExitDone)
	source.expect(`"long"`, "schema register sales-value - --type avro", cli.ExitDone)
	source.expect("7\n", "produce sales --value-schema topic", cli.ExitDone)

	source.expect("", "topic copy sales local", cli.ExitDone)
	source.expect(`"int"`, "schema register next-value - --type avro", cli.ExitDone, "has the id 2$")

	source.expect("", "topic copy sales sales --to-bootstrap-server "+empty.broker.Addr(), cli.ExitDone)
	empty.expect(`"int"`, "schema register next-value - --type avro", cli.ExitDone, clockID)

	other.expect(`"int"`, "schema register own-value - --type avro", cli.ExitDone, "has the id 1$")
	toOther := "topic copy sales sales --to-bootstrap-server " + other.broker.Addr()
	source.expect("", toOther, cli.ExitFailed, "schema id 1, which is another schema at the destination .*--trust-schema-ids")
	source.expect("", toOther+" --trust-schema-ids", cli.ExitDone, "^copied 1 record")

	same := startRegistry(t)
	same.expect(`"long"`, "schema register sales-value - --type avro", cli.ExitDone)
	source.expect("", "topic copy sales sales --to-bootstrap-server "+same.broker.Addr(), cli.ExitDone, "^copied 1 record")
}

func TestTierRestoreGuardsSchemaIDs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	old := startTiered(t, dir, 1)
	old.fill("events", "-c local.retention.ms=100")
	old.awaitUploaded("events")
	restore := "tier restore file://" + dir + " --yes --lost-cluster " + old.id()
	old.stop()

	n := registryNode{t, startBroker(t, ottla.Config{Properties: map[string]string{
		"ottla.schema.registry.listener": "127.0.0.1:0", "remote.log.storage.system.enable": "true", "ottla.remote.url": "file://" + dir,
		"rlmm.config.remote.log.metadata.topic.replication.factor": "1", "rlmm.config.remote.log.metadata.topic.min.isr": "1",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	}})}
	n.expect(`"int"`, "schema register own-value - --type avro", cli.ExitDone, "has the id 1$")
	n.expect("", restore, cli.ExitFailed, "the schema registry has schemas.*--trust-schema-ids")
	n.expect("", restore+" --trust-schema-ids", cli.ExitDone, "^events ")
	n.expect(`"long"`, "schema register next-value - --type avro", cli.ExitDone, clockID)
}

func TestChangeOfScaleNamesTheWayRound(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := startRegistry(t)
	const decimal, register = `{"type":"bytes","logicalType":"decimal","precision":12,"scale":`, "schema register prices-value - --type avro"
	n.expect(decimal+"2}", register, cli.ExitDone)
	n.expect(decimal+"4}", "schema check prices-value - --type avro", cli.ExitCondition, "UNIT_CHANGED", "ottla schema config prices-value --compatibility NONE")
	n.expect("", "schema config prices-value --compatibility NONE", cli.ExitDone)
	n.expect(decimal+"4}", register, cli.ExitDone, "version 2")
}
