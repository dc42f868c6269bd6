//go:build slow

package system

import (
	"fmt"
	"strings"
	"time"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// runOtherRegistry writes to _schemas as another registry "does", and then runs
// `ottla schema resume` and has the topic compacted. A broker that starts after that must have the
// same schemas as before. No other client of the registry may run meanwhile.
//
//	race    it gives an id that is taken to another schema, under the same subject and version
//	delete  it does so under another subject, and then deletes the first schema softly
//	clear   it removes a schema by CLEAR_SUBJECT, imports another with its id, and clears again
//	import  "after" that long it deletes two schemas permanently, and imports others with their
//	        ids: under the same subject, and under another while a third schema takes the subject
func runOtherRegistry(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	version := func(subject string, schema registered) [2]string {
		return [2]string{
			fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
			fmt.Sprintf(`{"subject":%q,"version":1,"id":%d,"schema":%q}`, subject, schema.id, schemaText(schema.name)),
		}
	}
	switch s.text("does") {
	case "race":
		first, err := c.registerNew()
		if err != nil {
			return
		}
		c.keep(first)
		c.writeForeign(version(first.name, registered{"second", first.id}))
	case "delete":
		first, err := c.registerNew()
		if err != nil {
			return
		}
		c.keep(first)
		deleted := version(first.name, first)
		deleted[1] = strings.Replace(deleted[1], "{", `{"deleted":true,`, 1)
		c.writeForeign(version("second", registered{"second", first.id}), deleted)
	case "clear":
		cleared, imported := [2]string{`{"keytype":"CLEAR_SUBJECT","magic":0}`, `{}`}, registered{"imported", 1000}
		c.writeForeign(version("removed", registered{"removed", imported.id}),
			[2]string{`{"keytype":"DELETE_SUBJECT","subject":"removed","magic":0}`, `{"version":1}`},
			cleared, version(imported.name, imported), cleared)
		c.keep(imported)
	case "import":
		stays, moves := version("stays", registered{"deleted", 1000}), version("moves", registered{"removed", 1001})
		c.writeForeign(stays, moves)
		r.sleep(s.duration("after"))
		imported := []registered{{"stays", 1000}, {"moved", 1001}, {"moves", 1002}}
		c.writeForeign([2]string{stays[0]}, [2]string{moves[0]})
		for _, schema := range imported {
			c.writeForeign(version(schema.name, schema))
			c.keep(schema)
		}
	default:
		panic(fmt.Sprintf("%v: want does=race, does=delete, does=clear or does=import", s))
	}
	r.sleep(100 * time.Millisecond) // until the leader has replayed that
	_ = r.retry("resume the registry", func() error {
		_, err := c.request(r.registryLeader().id, "POST", "/ottla/resume", "")
		return err
	})
	r.sleep(10 * time.Second) // for the leader's next look at its state
	c.fillSegment()
}

// writeForeign appends records to _schemas that lack ottla's header. Each is a key and a value,
// which is empty for a tombstone.
func (c *schemaClient) writeForeign(all ...[2]string) {
	for _, r := range all {
		b := record.NewBuilder(nil, record.BatchOptions{})
		written := record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(r[0])}
		if r[1] != "" {
			written.Value = []byte(r[1])
		}
		b.Append(written)
		_ = c.retry("write to "+records.SchemasTopic, func() error {
			p, err := c.schemasPartition()
			if err == nil {
				_, err = c.sendOnce(&batch{partition: p, bytes: b.Bytes()}, nil, -1)
			}
			return err
		})
	}
}
