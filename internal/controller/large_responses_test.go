package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

// A response does not repeat a long name for each short element of its request.
func TestResponsesDoNotMultiplyNames(t *testing.T) {
	a, long := newAdmission(t), strings.Repeat("x", 30_000)
	a.world.config = testConfig(t, "authorizer.class.name="+config.StandardAuthorizer)
	a.world.memory.own.ACLs = 16 << 20
	a.send(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: long, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:u", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	const elements = 1000
	elect, move := kmsg.ElectLeadersRequestTopic{Topic: long}, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: long}
	for id := range int32(elements) {
		elect.Partitions = append(elect.Partitions, id)
		move.Partitions = append(move.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: id})
	}
	everything := []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}
	for _, req := range []kmsg.Request{
		&kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{elect}},
		&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{move}},
		&kmsg.DeleteACLsRequest{Filters: slices.Repeat(everything, elements)},
	} {
		turn := newTurn(&a.world, a.img, a.now)
		if size := len(turn.handle(req)(0).AppendTo(nil)); size > 500*elements || len(turn.emitted) > 0 {
			t.Errorf("%T: the response has %d bytes, and %d records are written", req, size, len(turn.emitted))
		}
	}
	if got := a.send(&kmsg.DeleteACLsRequest{Filters: slices.Repeat(everything, 2)}); got != "" || a.img.ACLCount() > 0 {
		t.Errorf("two overlapping filters: %q, and %d ACLs are left", got, a.img.ACLCount())
	}
}
