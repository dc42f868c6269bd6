package controller

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
)

// turnWithTokens returns the first turn of a cluster that has delegation tokens.
func turnWithTokens(t *testing.T) *turn {
	s := newScript(t)
	s.world.config, s.world.newID = testConfig(t, tokenSecret+"=s"), uuid.Random
	turn := newTurn(&s.world, s.img, s.now)
	if err := turn.bootstrap(nil); err != nil {
		t.Fatal(err)
	}
	return turn
}

// TestTokensAreBounded: it takes no right to make a token, and every node keeps it. One user
// can have 10,000 on a node of 2 GiB.
func TestTokensAreBounded(t *testing.T) {
	turn := turnWithTokens(t)
	turn.memory.own.Users = capacity.Users.Share(2 << 30)
	create := func(what, user string, want error, renewers ...string) {
		t.Helper()
		req := &kmsg.CreateDelegationTokenRequest{Version: 3, MaxLifetimeMillis: 1000}
		for _, name := range renewers {
			req.Renewers = append(req.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: auth.UserType, PrincipalName: name})
		}
		turn.asker = auth.Principal{Type: auth.UserType, Name: user}
		if err := kerr.ErrorForCode(turn.handle(req)(0).(*kmsg.CreateDelegationTokenResponse).ErrorCode); err != want {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	create("a name too long for a record of Kafka's", "mallory", kerr.InvalidRequest, strings.Repeat("x", math.MaxInt16))
	create("too many renewers for the memory", "mallory", kerr.PolicyViolation, slices.Repeat([]string{strings.Repeat("x", 1000)}, 10_000)...)
	for range 10_000 {
		create("within the bounds", "CN=etl,OU=data,O=example", nil, "yarn")
	}
	large := slices.Repeat([]string{strings.Repeat("x", 1000)}, 2000)
	create("a large one", "CN=etl,OU=data,O=example", nil, large...)
	create("one too many", "CN=etl,OU=data,O=example", kerr.PolicyViolation, large...)
	create("of another user", "alice", nil)
	turn.now = turn.now.Add(time.Minute)
	create("when the others have expired", "CN=etl,OU=data,O=example", nil, large...)
}

// TestTokensAreSignedOnce: it takes no right to ask for a token to be renewed, and heartbeats wait
// while the controller looks for it. Each signature allocates, so allocations count them.
func TestTokensAreSignedOnce(t *testing.T) {
	turn := turnWithTokens(t)
	turn.asker = auth.Principal{Type: auth.UserType, Name: "eve"}
	const tokens = 200
	var signatures [][]byte
	for range tokens {
		resp := turn.handle(&kmsg.CreateDelegationTokenRequest{Version: 3})(0)
		signatures = append(signatures, resp.(*kmsg.CreateDelegationTokenResponse).HMAC)
	}
	end := func(signature []byte, want error) {
		t.Helper()
		resp := turn.handle(&kmsg.ExpireDelegationTokenRequest{Version: 2, HMAC: signature, ExpiryPeriodMillis: -1})(0)
		if err := kerr.ErrorForCode(resp.(*kmsg.ExpireDelegationTokenResponse).ErrorCode); err != want {
			t.Fatalf("%v, want %v", err, want)
		}
	}
	if n := testing.AllocsPerRun(3, func() { end([]byte("forged"), kerr.DelegationTokenNotFound) }); n >= tokens {
		t.Errorf("%v allocations to look among %d tokens", n, tokens)
	}
	for _, signature := range signatures {
		end(signature, nil)
		end(signature, kerr.DelegationTokenNotFound)
	}
}
