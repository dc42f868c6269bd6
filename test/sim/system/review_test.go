//go:build slow

package system

import (
	"maps"
	"slices"
	"time"
)

// remembered is for how long the history keeps an entry that its partition no longer shows. Another
// replica may still have it.
const remembered = 24 * time.Hour

// review judges the history so far, and forgets what later judgements do not need. A plan that runs
// for days needs it often: groups and producers expire, and the oracle takes quadratic time. It
// reads each partition at its leader, or with "replicas" audits all of them. It is for plans with
// one cluster.
func review(r *run, s step) {
	c, h := r.newClient(), r.history
	defer c.close()
	if s.bool("replicas") {
		c.auditReplicas()
		c.purgeAuditSchemas()
	} else {
		c.awaitSettled()
		for _, p := range h.livePartitions() {
			c.auditPartition(p)
		}
		c.auditRegisters(r.history.registers)
		for _, check := range h.atRest {
			check()
		}
	}
	if r.ctx.Err() != nil {
		return
	}
	if v := h.judge(); v != nil {
		r.fail(v.kind, "%s", v.detail)
	}
	h.update(func() {
		h.registers, h.offsets, h.atRest, h.warnings = nil, nil, nil, nil
		for _, t := range r.topics {
			h.registers = slices.AppendSeq(h.registers, maps.Values(t.settings))
		}
		for _, p := range h.partitions {
			p.forget()
		}
	})
}

// forget keeps of a partition's history the entries that are recent, or are in its last whole
// reading. The history is locked.
func (p *partition) forget() {
	var last reading
	for _, r := range p.readings {
		if r.whole {
			last = r
		}
	}
	p.entries = slices.DeleteFunc(p.entries, func(e *entry) bool {
		_, shown := last.at(e.offset)
		return !shown && time.Since(e.sent) > remembered
	})
	p.readings, p.segments, p.afterElection = nil, nil, nil
}

// purgeAuditSchemas deletes the schemas that audits have registered, or _schemas would grow with
// each. It leaves the first schema, which clients read.
func (c *client) purgeAuditSchemas() {
	if c.schemas == nil {
		return
	}
	auditor := c.newSchemaClient(nil)
	defer auditor.close()
	var added []registered
	c.history.update(func() { added, c.schemas.kept = c.schemas.kept[1:], c.schemas.kept[:1:1] })
	for _, s := range added {
		if auditor.delete(s, "/versions/latest", true) == nil {
			c.history.update(func() { c.schemas.purged = append(c.schemas.purged, s) })
		}
	}
}
