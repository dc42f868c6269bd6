//go:build interop && pipelines

package interop

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	osuser "os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ottla/test/testenv"
)

// A shop is a MariaDB server with a table of orders.
type shop struct {
	port   int
	socket string
}

// startShop starts a server with an empty table.
func startShop(t *testing.T) *shop {
	t.Helper()
	if err := testenv.Debian(t.Context(), "mariadb-server-core", "mariadb-client-core"); err != nil {
		t.Fatal(err)
	}
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	s := &shop{port: freePort(t), socket: filepath.Join(dir, "socket")}
	data := filepath.Join(dir, "data")
	run(t, exec.Command("mariadb-install-db", "--no-defaults", "--datadir="+data, "--user="+me.Username, "--auth-root-authentication-method=normal", "--skip-test-db"))
	server := startProcess(t, exec.Command("mariadbd", "--no-defaults", "--datadir="+data, "--user="+me.Username, "--socket="+s.socket, "--bind-address=127.0.0.1",
		fmt.Sprint("--port=", s.port), "--server-id=1", "--log-bin="+filepath.Join(dir, "binlog"), "--binlog-format=ROW", "--binlog-row-image=FULL",
		"--character-set-server=utf8mb4", "--innodb-buffer-pool-size=64M"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("MariaDB:\n%s", tail(server.errs.String()))
		}
	})
	eventually(t, "the database answers", func() bool {
		return exec.Command("mariadb", "--no-defaults", "-S", s.socket, "-e", "CREATE DATABASE IF NOT EXISTS shop").Run() == nil
	})
	s.sql(t, "CREATE USER cdc@'%' IDENTIFIED BY 'cdc'; GRANT ALL ON *.* TO cdc@'%';"+
		"CREATE TABLE orders (id BIGINT PRIMARY KEY, customer VARCHAR(60), quantity INT, price DECIMAL(10,2), note TEXT)")
	return s
}

// sql runs statements, and returns what they print.
func (s *shop) sql(t *testing.T, statements string) string {
	t.Helper()
	return run(t, exec.Command("mariadb", "--no-defaults", "-N", "--default-character-set=utf8mb4", "-S", s.socket, "shop", "-e", statements))
}

// Each of these changes hundreds of rows with one statement.

func (s *shop) insert(t *testing.T, first, last int) {
	t.Helper()
	s.sql(t, fmt.Sprintf("INSERT INTO orders SELECT seq, CONCAT('客户-', seq %% 97), IF(seq %% 7, seq %% 50, NULL), seq / 4, CONCAT('order ', seq) FROM seq_%d_to_%d", first, last))
}

func (s *shop) update(t *testing.T, quantity, oneIn int) {
	t.Helper()
	s.sql(t, fmt.Sprintf("UPDATE orders SET quantity = %d, note = CONCAT('changed ', id, ' é') WHERE id %% %d = 0", quantity, oneIn))
}

func (s *shop) delete(t *testing.T, oneIn int) {
	t.Helper()
	s.sql(t, fmt.Sprintf("DELETE FROM orders WHERE id %% %d = 1", oneIn))
}

// rows returns the table, a line a row, in the order of the text.
func (s *shop) rows(t *testing.T) []string {
	t.Helper()
	rows := strings.Split(strings.TrimSuffix(s.sql(t, "SELECT id, customer, IFNULL(quantity, '-'), price, note FROM orders"), "\n"), "\n")
	slices.Sort(rows)
	return rows
}

// compareWith searches an index for the note of each row that there ever was. It says how the index
// differs from the table, or nothing.
func (s *shop) compareWith(t *testing.T, index string) string {
	t.Helper()
	if err := request("POST", index+"/_refresh", "", nil); err != nil {
		return err.Error()
	}
	notes := map[string]string{}
	for _, row := range s.rows(t) {
		f := strings.Split(row, "\t")
		notes[f[0]] = f[4]
	}
	const highest, step = 10_000, 500
	missing, stale, deleted := 0, 0, 0
	for first := 1; first <= highest; first += step {
		var searches strings.Builder
		for id := first; id < first+step; id++ {
			fmt.Fprintf(&searches, "{}\n{\"query\": {\"match\": {\"note\": \"%d\"}}}\n", id)
		}
		var answer struct {
			Responses []struct {
				Hits struct {
					Hits []struct {
						Source struct{ Note string } `json:"_source"`
					}
				}
			}
		}
		if err := request("POST", index+"/_msearch", searches.String(), &answer); err != nil {
			return err.Error()
		}
		for i, r := range answer.Responses {
			note, there := notes[fmt.Sprint(first+i)]
			switch hits := r.Hits.Hits; {
			case !there:
				deleted += len(hits)
			case len(hits) != 1:
				missing++
			case hits[0].Source.Note != note:
				stale++
			}
		}
	}
	if missing+stale+deleted == 0 {
		return ""
	}
	return fmt.Sprintf("of %d rows %d are missing and %d are old; %d that were deleted are found", len(notes), missing, stale, deleted)
}

// An order is a row as the systems write it: values are numbers or text.
type order struct{ ID, Customer, Quantity, Price, Note any }

func (o order) String() string {
	var price float64
	fmt.Sscan(fmt.Sprint(o.Price), &price) // Canal writes 4.00 as 4.0
	quantity := o.Quantity
	if quantity == nil {
		quantity = "-"
	}
	return fmt.Sprintf("%v\t%v\t%v\t%.2f\t%v", o.ID, o.Customer, quantity, price, o.Note)
}

// A table is what a topic of changes comes to.
type table struct {
	byID  map[string]order
	seen  map[string]bool
	twice int // changes that were there before
}

func (t *table) rows() []string {
	var rows []string
	for o := range maps.Values(t.byID) {
		rows = append(rows, o.String())
	}
	slices.Sort(rows)
	return rows
}

func (t *table) note(change string) {
	if t.seen[change] {
		t.twice++
	}
	t.seen[change] = true
}

// A format applies a record of a topic of changes to a table.
type format func(t *table, key, value []byte) error

// replay applies all records of a topic in order.
func (p *pipeline) replay(t *testing.T, topic string, apply format) *table {
	t.Helper()
	out := &table{byID: map[string]order{}, seen: map[string]bool{}}
	for _, r := range p.records(t, topic) {
		if err := apply(out, r.Key, r.Value); err != nil {
			t.Fatalf("%s, partition %d, offset %d: %v\n%s", topic, r.Partition, r.Offset, err, r.Value)
		}
	}
	return out
}

func decode(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(into)
}

// debezium applies an envelope with the row after the change, or a tombstone.
func debezium(t *table, key, value []byte) error {
	var row order
	if err := decode(key, &row); err != nil {
		return err
	}
	id := fmt.Sprint(row.ID)
	if value == nil {
		delete(t.byID, id)
		return nil
	}
	var change struct {
		Op     string
		After  *order
		Source struct{ File, Pos, Row any }
	}
	if err := decode(value, &change); err != nil {
		return err
	}
	t.note(fmt.Sprint(change.Source, id, change.Op))
	if change.After == nil {
		delete(t.byID, id)
	} else {
		t.byID[id] = *change.After
	}
	return nil
}

// canal applies a statement's rows of one partition.
func canal(t *table, _, value []byte) error {
	var change struct {
		IsDDL bool `json:"isDdl"`
		Table string
		Type  string
		Data  []order
	}
	if err := decode(value, &change); err != nil || change.IsDDL || change.Table != "orders" {
		return err
	}
	for _, row := range change.Data {
		if id := fmt.Sprint(row.ID); change.Type == "DELETE" {
			delete(t.byID, id)
		} else {
			t.byID[id] = row
		}
	}
	return nil
}
