//go:build slow

package acceptance

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

func TestDescribe(t *testing.T) {
	g := underTest(t, ottla.Config{})
	each(t, g, map[string]func(t *testing.T, w *wire, topic string){
		"DescribeTopicPartitions by pages": func(t *testing.T, w *wire, topic string) {
			a, b := newTopic(topic+"-a"), newTopic(topic+"-b")
			a.NumPartitions, b.NumPartitions = 3, 2
			w.createTopics(a, b)
			req := kmsg.NewPtrDescribeTopicPartitionsRequest()
			req.ResponsePartitionLimit = 2
			for _, name := range []string{b.Topic, a.Topic} { // answered in the order of names
				rt := kmsg.NewDescribeTopicPartitionsRequestTopic()
				rt.Topic = name
				req.Topics = append(req.Topics, rt)
			}
			var pages []string
			for range 5 {
				resp := call[*kmsg.DescribeTopicPartitionsResponse](w, req)
				page := ""
				for _, rt := range resp.Topics {
					page += strings.TrimPrefix(*rt.Topic, topic) + ":"
					for _, p := range rt.Partitions {
						page += fmt.Sprintf(" %d(leader %d isr %v elr %v)", p.Partition, p.LeaderID, p.ISR, p.EligibleLeaderReplicas)
					}
				}
				pages = append(pages, page)
				if resp.NextCursor == nil {
					break
				}
				cursor := kmsg.NewDescribeTopicPartitionsRequestCursor()
				cursor.Topic, cursor.Partition = resp.NextCursor.Topic, resp.NextCursor.Partition
				req.Cursor = &cursor
			}
			want := []string{
				"-a: 0(leader 1 isr [1] elr []) 1(leader 1 isr [1] elr [])",
				"-a: 2(leader 1 isr [1] elr [])-b: 0(leader 1 isr [1] elr [])",
				"-b: 1(leader 1 isr [1] elr [])",
			}
			if diff := cmp.Diff(want, pages); diff != "" {
				t.Error(diff)
			}
		},
		"DescribeTopicPartitions of an unknown topic": func(t *testing.T, w *wire, topic string) {
			req := kmsg.NewPtrDescribeTopicPartitionsRequest()
			req.ResponsePartitionLimit = 2000
			rt := kmsg.NewDescribeTopicPartitionsRequestTopic()
			rt.Topic = topic + "-not"
			req.Topics = append(req.Topics, rt)
			equal(t, "answer", outcome(w, req, func(r *kmsg.DescribeTopicPartitionsResponse) int16 { return r.Topics[0].ErrorCode }), "UNKNOWN_TOPIC_OR_PARTITION")
		},
		"DescribeCluster": func(t *testing.T, w *wire, _ string) {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.Version = 2
			req.EndpointType = 1
			r := call[*kmsg.DescribeClusterResponse](w, req)
			if r.ErrorCode != 0 || len(r.ClusterID) != 22 || len(r.Brokers) != 1 {
				t.Fatalf("%+v", r)
			}
			b := r.Brokers[0]
			equal(t, "broker", fmt.Sprintf("%d %s:%d fenced %t", b.NodeID, b.Host, b.Port, b.IsFenced), "1 "+g.addr+" fenced false")
			m := kmsg.NewPtrMetadataRequest()
			m.Version, m.Topics = 12, []kmsg.MetadataRequestTopic{}
			meta := call[*kmsg.MetadataResponse](w, m)
			equal(t, "Metadata", fmt.Sprintf("%s %d %s:%d", *meta.ClusterID, meta.ControllerID, meta.Brokers[0].Host, meta.Brokers[0].Port), fmt.Sprintf("%s 1 %s", r.ClusterID, g.addr))
		},
		"DescribeLogDirs": func(t *testing.T, w *wire, topic string) {
			records := newBatch("v").bytes()
			w.produce(topic, records)
			req := kmsg.NewPtrDescribeLogDirsRequest()
			req.Version = 4
			dt := kmsg.NewDescribeLogDirsRequestTopic()
			dt.Topic, dt.Partitions = topic, []int32{0}
			req.Topics = []kmsg.DescribeLogDirsRequestTopic{dt}
			r := call[*kmsg.DescribeLogDirsResponse](w, req)
			if r.ErrorCode != 0 || len(r.Dirs) != 1 || len(r.Dirs[0].Topics) != 1 {
				t.Fatalf("%+v", r)
			}
			d := r.Dirs[0]
			if d.ErrorCode != 0 || d.Dir == "" || d.TotalBytes <= 0 || d.UsableBytes <= 0 || d.UsableBytes > d.TotalBytes {
				t.Errorf("%+v", d)
			}
			equal(t, "partition", fmt.Sprint(d.Topics[0].Partitions[0].Size, d.Topics[0].Partitions[0].OffsetLag, d.Topics[0].Partitions[0].IsFuture), fmt.Sprint(len(records), 0, false))
		},
		"ListConfigResources": func(t *testing.T, w *wire, topic string) {
			list := func(version int16, types ...int8) *kmsg.ListConfigResourcesResponse {
				req := kmsg.NewPtrListConfigResourcesRequest()
				req.Version, req.ResourceTypes = version, types
				return call[*kmsg.ListConfigResourcesResponse](w, req)
			}
			names := func(r *kmsg.ListConfigResourcesResponse, kind kmsg.ConfigResourceType) (names []string) {
				for _, c := range r.ConfigResources {
					if c.Type == int8(kind) {
						names = append(names, c.Name)
					}
				}
				return names
			}
			all, topics := list(1), list(1, int8(kmsg.ConfigResourceTypeTopic))
			for what, r := range map[string]*kmsg.ListConfigResourcesResponse{"all": all, "topics": topics} {
				if r.ErrorCode != 0 || !slices.Contains(names(r, kmsg.ConfigResourceTypeTopic), topic) {
					t.Errorf("%s: %s, without topic %s: %+v", what, errorName(r.ErrorCode), topic, r.ConfigResources)
				}
			}
			equal(t, "brokers among all", words(names(all, kmsg.ConfigResourceTypeBroker)), "[1]")
			equal(t, "brokers among topics", words(len(names(topics, kmsg.ConfigResourceTypeBroker))), "0")
			equal(t, "version 0, of client metrics alone", words(len(list(0).ConfigResources)), "0")
			equal(t, "no such type", errorName(list(1, 99).ErrorCode), "UNSUPPORTED_VERSION")
		},
		"features in ApiVersions": func(t *testing.T, w *wire, _ string) {
			req := kmsg.NewPtrApiVersionsRequest()
			req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 4, "test", "1"
			r := call[*kmsg.ApiVersionsResponse](w, req)
			supported, finalized := map[string]string{}, map[string]int16{}
			for _, f := range r.SupportedFeatures {
				supported[f.Name] = fmt.Sprintf("%d-%d", f.MinVersion, f.MaxVersion)
			}
			for _, f := range r.FinalizedFeatures {
				finalized[f.Name] = f.MaxVersionLevel
			}
			equal(t, "supported", words(supported["metadata.version"], supported["kraft.version"], supported["group.version"]), "7-33 0-1 0-1")
			equal(t, "finalized", words(finalized["metadata.version"], finalized["kraft.version"], finalized["group.version"]), "33 1 1")
			if r.FinalizedFeaturesEpoch <= 0 {
				t.Errorf("the finalized features are of metadata offset %d", r.FinalizedFeaturesEpoch)
			}
		},
		"DescribeQuorum": func(t *testing.T, w *wire, _ string) {
			req := kmsg.NewPtrDescribeQuorumRequest()
			req.Version = 2
			dt := kmsg.NewDescribeQuorumRequestTopic()
			dt.Topic, dt.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{kmsg.NewDescribeQuorumRequestTopicPartition()}
			req.Topics = []kmsg.DescribeQuorumRequestTopic{dt}
			r := call[*kmsg.DescribeQuorumResponse](w, req)
			if r.ErrorCode != 0 || len(r.Topics) != 1 || len(r.Nodes) != 1 {
				t.Fatalf("%+v", r)
			}
			p := r.Topics[0].Partitions[0]
			if p.ErrorCode != 0 || p.LeaderID != 1 || p.LeaderEpoch < 1 || p.HighWatermark <= 0 || len(p.CurrentVoters) != 1 || p.CurrentVoters[0].ReplicaID != 1 || len(p.Observers) != 0 {
				t.Errorf("%+v", p)
			}
			dt.Topic = "other"
			req.Topics = []kmsg.DescribeQuorumRequestTopic{dt}
			other := call[*kmsg.DescribeQuorumResponse](w, req)
			equal(t, "another topic", errorName(other.Topics[0].Partitions[0].ErrorCode), "UNKNOWN_TOPIC_OR_PARTITION")
		},
		"ElectLeaders": func(t *testing.T, w *wire, topic string) {
			req := kmsg.NewPtrElectLeadersRequest()
			req.Version, req.TimeoutMillis = 2, 10_000
			et := kmsg.NewElectLeadersRequestTopic()
			et.Topic, et.Partitions = topic, []int32{0}
			req.Topics = []kmsg.ElectLeadersRequestTopic{et}
			code := func(r *kmsg.ElectLeadersResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
			equal(t, "preferred", outcome(w, req, code), "ELECTION_NOT_NEEDED")
			req.ElectionType = 1
			equal(t, "unclean", outcome(w, req, code), "ELECTION_NOT_NEEDED")
			req.Topics[0].Topic = topic + "-not"
			equal(t, "unknown topic", outcome(w, req, code), "UNKNOWN_TOPIC_OR_PARTITION")
		},
		"reassignments": func(t *testing.T, w *wire, topic string) {
			alter := func(replicas ...int32) string {
				req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
				req.Version, req.TimeoutMillis = 1, 10_000
				p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
				p.Replicas = replicas
				at := kmsg.NewAlterPartitionAssignmentsRequestTopic()
				at.Topic, at.Partitions = topic, []kmsg.AlterPartitionAssignmentsRequestTopicPartition{p}
				req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{at}
				return outcome(w, req, func(r *kmsg.AlterPartitionAssignmentsResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
			}
			equal(t, "to where it is", alter(1), none)
			equal(t, "to an unknown broker", alter(99), "INVALID_REPLICA_ASSIGNMENT")
			equal(t, "cancel", alter(), "NO_REASSIGNMENT_IN_PROGRESS")
			list := kmsg.NewPtrListPartitionReassignmentsRequest()
			list.TimeoutMillis = 10_000
			r := call[*kmsg.ListPartitionReassignmentsResponse](w, list)
			equal(t, "list", words(errorName(r.ErrorCode), len(r.Topics)), "NONE 0")
		},
		"UpdateFeatures": func(t *testing.T, w *wire, _ string) {
			update := func(feature string, level int16, dry bool) string {
				req := kmsg.NewPtrUpdateFeaturesRequest()
				req.Version, req.TimeoutMillis, req.ValidateOnly = 2, 10_000, dry
				f := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
				f.Feature, f.MaxVersionLevel, f.UpgradeType = feature, level, 1
				req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{f}
				return outcome(w, req, func(r *kmsg.UpdateFeaturesResponse) int16 { return r.ErrorCode })
			}
			equal(t, "metadata.version to what it is", update("metadata.version", 33, true), none)
			equal(t, "metadata.version beyond", update("metadata.version", 99, true), "INVALID_UPDATE_VERSION")
			equal(t, "unknown feature", update("no.such.version", 1, true), "INVALID_UPDATE_VERSION")
			equal(t, "metadata.version down as an upgrade", update("metadata.version", 20, true), "INVALID_UPDATE_VERSION")
		},
	})
}
