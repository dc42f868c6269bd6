//go:build slow

package acceptance

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/rows"
)

// This file has the Iceberg tables of dataContents and of incidents.

// A tableHistory is the records of a table's topic, as for produceHourly. Table and topic have the
// same name. The release gets the first records, and today's code the later ones.
type tableHistory struct {
	name, mode           string
	first, later         []string
	column               string // that awaitRows shows
	firstRows, laterRows string
}

func appendedTable(name string) tableHistory {
	return tableHistory{name, "append", []string{"a=x", "b=y"}, []string{"a=z"}, rows.RawColumn, "0:x 1:y", "0:x 1:y 2:z"}
}

// tableHistories has one table of each mode. Today's code changes a row that the release wrote.
var tableHistories = []tableHistory{
	appendedTable("appended"),
	{"last_values", "last-value", []string{"a=x", "b=y", "c=w"}, []string{"a=z", "c"}, rows.RawColumn, "0:x 1:y 2:w", "1:y 3:z"},
	{"debezium", "debezium", []string{debeziumChange("c", 1, "x"), debeziumChange("c", 2, "y")}, []string{debeziumChange("u", 1, "z")}, "v", "0:x 1:y", "1:y 2:z"},
	{"canal", "canal", []string{canalChange("INSERT", 1, "x"), canalChange("INSERT", 2, "y")}, []string{canalChange("UPDATE", 1, "z")}, "v", "0:x 1:y", "1:y 2:z"},
}

// debeziumChange returns key=value for a row of the columns id and v.
func debeziumChange(op string, id int, v string) string {
	const idField = `{"type":"int32","optional":false,"field":"id"}`
	const row = `{"type":"struct","fields":[` + idField + `,{"type":"string","optional":true,"field":"v"}],"optional":true,"field":`
	return fmt.Sprintf(`{"schema":{"type":"struct","fields":[`+idField+`]},"payload":{"id":%d}}=`+
		`{"schema":{"type":"struct","fields":[`+row+`"before"},`+row+`"after"},{"type":"string","field":"op"}]},`+
		`"payload":{"before":null,"after":{"id":%[1]d,"v":%q},"op":%q}}`, id, v, op)
}

// canalChange is debeziumChange for Canal.
func canalChange(kind string, id int, v string) string {
	return fmt.Sprintf(`={"database":"shop","table":"orders","type":%q,"isDdl":false,"es":1000,"ts":1000,"pkNames":["id"],`+
		`"mysqlType":{"id":"int","v":"text"},"data":[{"id":"%d","v":%q}],"old":[{}]}`, kind, id, v)
}

func (h tableHistory) write(t *testing.T, n *dataNode) {
	t.Helper()
	produceHourly(n.create(t, h.name), h.name, h.first...)
	n.run(t, "table", "create", h.name, "--mode", h.mode, "--interval", "1s", "--yes")
	h.awaitRows(t, n, h.firstRows)
}

func (h tableHistory) produceLater(t *testing.T, n *dataNode) {
	t.Helper()
	w := dial(t, n.address)
	w.awaitLeader(h.name)
	produceHourly(w, h.name, h.later...)
}

// A describedTable is a part of what `ottla table describe` prints.
type describedTable struct {
	State, Cause, Location string
	MetadataLocation       string `json:"metadata_location"`
}

func (h tableHistory) describe(t *testing.T, n *dataNode) (d describedTable) {
	t.Helper()
	must(t, askJSON(t, n.address, &d, "table", "describe", h.name))
	return d
}

func (h tableHistory) awaitPause(t *testing.T, n *dataNode, cause string) {
	t.Helper()
	await(t, "paused "+cause, func() string {
		d := h.describe(t, n)
		return words(d.State, d.Cause)
	})
}

// awaitRows waits until the table's current files have these rows, as offset:column.
func (h tableHistory) awaitRows(t *testing.T, n *dataNode, want string) {
	t.Helper()
	await(t, want, func() string {
		d := h.describe(t, n)
		found, err := h.readRows(t, n, d)
		if err != nil {
			return words(d, err)
		}
		slices.Sort(found)
		return strings.Join(found, " ")
	})
}

func (h tableHistory) readRows(t *testing.T, n *dataNode, d describedTable) (found []string, _ error) {
	path := strings.Replace(strings.TrimPrefix(d.Location, "file://"), portableRoot, n.root, 1)
	dir := datafile.Dir{Location: d.Location, Store: objstore.NewDirectory(vfs.OS, filepath.FromSlash(path))}
	text, err := format.ReadFile(t.Context(), dir, d.MetadataLocation)
	if err != nil {
		return nil, err
	}
	m, err := format.Parse(d.MetadataLocation, text)
	if err != nil {
		return nil, err
	}
	schema, err := m.Schema()
	if err != nil {
		return nil, err
	}
	add := func(row typed.Value) error {
		found = append(found, fmt.Sprintf("%d:%s", row.Items[schema.Index(rows.OffsetColumn)].Int, row.Items[schema.Index(h.column)].Bytes))
		return nil
	}
	for file, err := range format.Files(t.Context(), dir, m) {
		if err == nil {
			err = datafile.Scan(t.Context(), dir, file, schema, add)
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// pausedTable has paused by itself, since its third record was deleted before it was read.
var pausedTable = appendedTable("paused")

// writeTables leaves tableHistories and pausedTable in the store of tiered storage.
func writeTables(t *testing.T, n *dataNode) {
	for _, h := range tableHistories {
		h.write(t, n)
	}
	pausedTable.write(t, n)
	n.run(t, "table", "pause", pausedTable.name)
	pausedTable.awaitPause(t, n, "user")
	produceHourly(dial(t, n.address), pausedTable.name, "c=trimmed", "d=kept")
	n.run(t, "topic", "trim", pausedTable.name, "--offset", "3", "--yes")
	n.run(t, "table", "resume", pausedTable.name)
	pausedTable.awaitPause(t, n, "gap")
}

// checkTables checks that each table continues at its offsets, so that it has no record twice.
func checkTables(t *testing.T, n *dataNode) {
	skipWithoutPortableRoot(t)
	for _, h := range tableHistories {
		h.awaitRows(t, n, h.firstRows)
		h.produceLater(t, n)
	}
	pausedTable.awaitPause(t, n, "gap")
	n.run(t, "table", "resume", pausedTable.name, "--accept-gap", "--yes")
	pausedTable.awaitRows(t, n, "0:x 1:y 3:kept")
	for _, h := range tableHistories {
		h.awaitRows(t, n, h.laterRows)
	}
}

// One table is in the default directory of a lone node, and one in ottla.table.store.url.
var besideTable, sharedTable = appendedTable("beside"), appendedTable("shared")

func writeTableStores(t *testing.T, s site) {
	s = s.with("log.dirs=ROOT/data")
	n := s.start(t)
	besideTable.write(t, n)
	n.stop(t)
	n = s.with("ottla.table.store.url=file://ROOT/lake").start(t)
	sharedTable.write(t, n)
	n.kill()
}

// checkTableStores names no store, as a table keeps the one that it was created in.
func checkTableStores(t *testing.T, s site) {
	skipWithoutPortableRoot(t)
	n := s.start(t)
	tables := []tableHistory{besideTable, sharedTable}
	for _, h := range tables {
		h.produceLater(t, n)
	}
	for _, h := range tables {
		h.awaitRows(t, n, h.laterRows)
		resp, body := n.request(t, http.MethodGet, "/iceberg/v1/namespaces/ottla/tables/"+h.name)
		if location := h.describe(t, n).Location; resp.StatusCode != http.StatusOK || !strings.Contains(body, location) {
			t.Errorf("the catalog lacks the table at %s: %s: %s", location, resp.Status, body)
		}
	}
}

// rebuiltTable was rebuilt after its first record had been trimmed. rebuildingTable is in a
// rebuild, whose branch has one row.
var (
	rebuiltTable    = tableHistory{"rebuilt", "last-value", []string{"a=x", "b=y", "c=w"}, []string{"d=z", "c"}, rows.RawColumn, "0:x 1:y 2:w", "1:y 3:z"}
	rebuildingTable = tableHistory{"rebuilding", "debezium", []string{debeziumChange("c", 1, "x"), debeziumChange("c", 2, "y")},
		[]string{debeziumChange("c", 3, "z")}, "v", "0:x 1:y", "2:w 3:z"}
)

func writeRebuilds(t *testing.T, s site) {
	n := s.with("ottla.table.store.url=file://ROOT/lake").start(t)
	rebuiltTable.write(t, n)
	n.run(t, "topic", "trim", rebuiltTable.name, "--offset", "1", "--yes")
	n.run(t, "table", "rebuild", rebuiltTable.name, "--yes")
	rebuiltTable.awaitRows(t, n, "1:y 2:w")

	rebuildingTable.write(t, n)
	n.run(t, "table", "rebuild", rebuildingTable.name, "--yes")
	produceHourly(dial(t, n.address), rebuildingTable.name, debeziumChange("r", 1, "w"))
	await(t, "true", func() string {
		current := strings.TrimPrefix(rebuildingTable.describe(t, n).MetadataLocation, "file://"+portableRoot)
		return words(strings.Contains(readText(t, s.path(current)), `"ottla-rebuild"`))
	})
	n.kill()
}

func checkRebuilds(t *testing.T, s site) {
	skipWithoutPortableRoot(t)
	n := s.start(t)
	rebuiltTable.produceLater(t, n)
	rebuildingTable.produceLater(t, n)
	rebuiltTable.awaitRows(t, n, rebuiltTable.laterRows)
	rebuildingTable.awaitRows(t, n, rebuildingTable.firstRows)
	n.run(t, "table", "rebuild", rebuildingTable.name, "--finish", "--yes")
	rebuildingTable.awaitRows(t, n, rebuildingTable.laterRows)
}
