package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// store commits a record without any check, as an earlier release may have.
func (a admission) store(r records.Message) {
	turn := newTurn(&a.world, a.img, a.now)
	turn.emit(r)
	a.commit(turn, nil)
}

func TestDeadLetterNameMustWork(t *testing.T) {
	const set = "alter-config group g | " + metadata.DeadLetterTopicKey + "="
	a := newAdmission(t)
	a.fails(set+"shop.dlq", kerr.InvalidConfig, `does not begin with "dlq."`)
	a.fails(set+"dlq.a/b", kerr.InvalidConfig, "not a valid topic name")
	a.accepts(set + "dlq.created.later")

	a.store(&records.ConfigRecord{ResourceType: int8(metadata.GroupConfig), ResourceName: "g", Name: metadata.DeadLetterTopicKey, Value: new("old.dlq")})
	a.accepts("alter-config group g | share.delivery.count.limit=7", set+"old.dlq")
	a.accepts("alter-config broker | "+metadata.DeadLetterPrefixKey+"=shop.", set+"shop.dlq")
}

func TestBrokersCreateDeadLetterTopicsForTheGroupsOwner(t *testing.T) {
	a := newAdmission(t)
	shop, search := auth.Principal{Type: auth.UserType, Name: "shop"}, auth.Principal{Type: auth.UserType, Name: "search"}
	for topic, test := range map[string]struct{ creator, owner auth.Principal }{"dlq.a": {auth.Anonymous, shop}, "dlq.b": {search, search}} {
		a.asker = shop
		a.accepts("alter-config group g | " + metadata.DeadLetterTopicKey + "=" + topic)
		a.asker = test.creator
		a.accepts("create " + topic + " | " + metadata.DeadLetterEnableKey + "=true")
		if got := a.img.Owner(metadata.TopicResource(topic).Object()); got != test.owner.String() {
			t.Errorf("%s of %s belongs to %q", topic, test.creator, got)
		}
	}
}

// writeTable returns the refusal of a change of a topic's table, or "".
func (a admission) writeTable(op protocol.TableOp, owner, topic string, number int) string {
	name, turn := fmt.Sprint(topic, "_", number), newTurn(&a.world, a.img, a.now)
	resp := turn.handle(&protocol.WriteTableRequest{BrokerID: 2, BrokerEpoch: a.img.Broker(2).Epoch, Op: op, Owner: owner, Table: protocol.Table{
		ID: name, TopicID: a.img.TopicByName(topic).ID.String(), Spec: protocol.TableSpec{Name: name, Topic: topic, Mode: protocol.TableAppend},
	}})(a.img.Offset + 1)
	a.commit(turn, nil)
	return resp.(*protocol.WriteTableResponse).ErrorMessage
}

func TestOneOwnerCannotTakeAllTables(t *testing.T) {
	a := newAdmission(t)
	a.asker = auth.Principal{Type: auth.UserType, Name: "search"}
	a.accepts("create t0 t1 t2 t3 t4 t5 t6 t7 t8 t9")
	const share = 750
	for i := range share {
		owner := []string{"User:search", ""}[i%2] // a table without an owner counts for its topic's owner
		if refusal := a.writeTable(protocol.CreateTable, owner, fmt.Sprint("t", i%10), i); refusal != "" {
			t.Fatalf("table %d: %s", i, refusal)
		}
	}
	if refusal := a.writeTable(protocol.CreateTable, "User:search", "t0", share); !strings.Contains(refusal, "User:search has 750 tables") {
		t.Errorf("a table beyond the share: %q", refusal)
	}
	if refusal := a.writeTable(protocol.CreateTable, "User:shop", "t0", share); refusal != "" {
		t.Errorf("another user's table: %s", refusal)
	}

	snapshot, memory := metadata.NewDelta(metadata.Empty), metadata.Pool{Kind: capacity.Topics}
	a.img.Snapshot(func(m records.Message) {
		if err := snapshot.Replay(m); err != nil {
			t.Fatal(err)
		}
	})
	if img := snapshot.Apply(1, 1); img.TableOwner(img.Table("t0_750")) != "User:shop" || img.Held(memory, "User:shop") == 0 {
		t.Error("a snapshot lacks the owner of a table")
	}
	if refusal := a.writeTable(protocol.DeleteTable, "", "t0", share); refusal != "" || a.img.Held(memory, "User:shop") != 0 {
		t.Errorf("a deleted table is still charged: %s", refusal)
	}
}
