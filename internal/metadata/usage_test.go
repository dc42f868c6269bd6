package metadata

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
	"ottla/test/testenv"
)

const alice = "User:alice"

func hashedID(name string) uuid.UUID {
	sum := sha256.Sum256([]byte(name))
	return uuid.UUID(sum[:16])
}

// samples return the records that create an object of alice's, and the one that deletes it.
var samples = map[string]func(name string) ([]records.Message, records.Message){
	"small topic": func(name string) ([]records.Message, records.Message) { return sampleTopic(name, 1) },
	"wide topic":  func(name string) ([]records.Message, records.Message) { return sampleTopic(name, 12) },
	"group": func(name string) ([]records.Message, records.Message) {
		drop := records.ConfigRecord{ResourceType: int8(GroupConfig), ResourceName: name, Name: "share.auto.offset.reset"}
		set := drop
		set.Value = new("earliest")
		return []records.Message{&set, OwnerRecord(Resource{GroupConfig, name}.Object(), alice)}, &drop
	},
	"acl": func(name string) ([]records.Message, records.Message) {
		r := &records.AccessControlEntryRecord{
			ID: hashedID(name), ResourceType: 2, ResourceName: name, PatternType: 3, Principal: "User:bob", Host: "*", Operation: 3, PermissionType: 3,
		}
		return []records.Message{r, OwnerRecord(ACLObject(r.ID), alice)}, &records.RemoveAccessControlEntryRecord{ID: r.ID}
	},
	"credential": func(name string) ([]records.Message, records.Message) {
		key := make([]byte, 32)
		r := &records.UserScramCredentialRecord{Name: name, Mechanism: 1, Salt: key, StoredKey: key, ServerKey: key}
		return []records.Message{r, OwnerRecord(ScramUser{name, 1}.Object(), alice)}, &records.RemoveUserScramCredentialRecord{Name: name, Mechanism: 1}
	},
	"quota": func(name string) ([]records.Message, records.Message) {
		set := records.ClientQuotaRecord{Entity: []records.EntityData{{EntityType: "user", EntityName: &name}}, Key: "producer_byte_rate", Value: 1}
		drop := set
		drop.Remove = true
		return []records.Message{&set, OwnerRecord(quotaEntity(&set).Object(), alice)}, &drop
	},
	"token": func(name string) ([]records.Message, records.Message) {
		return []records.Message{&records.DelegationTokenRecord{TokenID: name, Owner: alice, Requester: alice}}, &records.RemoveDelegationTokenRecord{TokenID: name}
	},
}

func sampleTopic(name string, partitions int32) ([]records.Message, records.Message) {
	topic, brokers := hashedID(name), []int32{1, 2, 3}
	all := []records.Message{&records.TopicRecord{Name: name, TopicID: topic}}
	for i := range partitions {
		all = append(all, &records.PartitionRecord{TopicID: topic, PartitionID: i, Replicas: brokers, ISR: brokers, Leader: 1})
	}
	return append(all, OwnerRecord(TopicResource(name).Object(), alice)), &records.RemoveTopicRecord{TopicID: topic}
}

func TestOwnersAreCharged(t *testing.T) {
	for kind, sample := range samples {
		t.Run(kind, func(t *testing.T) {
			create, drop := sample("a/b %:c")
			img, _ := after(t, Empty, create...)
			want := maps.Collect(img.usage.All)
			if len(want) == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(want)), func(a account) bool { return a.principal != alice }) {
				t.Fatalf("the usage is %v", want)
			}
			stepwise := Empty
			for _, m := range create {
				stepwise, _ = after(t, stepwise, m)
			}
			last := len(create) - 1
			ownerFirst, _ := after(t, Empty, slices.Concat(create[last:], create[:last])...) // as in a snapshot by Apache Kafka
			for how, other := range map[string]*Image{"a snapshot": img.AsDelta().Image(), "single records": stepwise, "another order": ownerFirst} {
				if got := maps.Collect(other.usage.All); !maps.Equal(got, want) {
					t.Errorf("from %s the usage is %v, want %v", how, got, want)
				}
			}
			if img, _ = after(t, img, drop); img.usage.Len()+img.owners.Len() > 0 {
				t.Errorf("the deletion leaves %v, and %d owners", maps.Collect(img.usage.All), img.owners.Len())
			}
		})
	}
}

func TestOwnerOfNothingIsDropped(t *testing.T) {
	if img, _ := after(t, Empty, OwnerRecord(TopicResource("deleted").Object(), alice)); img.owners.Len() > 0 {
		t.Error("the image keeps the owner")
	}
}

func TestEstimatesMatchHeap(t *testing.T) {
	const objects = 2000
	for kind, sample := range samples {
		before, loader := testenv.LiveHeap(), NewLoader(Empty)
		for i := range int64(objects) {
			create, _ := sample(fmt.Sprint("team.application-", i))
			batch := Batch{BaseOffset: i, LastOffset: i}
			for _, m := range create {
				batch.Values = append(batch.Values, records.AppendMetadata(nil, m, 0))
			}
			if _, err := loader.Batch(batch); err != nil {
				t.Fatal(err)
			}
		}
		heap, estimate := testenv.LiveHeap()-before, int64(0)
		for _, p := range SharedPools() {
			estimate += loader.Image().Used(p)
		}
		t.Logf("%s: %d bytes each, estimated at %d", kind, heap/objects, estimate/objects)
		if heap > estimate*5/4 || heap < estimate/2 {
			t.Errorf("the estimate of a %s is wrong", kind)
		}
	}
}
