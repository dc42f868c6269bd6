package writer

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/protocol"
	"ottla/internal/table"
)

const connectValue = `{"schema":{"type":"struct","fields":[{"type":"int32","field":"n"}]},"payload":{"n":7}}`

func TestOlderTableKeepsConnectJSONAsBytes(t *testing.T) {
	for level, want := range map[protocol.OttlaVersion][2]string{0: {"_raw", connectValue}, protocol.OttlaVersion3: {"n", "7"}} {
		for _, mode := range []protocol.TableMode{protocol.TableAppend, protocol.TableLastValue} {
			inCluster(t, mode, 1, func(c *cluster) {
				c.alter(func(t *table.Definition) { t.Level = level })
				c.produce(0, "k="+connectValue)
				c.start()
				c.expect(want[0], want[1])
			})
		}
	}
}

func TestValuesAsBytes(t *testing.T) {
	inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
		c.alter(func(t *table.Definition) { t.Spec.Values = protocol.BytesValues })
		c.produce(0, "a="+avroValue(1, 5), "b="+avroValue(9))
		c.start()
		c.expect("_raw", avroValue(1, 5), avroValue(9))
	})
}

// The counts follow the commits, and a new writer finds them again.
func TestPlainJSON(t *testing.T) {
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		c.alter(func(t *table.Definition) { t.Spec.Values = protocol.JSONValues })
		c.produce(0, `{"page":"a","price":10}`, `{"page":"b","price":10.5}`, "text")
		stop := c.start()
		c.expect("page:_extra:_raw", "a::", "b::", "::text")
		c.produce(0, `{"page":1}`, `{"page":"c","new":true}`, "more")
		c.expect("page:_extra:new", "a::", "b::", "::", `:{"page":1}:`, "c::1", "::")
		for _, recent := range []int64{2, 0} {
			if s := c.status(); s.Undecoded != 2 || s.Extra != 1 || s.RecentUndecoded != recent || !strings.Contains(fmt.Sprint(s.Columns), "{price double}") {
				t.Errorf("status %+v", s)
			}
			stop()
			stop = c.start()
			c.wait()
		}
	})
}

func TestPreview(t *testing.T) {
	const canal = `{"data":[{"id":"1"}],"database":"shop","isDdl":false,"mysqlType":{"id":"int"},"pkNames":["id"],"table":%q,"type":"INSERT"}`
	envelope := func(snapshot string) string {
		return `{"id":1}={"before":null,"after":{"id":1},"source":{"snapshot":"` + snapshot + `"},"op":"r"}`
	}
	for name, test := range map[string]struct {
		spec     protocol.TableSpec
		records  []string
		start    int64
		last     string   // the last column, with its type and its value in the first row
		warnings []string // a part of each
	}{
		"no records":      {last: "_error string"},
		"Avro":            {records: []string{avroValue(1, 5)}, last: "a int 5"},
		"Connect":         {records: []string{connectValue}, last: "n int 7"},
		"plain JSON":      {records: []string{`{"a":1}`, "x"}, last: "_error string null", warnings: []string{"1 of 2 sampled values are JSON without a schema, and stay bytes in the column _raw. For typed columns, use --values json."}},
		"inferred":        {spec: protocol.TableSpec{Values: protocol.JSONValues}, records: []string{`{"a":1}`, `{"a":"x"}`, "x"}, last: "_extra string null", warnings: []string{"1 of 3 sampled records do not decode", "1 of 3 sampled rows have values"}},
		"numbers":         {spec: protocol.TableSpec{Mode: protocol.TableLastValue}, records: []string{"k=" + avroValue(9)}, warnings: []string{"--values bytes", "would pause"}},
		"wrong mode":      {spec: protocol.TableSpec{Mode: protocol.TableLastValue}, records: []string{envelope("false")}, warnings: []string{"--mode debezium"}},
		"not Canal":       {spec: protocol.TableSpec{Mode: protocol.TableCanal}, records: []string{"x"}, warnings: []string{"canal.mq.flatMessage=true", "would pause"}},
		"pattern":         {spec: protocol.TableSpec{Mode: protocol.TableCanal, SourceTable: "shop.orders_*"}, records: []string{fmt.Sprintf(canal, "orders_0")}, warnings: []string{"no pattern. The sample has shop.orders_0."}},
		"source table":    {spec: protocol.TableSpec{Mode: protocol.TableCanal, SourceTable: "shop.b"}, records: []string{fmt.Sprintf(canal, "a"), fmt.Sprintf(canal, "b")}, last: "id int 1"},
		"expired":         {spec: protocol.TableSpec{Mode: protocol.TableDebezium}, records: []string{envelope("first"), envelope("false")}, start: 1, warnings: []string{"schemas.enable=true"}},
		"second snapshot": {spec: protocol.TableSpec{Mode: protocol.TableDebezium}, records: []string{envelope("false"), envelope("first")}, start: 1, warnings: []string{"schemas.enable=true"}},
		"no old rows":     {spec: protocol.TableSpec{Mode: protocol.TableDebezium}, records: []string{strings.Replace(envelope("false"), `"r"`, `"u"`, 1)}, warnings: []string{"schemas.enable=true", "REPLICA IDENTITY"}},
		"flattened":       {spec: protocol.TableSpec{Mode: protocol.TableDebezium}, records: []string{`{"id":1}={"id":1}`}, warnings: []string{"schemas.enable=true", "do not flatten"}},
	} {
		inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
			c.alter(func(t *table.Definition) { t.Pause.Cause = protocol.TableByUser })
			c.start()
			for _, text := range test.records {
				c.produce(0, text)
			}
			c.log.edit(0, func(p *fakePartition) { p.start = test.start })
			if test.spec.Mode == "" {
				test.spec.Mode = protocol.TableAppend
			}
			d := &table.Definition{Spec: test.spec, Level: protocol.OttlaVersion3, Placement: protocol.TablePlacement{Location: storeURL + "new"}}
			p := c.engines[0].Preview(c.t.Context(), d)
			if n := len(p.Columns) - 1; test.last != "" {
				last := p.Columns[n].Name + " " + p.Columns[n].Type
				if len(p.Rows) > 0 {
					last += " " + p.Rows[0][n]
				}
				if last != test.last {
					t.Errorf("%s: the last column is %s, want %s", name, last, test.last)
				}
			}
			if p.Warnings = append(p.Warnings, p.Doubts...); p.HasSnapshot != (name == "second snapshot") {
				t.Errorf("%s: HasSnapshot is %t", name, p.HasSnapshot)
			}
			for _, want := range test.warnings {
				if !strings.Contains(strings.Join(p.Warnings, "\n"), want) {
					t.Errorf("%s: no warning has %q: %q", name, want, p.Warnings)
				}
			}
			if len(p.Warnings) != len(test.warnings) || p.Records != len(test.records)-int(test.start) || c.storedBytes("") != 0 {
				t.Errorf("%s: %+v, and %d bytes are stored", name, p, c.storedBytes(""))
			}
		})
	}
}

func TestPreviewSeesBothEndsOfALargeTopic(t *testing.T) {
	inCluster(t, protocol.TableAppend, 2, func(c *cluster) {
		c.start()()
		for range 50 {
			c.produce(0, strings.Fields(strings.Repeat(`{"old":1} `, 100))...)
		}
		c.produce(0, `{"new":1}`)
		c.log.edit(1, func(p *fakePartition) { p.down = true })
		d := *c.definition("t")
		d.Spec.Values = protocol.JSONValues
		p := c.engines[0].Preview(c.t.Context(), &d)
		if p.Records != 1000 || !strings.Contains(fmt.Sprint(p.Columns), "{old long} {new long}") || !strings.Contains(fmt.Sprint(p.Warnings), errNoLeader.Error()) {
			t.Errorf("%+v", p)
		}
	})
}
