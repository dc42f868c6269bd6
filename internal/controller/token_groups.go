package controller

import (
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// emitToken emits a new delegation token, with the groups of its owner if those are known and can
// be stored. Brokers apply the denials of all groups to any other token.
func (t *turn) emitToken(r *records.DelegationTokenRecord) {
	t.emit(r)
	if t.askerGroups == nil || r.Owner != r.Requester || !t.image().AllOttla() {
		return
	}
	if groups := metadata.TokenGroupsRecord(r.TokenID, t.askerGroups); len(*groups.Value) <= maxConfigValue {
		t.emit(groups)
	}
}
