package state

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "ottla/test/rapidseed"
)

// TestHighWatermark takes a leader through random events, beside a model of what the replicas
// really have in their logs and on their disks. After each event it checks what the package comment
// promises.
func TestHighWatermark(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		replicas := []int32{1, 2, 3}
		var fenced []int32
		env := Env{Now: 100_000, LagMax: 1000, MinISR: rapid.IntRange(1, 3).Draw(t, "min.insync.replicas")}
		env.Disks = DiskWait(rapid.IntRange(0, 2).Draw(t, "disks"))
		env.Eligible = func(id int32, epoch int64) bool { return !slices.Contains(fenced, id) }
		p := New(1, 0, 0)
		reg := Registration{Replicas: replicas, ISR: replicas, Leader: 1, LeaderEpoch: 0, PartitionEpoch: 0}
		p.Become(reg, 0, 0, &env)
		held, synced := map[int32]int64{1: 0, 2: 0, 3: 0}, map[int32]int64{1: 0, 2: 0, 3: 0}
		var proposed *Proposal
		// known is the ISR as the leader has taken it over. That may be later than the controller's
		// answer: see Committed. Until then the leader waits for the members of both.
		known := reg.ISR
		leo, hw, durable := int64(0), int64(0), int64(0)
		follower := rapid.SampledFrom([]int32{2, 3})

		check := func(*rapid.T) {
			now := p.HighWatermark()
			if now < hw {
				t.Fatalf("the high watermark went back from %d to %d", hw, now)
			}
			if now > hw && len(known) < env.MinISR {
				t.Fatalf("the high watermark moved to %d with ISR %v", now, known)
			}
			hw = now
			if now := p.DurableOffset(); now < durable || now > hw {
				t.Fatalf("the durable offset went from %d to %d, the high watermark is %d", durable, now, hw)
			}
			if p.DurableOffset() > durable && len(known) < env.MinISR {
				t.Fatalf("the durable offset moved to %d with ISR %v", p.DurableOffset(), known)
			}
			durable = p.DurableOffset()
			isr := slices.Concat(known, reg.ISR)
			if q := p.Proposed(); q != nil {
				isr = append(isr, q.ISR...)
			}
			for _, id := range isr {
				if held[id] < hw {
					t.Fatalf("replica %d of the maximal ISR ends at %d, the high watermark is %d", id, held[id], hw)
				}
				if env.Disks != NobodyWaits && synced[id] < durable {
					t.Fatalf("replica %d of the maximal ISR is on the disk up to %d, the durable offset is %d", id, synced[id], durable)
				}
				if env.Disks == EveryoneWaits && synced[id] < hw {
					t.Fatalf("replica %d of the maximal ISR is on the disk up to %d, the high watermark is %d", id, synced[id], hw)
				}
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"": check,
			"append": func(t *rapid.T) {
				leo += rapid.Int64Range(1, 5).Draw(t, "records")
				held[1] = leo
				p.Appended(leo, &env)
			},
			"want": func(t *rapid.T) { p.Want(leo) },
			"sync": func(t *rapid.T) {
				id := rapid.SampledFrom(replicas).Draw(t, "replica")
				synced[id] += rapid.Int64Range(0, held[id]-synced[id]).Draw(t, "synced")
				if id == 1 {
					p.Synced(synced[1], &env)
				}
			},
			"fetch": func(t *rapid.T) {
				id := follower.Draw(t, "follower")
				_, join, err := p.Fetched(Fetch{Replica: id, Offset: held[id], SyncedOffset: synced[id], BrokerEpoch: -1}, leo, &env)
				if err != nil {
					t.Fatal(err)
				}
				if join != nil {
					proposed = join
				}
				// The leader learns of these records from the next fetch.
				held[id] += rapid.Int64Range(0, leo-held[id]).Draw(t, "received")
			},
			"time":  func(t *rapid.T) { env.Now += rapid.Int64Range(0, 1500).Draw(t, "ms") },
			"fence": func(t *rapid.T) { fenced = []int32{follower.Draw(t, "follower")} },
			"heal":  func(t *rapid.T) { fenced = nil },
			"shrink": func(t *rapid.T) {
				if s := p.Shrink(&env); s != nil {
					proposed = s
				}
			},
			"answer": func(t *rapid.T) {
				if proposed == nil || proposed != p.Proposed() {
					return // nothing is in flight
				}
				if rapid.Bool().Draw(t, "refused") {
					p.Refused(proposed)
					return
				}
				reg.ISR, reg.PartitionEpoch = proposed.ISR, reg.PartitionEpoch+1
				if rapid.Bool().Draw(t, "by the metadata log") {
					p.Become(reg, leo, synced[1], &env)
				} else {
					p.Committed(reg, &env)
				}
				if p.Proposed() == nil {
					known = reg.ISR
				}
			},
			"epoch": func(t *rapid.T) {
				reg.LeaderEpoch++
				reg.PartitionEpoch++
				p.Become(reg, leo, synced[1], &env)
				known = reg.ISR
			},
			"recheck": func(t *rapid.T) { p.Recheck(&env) },
		})
	})
}
