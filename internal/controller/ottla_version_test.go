package controller

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// apacheKafka stands for the supported level of a node that does not know ottla.version.
const apacheKafka = -1

// An upgradedController has become active on the metadata of an older release. That has the brokers
// 1 and 2 in service, each with its id as its epoch.
type upgradedController struct {
	*Controller
	t      *testing.T
	quorum *fakeQuorum
	failed chan error
}

func startUpgraded(t *testing.T, finalized protocol.OttlaVersion, supported int16) upgradedController {
	c := upgradedController{t: t, quorum: newFakeQuorum(0), failed: make(chan error, 1)}
	c.Controller = New(Options{
		NodeID: 1, ClusterID: testCluster, Config: testConfig(t), Quorum: c.quorum, Events: c.quorum, Logger: slog.New(slog.DiscardHandler),
		Connected: func(int32) bool { return false }, OnFailure: func(err error) { c.failed <- err },
	})
	t.Cleanup(c.Close)
	stored := []records.Message{
		&records.FeatureLevelRecord{Name: protocol.FeatureMetadataVersion, FeatureLevel: int16(protocol.MetadataVersionLatest)},
		metadata.OttlaVersionRecord(finalized),
	}
	for id := int32(1); id <= 2; id++ {
		r := registration(registrationWith(id, 1, supported))
		r.BrokerEpoch, r.Fenced = int64(id), false
		stored = append(stored, r)
	}
	var values [][]byte
	for _, m := range stored {
		version, _ := records.MetadataRecordVersion(m, int16(protocol.MetadataVersionLatest))
		values = append(values, records.AppendMetadata(nil, m, version))
	}
	c.quorum.lead(2, 1)
	if err := c.quorum.Propose(1, values); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Millisecond)
	c.quorum.lead(1, 2)
	synctest.Wait()
	return c
}

func registrationWith(id int32, incarnation byte, supported int16) *kmsg.BrokerRegistrationRequest {
	req := registrationOf(id, incarnation)
	if supported != apacheKafka {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: protocol.FeatureOttla, MaxSupportedVersion: supported})
	}
	return req
}

func (c upgradedController) heartbeat(id int32, epoch int64) error {
	return kerr.ErrorForCode(ask[*kmsg.BrokerHeartbeatResponse](c.t, c.Controller, heartbeatOf(id, epoch, epoch)).ErrorCode)
}

// raises counts the committed records of level 3.
func (c upgradedController) raises() int {
	synctest.Wait()
	return c.quorum.count(func(m records.Message) bool {
		r, ok := m.(*records.ConfigRecord)
		return ok && r.Name == protocol.FeatureOttla && r.Value != nil && *r.Value == "3"
	})
}

// After a stop of all nodes the old registrations stop nothing. A retired level is raised once none
// of them is in service, and level 0 stays.
func TestStoppedClusterIsRaised(t *testing.T) {
	for finalized, want := range map[protocol.OttlaVersion]int{0: 0, 1: 1, 2: 1} {
		synctest.Test(t, func(t *testing.T) {
			c := startUpgraded(t, finalized, int16(finalized))
			epoch := ask[*kmsg.BrokerRegistrationResponse](t, c.Controller, registrationWith(1, 2, int16(protocol.OttlaVersionLatest))).BrokerEpoch
			if err := c.heartbeat(1, epoch); err != nil || c.raises() > 0 {
				t.Fatalf("level %d, while broker 2 may still run: %v, %d raises", finalized, err, c.raises())
			}
			for range 10 { // until the session of broker 2 has ended
				time.Sleep(2 * time.Second)
				if err := c.heartbeat(1, epoch); err != nil {
					t.Fatal(err)
				}
			}
			if c.raises() != want {
				t.Errorf("level %d is raised %d times, want %d", finalized, c.raises(), want)
			}
			if err := c.heartbeat(2, 2); err != kerr.StaleBrokerEpoch { //nolint:errorlint // it is not wrapped
				t.Errorf("level %d: the heartbeat of an old broker that was fenced: %v", finalized, err)
			}
			if synctest.Wait(); len(c.failed) > 0 {
				t.Errorf("level %d: %v", finalized, <-c.failed)
			}
		})
	}
}

func TestControllerStopsBesideOldBroker(t *testing.T) {
	for _, test := range []struct {
		name      string
		finalized protocol.OttlaVersion
		supported int16
		remedy    string // empty if the controller continues
	}{
		{"an older release at level 0", 0, 0, "stop all nodes"},
		{"an older release at its own level", 2, 2, "stop all nodes"},
		{"the previous release at level 1", 1, 3, "ottla cluster upgrade"},
		{"the previous release at level 2", 2, 3, "ottla cluster upgrade"},
		{"the previous release at level 0", 0, 3, ""},
		{"the previous release at its own level", 3, 3, ""},
		{"Apache Kafka at level 0", 0, apacheKafka, ""},
		{"Apache Kafka at level 2", 2, apacheKafka, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startUpgraded(t, test.finalized, test.supported)
				err := c.heartbeat(2, 2)
				synctest.Wait()
				if refuses := test.remedy != ""; refuses != (err != nil) || refuses != (len(c.failed) > 0) {
					t.Fatalf("the heartbeat gets %v, and the controller has failed %d times", err, len(c.failed))
				} else if !refuses {
					return
				}
				if err := <-c.failed; !strings.Contains(err.Error(), "broker 2") || !strings.Contains(err.Error(), test.remedy) {
					t.Errorf("the controller stops with: %v", err)
				}
				if c.raises() > 0 {
					t.Error("the level was raised, so the node cannot go back")
				}
			})
		})
	}
}
