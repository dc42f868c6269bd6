package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// TestExpiredTokensAreNoChange: who creates a token is not said to have deleted those of others.
func TestExpiredTokensAreNoChange(t *testing.T) {
	before := newTurn(nil, metadata.Empty, time.Time{})
	before.replay(&records.DelegationTokenRecord{TokenID: "expired", Owner: "User:vera", Requester: "User:vera"})
	img, removal := before.image(), &records.RemoveDelegationTokenRecord{TokenID: "expired"}
	entries := auditEntries(new(kmsg.CreateDelegationTokenRequest), img,
		[]records.Message{removal, &records.DelegationTokenRecord{TokenID: "new", Owner: "User:eve", Requester: "User:eve"}})
	if len(entries) != 1 || entries[0].Action != audit.Create {
		t.Errorf("a creation has the entries %+v", entries)
	}
	if entries := auditEntries(new(kmsg.ExpireDelegationTokenRequest), img, []records.Message{removal}); len(entries) != 1 || entries[0].Action != audit.Delete {
		t.Errorf("a request to expire has the entries %+v", entries)
	}
}
