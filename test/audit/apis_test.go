package audit_test

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/internal/objstore"
	"ottla/internal/objstore/s3"
	"ottla/internal/protocol"
	"ottla/test/testnode"
)

func init() { objstore.Register("s3", s3.Open) }

// notAudited has the APIs by which no administrator changes anything, by the reason. APIs that are
// named Describe… or List… need no line.
var notAudited = map[string]string{
	"reads": "ApiVersions Metadata Fetch OffsetFetch OffsetForLeaderEpoch FindCoordinator ConsumerGroupDescribe ShareGroupDescribe StreamsGroupDescribe " +
		"CheckNode ProbeMirror FetchMirrorSource",
	"applications": "SaslHandshake SaslAuthenticate Produce AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit JoinGroup SyncGroup Heartbeat LeaveGroup " +
		"ConsumerGroupHeartbeat ShareGroupHeartbeat ShareFetch ShareAcknowledge StreamsGroupHeartbeat StreamsGroupTopologyDescriptionUpdate " +
		"GetTelemetrySubscriptions PushTelemetry",
	"between nodes": "Vote RaftMessage FetchSnapshot BrokerRegistration BrokerHeartbeat ControllerRegistration AlterPartition AllocateProducerIds " +
		"AssignReplicasToDirs ReportLoad ReportLogEnds ReportAudit ReportEvents WriteHolds FetchSchemas InitializeShareGroupState ReadShareGroupState WriteShareGroupState " +
		"DeleteShareGroupState ReadShareGroupStateSummary",
	"carries or causes a change that is recorded elsewhere": "Envelope EndSession WriteTable AlterSchemas SyncMirror ReportMirror",
}

// A scenario makes one change, by one API. Each builds on those before it.
type scenario struct {
	api string
	// want is a regular expression for the text of the only entry with the user admin; empty if
	// there must be none.
	want string
	do   func(c *cluster)
}

func (c *cluster) did(_ any, err error) {
	c.t.Helper()
	c.ok(err)
}

func (c *cluster) set(kind kmsg.ConfigResourceType, name, key, value string) {
	c.send(-1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}})
}

func offset(topic string, at int64) kadm.Offsets {
	return kadm.Offsets{topic: {0: {Topic: topic, At: at, LeaderEpoch: -1}}}
}

func scenarios() []scenario {
	var hmac []byte
	var voter [16]byte
	acl := kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:shop").AllowHosts("*").Operations(kadm.OpRead)
	table := protocol.TableSpec{Name: "t", Topic: "t", Mode: protocol.TableAppend}
	current := protocol.TableSpec{Name: "t_now", Topic: "t", Mode: protocol.TableDebezium, IntervalMs: 60_000}
	alterCurrent := func(op protocol.TableOp) func(*cluster) {
		return func(c *cluster) {
			if resp := c.send(4, &protocol.AlterTableRequest{Op: op, Spec: current}).(*protocol.AlterTableResponse); resp.ErrorCode != 0 {
				c.t.Errorf("%s: %+v", op, resp)
			}
		}
	}
	return []scenario{
		{"CreateTopics", `create topic t: id >\S+ partitions >1 replicas >2 retention.ms >86400000`, func(c *cluster) {
			c.createTopic("t", []int32{4, 2}, "retention.ms=86400000")
			c.produce("t", 9)
		}},
		{"CreateTopics", "", func(c *cluster) { c.did(c.admin.kadm.ValidateCreateTopics(c.t.Context(), 1, 1, nil, "u")) }},
		{"CreateTopics", "", func(c *cluster) { c.did(c.admin.kadm.CreateTopics(c.t.Context(), 1, 1, nil, "t")) }},
		{"CreatePartitions", "add-partitions topic t: partitions 1>2", func(c *cluster) { c.did(c.admin.kadm.CreatePartitions(c.t.Context(), 1, "t")) }},
		{"IncrementalAlterConfigs", "alter topic t: retention.ms 86400000>90000000", func(c *cluster) { c.set(kmsg.ConfigResourceTypeTopic, "t", "retention.ms", "90000000") }},
		{"AlterConfigs", "alter topic t: retention.ms 90000000> segment.ms >3600000", func(c *cluster) {
			c.did(c.admin.kadm.AlterTopicConfigsState(c.t.Context(), []kadm.AlterConfig{{Name: "segment.ms", Value: new("3600000")}}, "t"))
		}},
		{"IncrementalAlterConfigs", `alter broker : min.insync.replicas >1`, func(c *cluster) { c.set(kmsg.ConfigResourceTypeBroker, "", "min.insync.replicas", "1") }},
		{"IncrementalAlterConfigs", `alter broker : plugin.key >\[hidden\]`, func(c *cluster) { c.set(kmsg.ConfigResourceTypeBroker, "", "plugin.key", secret) }},
		{"IncrementalAlterConfigs", "alter policy : ottla.topic.policy.partitions >..50", func(c *cluster) {
			c.set(kmsg.ConfigResourceTypeBroker, "", "ottla.topic.policy.partitions", "..50")
		}},
		{"IncrementalAlterConfigs", "alter group q: share.auto.offset.reset >earliest", func(c *cluster) {
			c.set(kmsg.ConfigResourceTypeGroupConfig, "q", "share.auto.offset.reset", "earliest")
		}},
		{"IncrementalAlterConfigs", "set-log-levels broker 4: root INFO>FATAL", func(c *cluster) { c.set(kmsg.ConfigResourceTypeBrokerLogger, "4", "root", "FATAL") }},
		{"DeleteRecords", "trim topic t: t:0 0>2", func(c *cluster) { c.did(c.admin.kadm.DeleteRecords(c.t.Context(), offset("t", 2))) }},
		{"DeleteRecords", "", func(c *cluster) { c.did(c.admin.kadm.DeleteRecords(c.t.Context(), offset("t", 1))) }},
		{"AlterReplicaLogDirs", "move topic t: t:0 /(data|more)>/more", func(c *cluster) {
			c.did(c.admin.kadm.AlterBrokerReplicaLogDirs(c.t.Context(), 4, kadm.AlterReplicaLogDirsReq{"/more": {"t": {0: {}}}}))
		}},
		{"AlterPartitionReassignments", "reassign topic t: t:0 4,2>2,4", func(c *cluster) {
			c.did(c.admin.kadm.AlterPartitionAssignments(c.t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {2, 4}}}))
		}},
		{"ElectLeaders", "elect topic t: t:0 4>2", func(c *cluster) {
			c.did(c.admin.kadm.ElectLeaders(c.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"t": {0: {}}}))
		}},

		{"CreateAcls", `create acl t: acl >ALLOW User:shop READ on LITERAL TOPIC t from \*`, func(c *cluster) { c.did(c.admin.kadm.CreateACLs(c.t.Context(), acl)) }},
		{"DeleteAcls", `delete acl t: acl ALLOW User:shop READ on LITERAL TOPIC t from \*>`, func(c *cluster) { c.did(c.admin.kadm.DeleteACLs(c.t.Context(), acl)) }},
		{"AlterUserScramCredentials", `create user vera: SCRAM-SHA-256 >\[hidden\]`, func(c *cluster) {
			c.did(c.admin.kadm.AlterUserSCRAMs(c.t.Context(), nil, []kadm.UpsertSCRAM{{User: "vera", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: secret}}))
		}},
		{"AlterUserScramCredentials", `delete user vera: SCRAM-SHA-256 \[hidden\]>`, func(c *cluster) {
			c.did(c.admin.kadm.AlterUserSCRAMs(c.t.Context(), []kadm.DeleteSCRAM{{User: "vera", Mechanism: kadm.ScramSha256}}, nil))
		}},
		{"AlterClientQuotas", "create quota user=shop: consumer_byte_rate >2000000 producer_byte_rate >1000000", func(c *cluster) {
			c.did(c.admin.kadm.AlterClientQuotas(c.t.Context(), []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("shop")}},
				Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}, {Key: "consumer_byte_rate", Value: 2e6}}}}))
		}},
		{"CreateDelegationToken", `create token \S+: expires >\S+ owner >User:admin renewers >`, func(c *cluster) {
			hmac = c.send(-1, kmsg.NewPtrCreateDelegationTokenRequest()).(*kmsg.CreateDelegationTokenResponse).HMAC
		}},
		{"RenewDelegationToken", `alter token \S+: expires \S+>\S+`, func(c *cluster) { c.send(-1, &kmsg.RenewDelegationTokenRequest{HMAC: hmac, RenewTimeMillis: 60_000}) }},
		{"ExpireDelegationToken", `delete token \S+: expires \S+> owner User:admin> renewers >`, func(c *cluster) {
			c.send(-1, &kmsg.ExpireDelegationTokenRequest{HMAC: hmac, ExpiryPeriodMillis: -1})
		}},

		{"OffsetCommit", "", func(c *cluster) { c.ok(c.admin.kadm.CommitAllOffsets(c.t.Context(), "g", offset("t", 5))) }},
		{"OffsetCommit", "seek group g: t:0 5>3", func(c *cluster) {
			c.did(c.admin.Seek(c.t.Context(), "g", []admin.Seek{{Topic: "t", After: 3}}))
		}},
		{"OffsetDelete", "delete-offsets group g: t:0 3>", func(c *cluster) { c.did(c.admin.kadm.DeleteOffsets(c.t.Context(), "g", kadm.TopicsSet{"t": {0: {}}})) }},
		{"DeleteGroups", "delete group h: t:0 7>", func(c *cluster) {
			c.ok(c.admin.kadm.CommitAllOffsets(c.t.Context(), "h", offset("t", 7)))
			c.did(c.admin.kadm.DeleteGroups(c.t.Context(), "h", "missing"))
		}},
		{"AlterShareGroupOffsets", "seek group q: t:0 >4", func(c *cluster) { c.ok(c.admin.ResetOffsets(c.t.Context(), "q", true, offset("t", 4))) }},
		{"DeleteShareGroupOffsets", "delete-offsets group q: t:0 4>", func(c *cluster) { c.did(c.admin.kadm.DeleteShareGroupOffsets(c.t.Context(), "q", "t")) }},
		{"InitProducerId", "abort transaction x:", func(c *cluster) {
			writer := c.user("admin", kgo.TransactionalID("x")).client // neither it nor its coordinator makes a change
			c.ok(writer.BeginTransaction())
			c.ok(writer.ProduceSync(c.t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
			c.did(admin.AbortTxns(c.t.Context(), c.admin.Cluster, []string{"x"}))
		}},
		{"WriteTxnMarkers", "abort-transaction topic t: t:0 producer 77>", func(c *cluster) {
			c.did(c.admin.kadm.WriteTxnMarkers(c.t.Context(), kadm.TxnMarkers{ProducerID: 77, Topics: kadm.TopicsSet{"t": {0: {}}}}))
		}},

		{"CallSchemaRegistry", "register subject t-value: id >1 type >AVRO version >1", func(c *cluster) {
			c.send(4, &protocol.CallSchemaRegistryRequest{Method: "POST", URI: "/subjects/t-value/versions", Body: []byte(`{"schema":"\"int\""}`)})
		}},
		{"AlterTable", "create table t: mode >append topic >t upkeep >false", func(c *cluster) { c.send(4, &protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: table}) }},
		{"AlterTable", "pause table t: pause >user", func(c *cluster) { c.send(4, &protocol.AlterTableRequest{Op: protocol.PauseTable, Spec: table}) }},
		{"AlterTable", "delete table t: mode append> pause user> topic t> upkeep false>", func(c *cluster) {
			c.send(4, &protocol.AlterTableRequest{Op: protocol.DeleteTable, Spec: table})
		}},
		{"AlterTable", "create table t_now: .*", alterCurrent(protocol.CreateTable)},
		{"AlterTable", "update table t_now: intervalMs 60000>120000 upkeep false>true", func(c *cluster) {
			current.IntervalMs, current.Upkeep = 120_000, true
			alterCurrent(protocol.UpdateTable)(c)
		}},
		{"AlterTable", "", alterCurrent(protocol.UpdateTable)},
		{"AlterTable", "rebuild table t_now:", alterCurrent(protocol.RebuildTable)},
		{"AlterTable", "finish-rebuild table t_now:", alterCurrent(protocol.FinishRebuild)},
		{"AlterTable", "cancel-rebuild table t_now:", alterCurrent(protocol.CancelRebuild)},
		{"AlterTable", "delete table t_now: .*", alterCurrent(protocol.DeleteTable)},
		{"AlterMirror", `create mirror m: .* source >node:9092 .* sourceConfig >\[hidden\] state >mirroring topics >copied`, func(c *cluster) {
			source, connect, err := testnode.StartIn(c.t, c.network, testnode.Options(c.t, testnode.NewDisk(c.t), map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093"}))
			c.ok(err)
			c.t.Cleanup(func() { testnode.MustClose(c.t, source) })
			connect().CreateTopic("copied", 1)
			c.send(1, &protocol.AlterMirrorRequest{Op: protocol.CreateMirror, Spec: protocol.MirrorSpec{Name: "m", Source: "node:9092", Topics: "copied",
				SourceConfig: []protocol.Setting{{Key: "client.id", Value: secret}}}})
		}},
		{"AlterMirror", "failover mirror m: state mirroring>failed-over", func(c *cluster) {
			if copied := c.entries(c.admin, audit.Filter{Topic: "copied"}); len(copied) != 1 || copied[0].Action != audit.Create {
				c.t.Errorf("the mirror has made the entries %+v", copied)
			}
			c.send(1, &protocol.AlterMirrorRequest{Op: protocol.FailOverMirror, Spec: protocol.MirrorSpec{Name: "m"}})
		}},
		{"CreateTopics", "create topic tiered: .*", func(c *cluster) {
			c.createTopic("tiered", []int32{1}, "remote.storage.enable=true", "segment.ms=1000")
			for range 4 {
				c.produce("tiered", 1)
				c.wait(5 * time.Second)
			}
		}},
		{"DeleteRecords", "trim topic tiered: tiered:0 0>2", func(c *cluster) { c.did(c.admin.kadm.DeleteRecords(c.t.Context(), offset("tiered", 2))) }},
		{"UndeleteRecords", "undelete topic tiered: tiered:0 2>0", func(c *cluster) {
			c.send(1, &protocol.UndeleteRecordsRequest{Topic: "tiered", Partitions: []int32{0}, TimeoutMs: 10_000})
		}},
		{"CreateTopics", "create topic keyed: .*", func(c *cluster) { c.createTopic("keyed", []int32{1}, "cleanup.policy=compact") }},
		{"CompactRecords", "compact topic keyed: keyed:0 >0", func(c *cluster) {
			req := &protocol.CompactRecordsRequest{Topic: "keyed", TopicID: c.nodes[1].View().Image().TopicByName("keyed").ID,
				Partitions: []protocol.CompactRecordsRequestPartition{{Replicas: []int32{1}, Again: true}}}
			c.send(1, req)
			req.Partitions[0].Again = false // it only asks how far the replica is
			c.send(1, req)
		}},
		{"DeleteTopics", `delete topic t: id \S+> partitions 2> replicas 2> segment.ms 3600000>`, func(c *cluster) { c.did(c.admin.kadm.DeleteTopic(c.t.Context(), "t")) }},

		{"UpdateFeatures", "alter feature streams.version: level 1>0", func(c *cluster) {
			c.send(-1, &kmsg.UpdateFeaturesRequest{TimeoutMillis: 5000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "streams.version", UpgradeType: 2}}})
		}},
		{"RemoveRaftVoter", "remove-voter controller 3: voters 1 2 3>1 2", func(c *cluster) {
			for _, v := range c.nodes[1].Controller().Voter().Voters() {
				if v.NodeID == 3 {
					voter = v.DirectoryID
				}
			}
			c.send(1, &kmsg.RemoveRaftVoterRequest{VoterID: 3, VoterDirectoryID: voter})
			c.wait(5 * time.Second)
		}},
		{"AddRaftVoter", "add-voter controller 3: voters 1 2>1 2 3", func(c *cluster) {
			c.send(1, &kmsg.AddRaftVoterRequest{VoterID: 3, VoterDirectoryID: voter, TimeoutMillis: 4000, AckWhenCommitted: true,
				Listeners: []kmsg.AddRaftVoterRequestListener{{Name: "CONTROLLER", Host: "n3", Port: 9093}}})
		}},
		{"UnregisterBroker", "unregister broker 4:", func(c *cluster) {
			c.stop(4)
			c.send(1, &kmsg.UnregisterBrokerRequest{BrokerID: 4})
		}},
	}
}

// TestEveryChangeIsAudited fails for a new API, until it has a scenario or a reason to need none.
func TestEveryChangeIsAudited(t *testing.T) {
	keys, all := map[string]int16{}, scenarios()
	var exempt []string
	for _, names := range notAudited {
		exempt = append(exempt, strings.Fields(names)...)
	}
	for key := range int16(math.MaxInt16) {
		api, ok := protocol.Lookup(key)
		if !ok || api.Built == 0 {
			continue
		}
		keys[api.Name] = key
		isExempt := slices.Contains(exempt, api.Name) || strings.HasPrefix(api.Name, "Describe") || strings.HasPrefix(api.Name, "List")
		if isExempt == slices.ContainsFunc(all, func(s scenario) bool { return s.api == api.Name }) {
			t.Errorf("%s needs either a scenario that shows its entry in the audit trail, or a place in notAudited", api.Name)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 3, map[string]string{
			"delegation.token.secret.key":      secret,
			"remote.log.storage.system.enable": "true", "ottla.remote.url": storeURL, "ottla.table.store.url": strings.Replace(storeURL, "data", "tables", 1),
			"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "remote.log.manager.task.interval.ms": "1000",
		})
		for _, s := range all {
			c.admin.sent.Clear()
			began, logged := time.Now(), len(c.logged())
			s.do(c)
			if _, ok := c.admin.sent.Load(keys[s.api]); !ok {
				t.Errorf("the scenario %q does not use %s", s.want, s.api)
			}
			var texts []string
			for _, e := range c.entries(c.admin, audit.Filter{Since: began, User: "admin"}) {
				if texts = append(texts, text(e)); e.Address != clientAddress || e.ClientID != "test" {
					t.Errorf("%s: the actor is %+v", s.api, e.Actor)
				}
			}
			if got := strings.Join(texts, "\n"); !regexp.MustCompile("^" + s.want + "$").MatchString(got) {
				t.Errorf("%s:\n got %s\nwant %s", s.api, got, s.want)
			}
			if lines := strings.Count(c.logged()[logged:], "logger=audit principal=User:admin"); lines != len(texts) {
				t.Errorf("%s: %d lines in the logs for %d entries", s.api, lines, len(texts))
			}
		}
		for _, e := range c.entries(c.admin, audit.Filter{}) {
			if e.Principal != "User:admin" && (e.Action != audit.Create || e.Type != audit.Topic) {
				t.Errorf("the nodes' own work is in the trail: %s by %+v", text(e), e.Actor)
			}
		}
	})
}

// storeURL names a store that the cluster replaces by one in memory.
const storeURL = "s3://lake/data?endpoint=http://127.0.0.1:1&region=r"
