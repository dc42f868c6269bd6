package controller

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// A handler evaluates a request of one API.
type handler func(t *turn, req kmsg.Request) answer

// handlers has the APIs that the controller answers.
var handlers = map[kmsg.Key]handler{
	kmsg.CreateTopics:               by((*turn).createTopics),
	kmsg.DeleteTopics:               by((*turn).deleteTopics),
	kmsg.CreateACLs:                 by((*turn).createACLs),
	kmsg.DeleteACLs:                 by((*turn).deleteACLs),
	kmsg.AlterConfigs:               by((*turn).alterConfigs),
	kmsg.CreatePartitions:           by((*turn).createPartitions),
	kmsg.ElectLeaders:               by((*turn).electLeaders),
	kmsg.IncrementalAlterConfigs:    by((*turn).incrementalAlterConfigs),
	kmsg.AlterPartitionAssignments:  by((*turn).alterPartitionReassignments),
	kmsg.ListPartitionReassignments: by((*turn).listPartitionReassignments),
	kmsg.AlterClientQuotas:          by((*turn).alterClientQuotas),
	kmsg.AlterUserSCRAMCredentials:  by((*turn).alterUserScramCredentials),
	kmsg.AlterPartition:             by((*turn).alterPartition),
	kmsg.CreateDelegationToken:      by((*turn).createDelegationToken),
	kmsg.RenewDelegationToken:       by((*turn).renewDelegationToken),
	kmsg.ExpireDelegationToken:      by((*turn).expireDelegationToken),
	kmsg.UpdateFeatures:             by((*turn).updateFeatures),
	kmsg.DescribeCluster:            by((*turn).describeCluster),
	kmsg.BrokerRegistration:         by((*turn).brokerRegistration),
	kmsg.BrokerHeartbeat:            by((*turn).brokerHeartbeat),
	kmsg.UnregisterBroker:           by((*turn).unregisterBroker),
	kmsg.AllocateProducerIDs:        by((*turn).allocateProducerIDs),
	kmsg.ControllerRegistration:     by((*turn).controllerRegistration),
	kmsg.AssignReplicasToDirs:       by((*turn).assignReplicasToDirs),
	kmsg.UnregisterController:       by((*turn).unregisterController),
	protocol.ReportLogEndsKey:       by((*turn).reportLogEnds),
	protocol.AlterMirrorKey:         by((*turn).alterMirror),
	protocol.ReportMirrorKey:        by((*turn).reportMirror),
	protocol.WriteTableKey:          by((*turn).writeTable),
	protocol.WriteHoldsKey:          by((*turn).writeHolds),
	protocol.EndSessionKey:          by((*turn).endSession),
}

// by makes a handler from the method for an API's requests.
func by[Req kmsg.Request](f func(*turn, Req) answer) handler {
	return func(t *turn, req kmsg.Request) answer { return f(t, req.(Req)) }
}

// Handles reports whether Handle knows the API with this key.
func Handles(key int16) bool { return handlers[kmsg.Key(key)] != nil }

// handle evaluates a request that Handles knows.
func (t *turn) handle(req kmsg.Request) answer {
	recovered := t.recoversLeaders()
	t.because(cmp.Or(requestCauses[kmsg.Key(req.Key())], otherCause), nobody)
	a := handlers[kmsg.Key(req.Key())](t, req)
	// A node without leader recovery has registered, or a feature was lowered. No report will end
	// the wait of a partition any more.
	if recovered && !t.recoversLeaders() {
		t.elections(departure{remove: nobody, unclean: nobody}, leaderless)
	}
	return a
}
