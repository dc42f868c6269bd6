package node_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/transport"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// A runningController stands for a controller of another release. It serves only ApiVersions.
type runningController struct {
	apache               bool
	supported, finalized int16 // levels of ottla.version; 0 is not listed
}

func (c runningController) Handle(_ context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	resp := r.Body.ResponseKind().(*kmsg.ApiVersionsResponse)
	resp.ApiKeys = protocol.Advertised(protocol.OnController, protocol.OwnSoftware)
	if c.apache {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: kmsg.BeginQuorumEpoch.Int16()})
	}
	if c.supported > 0 {
		resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: protocol.FeatureOttla, MaxVersion: c.supported}}
	}
	if c.finalized > 0 {
		resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: protocol.FeatureOttla, MaxVersionLevel: c.finalized}}
	}
	return resp, nil
}

// TestNodeRefusesEarlyUpgrade: a node that refuses has not touched its disk. Any other node goes on
// to the disk, whose failure ends the test's start.
func TestNodeRefusesEarlyUpgrade(t *testing.T) {
	for _, test := range []struct {
		name        string
		controllers []runningController
		remedy      string // empty if the node starts
	}{
		{"all are stopped", nil, ""},
		{"Apache Kafka", []runningController{{apache: true}}, ""},
		{"a release without levels", []runningController{{}}, "stop all nodes"},
		{"an older release", []runningController{{supported: 2, finalized: 2}}, "stop all nodes"},
		{"an older release beside this one", []runningController{{supported: 4}, {supported: 2}}, "stop all nodes"},
		{"the previous release at level 0", []runningController{{supported: 3}}, ""},
		{"the previous release at level 1", []runningController{{supported: 3, finalized: 1}}, "needs level 3"},
		{"the previous release at level 2", []runningController{{supported: 3, finalized: 2}}, "needs level 3"},
		{"the previous release at level 3", []runningController{{supported: 3, finalized: 3}}, ""},
		{"one of them still replays its log", []runningController{{supported: 3, finalized: 2}, {supported: 3, finalized: 3}}, ""},
		{"this release before the level is raised", []runningController{{supported: 4, finalized: 1}}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := memnet.New()
				for i, c := range test.controllers {
					l, err := network.Listen(fmt.Sprint("node:", 8002+i))
					if err != nil {
						t.Fatal(err)
					}
					s := transport.NewServer(transport.Options{Handler: c, Budget: transport.NewBudget(1 << 20), Logger: slog.New(slog.DiscardHandler)})
					go func() { _ = s.Serve(l, transport.Listener{Kind: protocol.OnController}) }() // until Close
					defer s.Close()
				}
				disk, touched := vfs.NewMem(), errors.New("the disk was touched")
				disk.Inject(func(vfs.Op) error { return touched })
				_, _, err := testnode.StartIn(t, network, testnode.Options(t, disk, map[string]string{
					"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:8001", "controller.quorum.voters": "1@node:8001,2@node:8002,3@node:8003",
				}))
				if errors.Is(err, touched) != (test.remedy == "") || !strings.Contains(fmt.Sprint(err), test.remedy) {
					t.Errorf("the start ends with: %v", err)
				}
			})
		})
	}
}
