package replica

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// A corrupt batch without a copy stays in its segment while health reports it. It leaves once an
// operator has accepted the loss, also while the broker was stopped, or has deleted its offsets.
func TestLostBatchLeavesSegment(t *testing.T) {
	for _, how := range []string{"accepted", "accepted while stopped", "deleted"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				start := func() (*fixture, *Partition) {
					f := newFixture(t, mem, func(o *Options) {
						o.Fetch.Call = func(context.Context, int32, string, kmsg.Request) (kmsg.Response, error) {
							return nil, errors.New("there is no other broker")
						}
					}, "/d")
					f.config.Log.IndexInterval, f.config.Log.Retention = 100, -1
					return f, f.lead([]int32{1}, []int32{1})
				}
				f, p := start()
				var values []string
				for i := range 20 {
					values = append(values, fmt.Sprintf("record %02d", i))
					f.append(p, values[i])
				}
				log := p.view.Load().log
				f.ok(errors.Join(log.Flush(20), mem.Flip(firstSegment, 4*log.Size()/20-5, 1)))
				log.Verify(0, 1<<20)
				time.Sleep(time.Minute)
				if r := p.Integrity().Reported(0); len(r) != 1 || r[0].Kind != integrity.Corrupt || r[0].Status != integrity.Lost {
					t.Fatalf("before the operator acts, the ranges are %+v", r)
				}

				losses, err := storage.ListLosses(mem, "/d")
				f.ok(err)
				switch how {
				case "accepted":
					f.ok(losses[0].Accept(mem))
				case "accepted while stopped":
					f.close(true)
					f.ok(losses[0].Accept(mem))
					f, p = start()
				case "deleted":
					_, _, err := p.DeleteRecords(t.Context(), 4)
					f.ok(err)
				}
				time.Sleep(10 * time.Second)
				e, err := p.view.Load().log.Export(4, 20)
				if err != nil || e == nil {
					t.Fatalf("the segment is not exported: %v; the ranges are %+v", err, p.Integrity().Ranges)
				}
				e.Release()
				if got := f.read(p, 4, ReadUncommitted); fmt.Sprint(got) != fmt.Sprint(values[4:]) {
					t.Errorf("after the gap a reader gets %q", got)
				}
				if r := p.Integrity().Reported(p.LogStartOffset()); len(r) > 0 {
					t.Errorf("health reports %+v", r)
				}
			})
		})
	}
}
