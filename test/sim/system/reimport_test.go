//go:build slow

package system

import (
	"errors"
	"fmt"
)

func drawReimport(d *draw) string {
	return when(d.registry, fmt.Sprintf("after=%v", d.span())+when(d.chance(50), " moved=true"))
}

// reimport registers a schema in a context of its own. "after" that long it deletes the schema
// permanently, and imports another with its id: under the same subject, or with "moved" under
// another, while a third schema takes the subject. Compaction then removes the tombstone, so a
// broker that was away gets the import without the deletion. All must end with the imported schema.
//
// A request whose outcome is unknown may still take effect, so the step ends at the first failure.
// That may be a refusal: a broker repeats a registration by itself, and the first can arrive late.
func reimport(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	scope := fmt.Sprintf(":.import-%d:", c.number)
	send := func(method, uri, body string) bool {
		resp, err := c.request(r.registryLeader().id, method, uri, body)
		return err == nil && resp.Code == 0
	}
	add := func(subject, name string, id int) bool {
		return send("POST", "/subjects/"+scope+subject+"/versions", fmt.Sprintf(`{"schema":%q,"id":%d}`, schemaText(name), id))
	}
	subject := "a" + when(s.bool("moved"), "-moved")
	done := add("a", "deleted", 0) && r.sleep(s.duration("after")) &&
		send("DELETE", "/subjects/"+scope+"a", "") && send("DELETE", "/subjects/"+scope+"a?permanent=true", "") &&
		send("PUT", "/mode/"+scope, `{"mode":"IMPORT"}`) && add(subject, "imported", 1) && (subject == "a" || add("a", "third", 2))
	c.logf("the import into %s is done: %t", scope, done)
	if !done {
		return
	}
	c.fillSegment()
	r.leaveForRest(func() {
		defer c.close()
		if r.history.isBeyondBudget() {
			return
		}
		for broker := range int32(r.brokers) {
			_ = r.retry("read the imported schema", func() error { // a broker may be a moment behind
				resp, err := c.request(broker+1, "GET", "/subjects/"+scope+subject+"/versions/1", "")
				if resp.ID != 1 || resp.Schema != schemaText("imported") {
					return errors.Join(err, fmt.Errorf("node %d responds: %s", broker+1, resp.body))
				}
				return nil
			})
		}
	})
}
