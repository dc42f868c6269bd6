package controller

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

func (s *script) request(d *datadriven.TestData) kmsg.Request {
	a := parseArgs(s.t, d)
	req := s.build(d, a)
	version := map[string]int16{"delete": 6, "update-features": 1}[d.Cmd]
	if version == 0 {
		version = req.MaxVersion()
	}
	req.SetVersion(int16(a.int("version", int64(version))))
	return req
}

func (s *script) build(d *datadriven.TestData, a args) kmsg.Request {
	switch d.Cmd {
	case "register":
		return s.register(a)
	case "withdraw": // from partition 0 of a topic
		id, topic := int32(a.int("id", 1)), s.img.TopicByName(a.words[0])
		p := topic.Partition(0)
		log := protocol.LogEnd{TopicID: topic.ID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: int32(a.int("partition-epoch", int64(p.PartitionEpoch))), Withdraws: true}
		return &protocol.ReportLogEndsRequest{BrokerID: id, BrokerEpoch: s.epochOf(id), Logs: []protocol.LogEnd{log}}
	case "register-controller":
		req := newRegistration(int32(a.int("id", 1)), []config.Endpoint{{Name: "CONTROLLER", Host: "localhost", Port: 9093}})
		req.IncarnationID = uuid.UUID{0: 7, 15: 1}
		if !a.has("ottla") {
			req.Features = req.Features[:len(req.Features)-1]
		}
		return req
	case "heartbeat":
		req := kmsg.NewPtrBrokerHeartbeatRequest()
		req.BrokerID = int32(a.int("id", 1))
		s.disconnected[req.BrokerID] = false
		req.BrokerEpoch = a.int("epoch", s.epochOf(req.BrokerID))
		req.CurrentMetadataOffset = a.int("offset", s.img.Offset)
		req.WantFence, req.WantShutdown = a.has("fence"), a.has("shutdown")
		protocol.SetSymptoms(req, symptomsOf(a, req.BrokerID))
		protocol.SetReadiness(req, readinessOf(a))
		file := protocol.FileSettings{HasRegistry: a.has("registry")}
		for _, key := range config.ReplicationKeys() {
			if n := a.int(key, 0); n > 0 {
				file.Values = append(file.Values, protocol.FileSetting{Key: key, Value: int32(n)})
			}
		}
		protocol.SetFileSettings(req, file)
		if n := a.int("offline", 0); n > 0 {
			req.OfflineLogDirs = [][16]byte{dir(req.BrokerID, byte(n))}
		}
		if a.has("cordoned-none") {
			req.CordonedLogDirs = [][16]byte{}
		}
		return req
	case "unregister":
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = int32(a.int("id", 1))
		return req
	case "create":
		return s.create(a, d.Input)
	case "delete":
		req := kmsg.NewPtrDeleteTopicsRequest()
		for _, w := range a.words {
			topic := kmsg.NewDeleteTopicsRequestTopic()
			topic.Topic = &w
			req.Topics = append(req.Topics, topic)
		}
		if id, ok := a.named["id"]; ok {
			topic := kmsg.NewDeleteTopicsRequestTopic()
			topic.TopicID = s.topicID(id)
			req.Topics = append(req.Topics, topic)
		}
		return req
	case "add-partitions":
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.ValidateOnly = a.has("validate-only")
		topic := kmsg.NewCreatePartitionsRequestTopic()
		topic.Topic, topic.Count = a.words[0], int32(a.int("count", 0))
		for _, assignment := range assignments(a) {
			x := kmsg.NewCreatePartitionsRequestTopicAssignment()
			x.Replicas = assignment
			topic.Assignment = append(topic.Assignment, x)
		}
		req.Topics = append(req.Topics, topic)
		return req
	case "alter-config", "replace-config":
		return s.alterConfig(d, a)
	case "isr":
		return s.isr(a)
	case "producer-ids":
		req := kmsg.NewPtrAllocateProducerIDsRequest()
		req.BrokerID = int32(a.int("id", 1))
		req.BrokerEpoch = a.int("epoch", s.epochOf(req.BrokerID))
		return req
	case "assign-dir":
		return s.assignDir(a)
	case "elect":
		req := kmsg.NewPtrElectLeadersRequest()
		if a.has("unclean") {
			req.ElectionType = uncleanElection
		}
		req.ElectionType = int8(a.int("type", int64(req.ElectionType)))
		for i, w := range a.words {
			if !strings.Contains(w, ":") {
				continue
			}
			topic := kmsg.NewElectLeadersRequestTopic()
			name, p := a.topicPartition(i)
			topic.Topic, topic.Partitions = name, []int32{p}
			req.Topics = append(req.Topics, topic)
		}
		return req
	case "reassign":
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.AllowReplicationFactorChange = !a.has("same-factor")
		name, id := a.topicPartition(0)
		p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		p.Partition, p.Replicas = id, a.ids("to")
		topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
		topic.Topic, topic.Partitions = name, append(topic.Partitions, p)
		req.Topics = append(req.Topics, topic)
		return req
	case "reassignments":
		return kmsg.NewPtrListPartitionReassignmentsRequest()
	case "update-features":
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.ValidateOnly = a.has("validate-only")
		for name, level := range a.named {
			if name == "type" || name == "version" {
				continue
			}
			u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
			u.Feature, u.MaxVersionLevel, u.UpgradeType = name, int16(number(s.t, level)), int8(a.int("type", 1))
			req.FeatureUpdates = append(req.FeatureUpdates, u)
		}
		return req
	case "quota":
		return s.quota(a)
	case "scram":
		return s.scram(a)
	case "describe-cluster":
		req := kmsg.NewPtrDescribeClusterRequest()
		req.EndpointType = int8(a.int("type", 2))
		return req
	}
	s.t.Fatalf("unknown command %s", d.Cmd)
	return nil
}

// scram reads words such as +user:1:4096, with mechanism and iterations, and -user:1.
func (s *script) scram(a args) kmsg.Request {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, w := range a.words {
		parts := strings.Split(w[1:], ":")
		mechanism := int8(number(s.t, parts[1]))
		if w[0] == '-' {
			req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: parts[0], Mechanism: mechanism})
			continue
		}
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: parts[0], Mechanism: mechanism, Iterations: int32(number(s.t, parts[2])), Salt: []byte("salt"), SaltedPassword: []byte("salted"),
		})
	}
	return req
}

func (s *script) register(a args) kmsg.Request {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID = int32(a.int("id", 1))
	req.ClusterID = testCluster
	if v, ok := a.named["cluster"]; ok {
		req.ClusterID = v
	}
	req.IncarnationID = uuid.UUID{0: 7, 14: byte(req.BrokerID), 15: byte(a.int("incarnation", 1))}
	if a.has("no-incarnation") {
		req.IncarnationID = uuid.Zero
	}
	req.PreviousBrokerEpoch = a.int("previous", -1)
	if rack, ok := a.named["rack"]; ok {
		req.Rack = &rack
	}
	l := kmsg.NewBrokerRegistrationRequestListener()
	l.Name, l.Host, l.Port = "PLAINTEXT", "localhost", uint16(a.int("port", 9092))
	req.Listeners = append(req.Listeners, l)
	for _, f := range protocol.Features() {
		if a.has("no-" + f.Name) {
			continue
		}
		rf := kmsg.NewBrokerRegistrationRequestFeature()
		rf.Name, rf.MinSupportedVersion, rf.MaxSupportedVersion = f.Name, f.Min, int16(a.int(f.Name, int64(f.Max)))
		req.Features = append(req.Features, rf)
	}
	if _, level := a.named["ottla"]; level || a.has("ottla") {
		rf := kmsg.NewBrokerRegistrationRequestFeature()
		rf.Name, rf.MaxSupportedVersion = protocol.FeatureOttla, int16(a.int("ottla", int64(protocol.OttlaVersionLatest)))
		req.Features = append(req.Features, rf)
	}
	for n := range byte(a.int("dirs", 1)) {
		req.LogDirs = append(req.LogDirs, dir(int32(a.int("dirs-of", int64(req.BrokerID))), n+1))
	}
	if a.has("twice-dir") {
		req.LogDirs = append(req.LogDirs, req.LogDirs[0])
	}
	if a.has("reserved-dir") {
		req.LogDirs = append(req.LogDirs, uuid.LostDir)
	}
	req.IsMigratingZkBroker = a.has("zk")
	return req
}

// assignments reads assign=1,2/2,1: the replicas of each partition.
func assignments(a args) [][]int32 {
	v, ok := a.named["assign"]
	if !ok {
		return nil
	}
	var out [][]int32
	for part := range strings.SplitSeq(v, "/") {
		ids := []int32{}
		for _, s := range strings.FieldsFunc(part, func(r rune) bool { return r == ',' }) {
			ids = append(ids, int32(number(a.t, s)))
		}
		out = append(out, ids)
	}
	return out
}

// create reads one topic a word; configurations stand in the lines below, key=value.
func (s *script) create(a args, input string) kmsg.Request {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly = a.has("validate-only")
	for _, w := range a.words {
		if w == "validate-only" {
			continue
		}
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic = strings.Trim(w, `"`)
		topic.NumPartitions, topic.ReplicationFactor = int32(a.int("partitions", -1)), int16(a.int("factor", -1))
		for i, replicas := range assignments(a) {
			ra := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
			ra.Partition, ra.Replicas = int32(i)+int32(a.int("first", 0)), replicas
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, ra)
		}
		for line := range strings.Lines(input) {
			c := kmsg.NewCreateTopicsRequestTopicConfig()
			name, value, set := strings.Cut(strings.TrimSpace(line), "=")
			c.Name = name
			if set {
				c.Value = &value
			}
			topic.Configs = append(topic.Configs, c)
		}
		req.Topics = append(req.Topics, topic)
	}
	return req
}

var kinds = map[string]kmsg.ConfigResourceType{
	"topic": kmsg.ConfigResourceTypeTopic, "broker": kmsg.ConfigResourceTypeBroker, "group": kmsg.ConfigResourceTypeGroupConfig,
	"client-metrics": kmsg.ConfigResourceTypeClientMetrics, "logger": kmsg.ConfigResourceTypeBrokerLogger,
}

// alterConfig reads operations from the lines below: key=value, -key, key+=item, key-=item.
func (s *script) alterConfig(d *datadriven.TestData, a args) kmsg.Request {
	name := ""
	if len(a.words) > 1 {
		name = a.words[1]
	}
	if d.Cmd == "replace-config" {
		req := kmsg.NewPtrAlterConfigsRequest()
		r := kmsg.NewAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kinds[a.words[0]], name
		for line := range strings.Lines(d.Input) {
			c := kmsg.NewAlterConfigsRequestResourceConfig()
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			c.Name, c.Value = key, &value
			r.Configs = append(r.Configs, c)
		}
		req.Resources = append(req.Resources, r)
		return req
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kinds[a.words[0]], name
	for line := range strings.Lines(d.Input) {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		line = strings.TrimSpace(line)
		if key, ok := strings.CutPrefix(line, "-"); ok {
			c.Name, c.Op = key, kmsg.IncrementalAlterConfigOpDelete
		} else {
			key, value, _ := strings.Cut(line, "=")
			c.Name, c.Value = strings.TrimRight(key, "+-"), &value
			if strings.HasSuffix(key, "+") {
				c.Op = kmsg.IncrementalAlterConfigOpAppend
			}
			if strings.HasSuffix(key, "-") {
				c.Op = kmsg.IncrementalAlterConfigOpSubtract
			}
		}
		r.Configs = append(r.Configs, c)
	}
	req.Resources = append(req.Resources, r)
	return req
}

// isr reads an AlterPartition of one partition; leader, epochs and broker epochs default to what is
// right.
func (s *script) isr(a args) kmsg.Request {
	name, id := a.topicPartition(0)
	now := s.img.PartitionByName(name, id)
	if now == nil {
		now = &metadata.Partition{}
	}
	req := kmsg.NewPtrAlterPartitionRequest()
	req.BrokerID = int32(a.int("from", int64(now.Leader)))
	req.BrokerEpoch = a.int("broker-epoch", s.epochOf(req.BrokerID))
	p := kmsg.NewAlterPartitionRequestTopicPartition()
	p.Partition = id
	p.LeaderEpoch = now.LeaderEpoch + int32(a.int("leader-epoch", 0))
	p.PartitionEpoch = now.PartitionEpoch + int32(a.int("partition-epoch", 0))
	p.LeaderRecoveryState = int8(a.int("recovery", 0))
	for _, b := range a.ids("isr") {
		x := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		x.BrokerID, x.BrokerEpoch = b, a.int("member-epoch", s.epochOf(b))
		p.NewEpochISR = append(p.NewEpochISR, x)
	}
	topic := kmsg.NewAlterPartitionRequestTopic()
	topic.TopicID, topic.Partitions = s.topicID(name), append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return req
}

// quota reads user=u client-id=c ip=i, of which "-" is the default, and key=value or remove=key.
func (s *script) quota(a args) kmsg.Request {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.ValidateOnly = a.has("validate-only")
	e := kmsg.NewAlterClientQuotasRequestEntry()
	for _, name := range slices.Sorted(maps.Keys(a.named)) {
		value := a.named[name]
		switch name {
		case quotaUser, quotaClientID, quotaIP, "planet":
			x := kmsg.NewAlterClientQuotasRequestEntryEntity()
			x.Type, x.Name = name, &value
			if value == "-" {
				x.Name = nil
			}
			e.Entity = append(e.Entity, x)
		case "remove":
			op := kmsg.NewAlterClientQuotasRequestEntryOp()
			op.Key, op.Remove = value, true
			e.Ops = append(e.Ops, op)
		default:
			op := kmsg.NewAlterClientQuotasRequestEntryOp()
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				s.t.Fatal(err)
			}
			op.Key, op.Value = name, n
			e.Ops = append(e.Ops, op)
		}
	}
	req.Entries = append(req.Entries, e)
	return req
}

func (s *script) assignDir(a args) kmsg.Request {
	name, id := a.topicPartition(0)
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID = int32(a.int("id", 1))
	req.BrokerEpoch = s.epochOf(req.BrokerID)
	p := kmsg.NewAssignReplicasToDirsRequestDirectoryTopicPartition()
	p.Partition = id
	topic := kmsg.NewAssignReplicasToDirsRequestDirectoryTopic()
	topic.TopicID, topic.Partitions = s.topicID(name), append(topic.Partitions, p)
	d := kmsg.NewAssignReplicasToDirsRequestDirectory()
	d.ID, d.Topics = dir(req.BrokerID, byte(a.int("dir", 1))), append(d.Topics, topic)
	req.Directories = append(req.Directories, d)
	return req
}
