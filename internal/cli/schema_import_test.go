package cli_test

import (
	"testing"

	"ottla/internal/cli"
	"ottla/test/testenv"
)

// Records may have the ids of excluded subjects.
func TestImportReservesIDs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	for _, line := range [][2]string{{`"int"`, "kept"}, {`"long"`, "test-a"}, {`"int"`, ":.eu:test-b"}} {
		from.expect(line[0], "schema register "+line[1]+" - --type avro", cli.ExitDone)
	}
	line := "schema import " + from.broker.SchemaRegistryURL() + " --exclude *test-*"
	to.expect("", line, cli.ExitDone, "^the registry assigns no id up to 2", "^imported 1 version")
	to.expect("", line, cli.ExitDone, "^nothing to import")
	to.expect(`"float"`, "schema register next - --type avro -o json", cli.ExitDone, `"id": 3`)
	to.expect(`"float"`, "schema register :.eu:next - --type avro -o json", cli.ExitDone, `"id": 2`)
}

// The list of subjects lacks those that have only a config.
func TestImportOfSubjectsWithoutVersions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	from.expect(`"int"`, "schema register :.eu:new - --type avro", cli.ExitDone)
	from.expect("", "schema config :.eu:old --set alias=new", cli.ExitDone)
	from.expect("", "schema config planned --set compatibilityLevel=FULL", cli.ExitDone)
	source := from.broker.SchemaRegistryURL()
	to.expect("", "schema import "+source+" --config-of missing", cli.ExitFailed, "it has no config for missing")
	to.expect("", "schema import "+source+" --config-of planned", cli.ExitDone, "^imported 1 version")
	to.expect("", "schema get :.eu:old", cli.ExitDone, "int")
	to.expect("", "schema config planned", cli.ExitDone, "=FULL$")
}
