package quorum

import (
	"log/slog"
	"sync"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// TestLapseWhileBatchesAreShown: the lease ends while the driver shows new batches. Readers have
// seen the leadership end, so it must not return.
func TestLapseWhileBatchesAreShown(t *testing.T) {
	log, err := openMetaLog(vfs.NewMem(), "/m/"+Topic+"-0", LogOptions{}, 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.close() }()
	v := &Voter{self: member{nodeID: 1}, logReader: logReader{log}, store: &voterStore{state: &raftState{term: 1}}, leading: 1}
	var batches []byte
	for range 1000 { // so that show takes a while
		b := record.NewBuilder(nil, record.BatchOptions{})
		b.Append(record.Record{Value: topicRecord(1)})
		batches = append(batches, b.Bytes()...)
	}
	for range 20 {
		log.update(func(view *view) { view.leader = leadership{id: 1, epoch: 1} })
		led := log.view()
		var driver sync.WaitGroup
		driver.Go(func() {
			for i := 0; i < 100 && log.view().leader.id != NoLeader; i++ {
				if err := v.show(batches); err != nil {
					t.Error(err)
				}
			}
		})
		<-led.changed
		v.lapse()
		driver.Wait()
		if id, epoch := v.Leader(); id != NoLeader {
			t.Fatalf("%d leads again in epoch %d", id, epoch)
		}
	}
}
