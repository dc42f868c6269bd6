package controller

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// reloaded returns the image that a node makes of a snapshot.
func reloaded(t *testing.T, img *metadata.Image) *metadata.Image {
	d := metadata.NewDelta(metadata.Empty)
	img.Snapshot(func(m records.Message) {
		if err := d.Replay(m); err != nil {
			t.Fatal(err)
		}
	})
	return d.Apply(img.Offset, img.Epoch)
}

// TestEndedSessionsAreBounded: records go when they have expired or are too many, and no session
// comes back by that.
func TestEndedSessionsAreBounded(t *testing.T) {
	s := newMirrorScript(t)
	turn := newTurn(&s.world, s.img, time.UnixMilli(1_000_000))
	end := func(id string, beganMs int64) {
		t.Helper()
		req := &protocol.EndSessionRequest{SessionID: id, BeganMs: beganMs, LifetimeMs: 500_000}
		if code := turn.handle(req)(0).(*protocol.EndSessionResponse).ErrorCode; code != 0 {
			t.Fatalf("end %s: error %d", id, code)
		}
	}
	expect := func(kept int, untilMs int64) {
		t.Helper()
		img := reloaded(t, turn.image())
		if n := len(maps.Collect(img.EndedSessions())); n != kept || !img.SessionEnded("other", untilMs) || img.SessionEnded("other", untilMs+1) {
			t.Fatalf("%d records, and all sessions have ended until %d; want %d and %d", n, img.SessionsEndedUntil(), kept, untilMs)
		}
	}
	end("expired", 400_000)
	expect(1, 0)
	end("oldest", 600_000)
	end("oldest", 600_000)
	expect(1, 400_000)
	for i := range maxEndedSessions - 1 {
		turn.emit(metadata.EndedSessionRecord(fmt.Sprint(i), new(int64(2_000_000)))) // by a fast clock
	}
	end("one too many", 3_000_000)
	expect(maxEndedSessions, 600_000)
	end("another", 3_000_000)
	expect(maxEndedSessions, 1_000_000)
}

// TestGroupsOfToken: they are in snapshots, count as their owner's memory, and end with the token.
func TestGroupsOfToken(t *testing.T) {
	turn := turnWithTokens(t)
	turn.asker = auth.Principal{Type: auth.UserType, Name: "eve"}
	create := func(groups ...string) string {
		turn.askerGroups = groups
		return turn.handle(&kmsg.CreateDelegationTokenRequest{Version: 3})(0).(*kmsg.CreateDelegationTokenResponse).TokenID
	}
	held := func() (bytes int64) {
		for _, p := range metadata.SharedPools() {
			bytes += turn.image().Held(p, "User:eve")
		}
		return bytes
	}
	crowded := create(slices.Repeat([]string{"group"}, 10_000)...)
	if _, known := turn.image().TokenGroups(crowded); known {
		t.Error("groups are stored that Apache Kafka could not read")
	}
	bare, id := held(), create("shop")
	if groups, _ := reloaded(t, turn.image()).TokenGroups(id); !slices.Equal(groups, []string{"shop"}) || held() <= 2*bare {
		t.Errorf("the groups are %q, and two tokens take %d bytes where one took %d", groups, held(), bare)
	}
	turn.emit(&records.RemoveDelegationTokenRecord{TokenID: id})
	if _, known := turn.image().TokenGroups(id); known || held() != bare {
		t.Errorf("after the token's end its groups are known: %t, and %d bytes are held, want %d", known, held(), bare)
	}
}
