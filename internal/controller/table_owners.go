package controller

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// tableRequester returns the client for which a broker sends a request.
func tableRequester(req *protocol.WriteTableRequest) auth.Principal {
	if principal, ok := acl.ParsePrincipal(req.Owner); ok {
		return principal
	}
	return auth.Anonymous
}

// admitTable emits a new table as the requester's, if that has room in its shares of the tables
// and of the memory.
func (t *turn) admitTable(table protocol.Table) (created *protocol.Table, err error) {
	object := metadata.TableObject(table.Spec.Name)
	if err := t.checkShareOfTables(t.newOwner(object)); err != nil {
		return nil, err
	}
	if refusal := t.admit(object, false, func() { created, err = t.setTable(table) }); refusal != nil {
		return nil, refusal
	}
	return created, err
}

// checkShareOfTables divides maxTables among the principals by the rule for memory. Clients that
// have not authenticated cannot be told apart, and may have all.
func (t *turn) checkShareOfTables(owner string) error {
	if owner == capacity.Unowned {
		return nil
	}
	img, counts := t.image(), map[string]int64{}
	for table := range img.Tables() {
		counts[img.TableOwner(table)]++
	}
	if (capacity.Claim{Principal: owner, Bytes: 1}).Check(capacity.Tables, maxTables, maps.All(counts)) != nil {
		return refuse(kerr.PolicyViolation, "%.300s has %d tables, which fills its share of the cluster's %d. Delete one first.", owner, counts[owner], maxTables)
	}
	return nil
}
