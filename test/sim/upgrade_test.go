//go:build slow

package sim

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// startOldWorld starts brokers with two log directories each, in a cluster whose metadata.version
// knows of no such thing, and creates a topic that all have.
func startOldWorld(t *testing.T) (*world, uuid.UUID) {
	t.Helper()
	w := newWorld(t, 1, 1, 3)
	old := &records.FeatureLevelRecord{Name: protocol.FeatureMetadataVersion, FeatureLevel: int16(protocol.DirectoriesSince) - 1}
	w.nodes[0].format(uuid.Random(), nil, records.AppendMetadata(nil, old, 0))
	w.giveTwoDisks()
	w.startAll()
	topic := w.createReplicated("t", 3, 2)
	w.write("t", topic, "x")
	w.awaitInSync("t", 3)
	return w, topic
}

// TestDiskFailsAfterUpgrade: after metadata.version was raised, a failed disk is noticed without
// any restart.
func TestDiskFailsAfterUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, topic := startOldWorld(t)
		defer w.stopAll()
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.SetVersion(1)
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType = protocol.FeatureMetadataVersion, int16(protocol.MetadataVersionLatest), 1
		req.FeatureUpdates = append(req.FeatureUpdates, u)
		if err := kerr.ErrorForCode(mustAsk[*kmsg.UpdateFeaturesResponse](w.brokers()[0], req).ErrorCode); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		victim := w.leaderOf("t")
		victim.breakDiskOf("t-0")
		began := time.Now()
		w.write("t", topic, "y")
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the next record was acknowledged after %s", took)
		}
		victim.kill() // it cannot stop cleanly
	})
}

// TestDiskFailsBeforeUpgrade: a broker cannot say that one of its disks has failed. It ends, and
// others lead.
func TestDiskFailsBeforeUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, topic := startOldWorld(t)
		defer w.stopAll()
		victim := w.leaderOf("t")
		victim.breakDiskOf("t-0")
		var ending sync.WaitGroup
		ending.Go(func() {
			<-victim.process.Done()
			victim.kill()
		})
		w.write("t", topic, "y")
		ending.Wait()
		if err := victim.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		w.write("t", topic, "z")
	})
}
