package balancer

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/test/testenv"
)

// TestNewBroker: a broker that joins has its share within two minutes, and then nothing moves any
// more.
func TestNewBroker(t *testing.T) {
	run(t, 3, 3, func(w *world) {
		w.pass(time.Minute)
		w.expect(even, "")
		w.join(3)
		w.pass(2 * time.Minute)
		leaders, replicas := w.led()
		for id := range int32(4) {
			if leaders[id] < 13 || leaders[id] > 17 || replicas[id] < 27 || replicas[id] > 33 {
				t.Errorf("broker %d leads %d of 60 partitions, and has %d of 120 replicas", id, leaders[id], replicas[id])
			}
		}
		w.pass(time.Minute)
		w.expect(even, "")
		before := w.image
		w.pass(3 * time.Hour)
		if w.image != before {
			t.Error("partitions moved on")
		}
	})
}

// TestAwaitsReadiness: a new broker gets no partitions before it is ready to lead them.
func TestAwaitsReadiness(t *testing.T) {
	run(t, 3, 3, func(w *world) {
		w.pass(time.Minute)
		w.join(3)
		w.b.NoteReadiness(3, protocol.WarmingUp)
		w.pass(2 * time.Minute)
		w.expect(waiting, "broker 3 has started less than ottla.leader.warmup.ms ago")
		if _, replicas := w.led(); replicas[3] != 0 {
			t.Errorf("broker 3 has %d replicas while it warms up", replicas[3])
		}
		w.b.NoteReadiness(3, protocol.Ready)
		w.pass(2 * time.Minute)
		if leaders, _ := w.led(); leaders[3] < 13 {
			t.Errorf("broker 3 leads %d of 60 partitions once it is ready", leaders[3])
		}
	})
}

// TestWaits: nothing moves while a broker is silent or away, while an administrator moves
// something, or while it is switched off.
func TestWaits(t *testing.T) {
	run(t, 4, 3, func(w *world) {
		w.silent[2] = true
		w.pass(time.Minute)
		w.expect(waiting, "broker 2 has not reported")
		w.silent[2] = false
		w.fence(1)
		w.pass(time.Minute)
		w.expect(waiting, "broker 1 is down")
		w.back(1)
		r := records.NewPartitionChangeRecord()
		r.TopicID, r.PartitionID, r.AddingReplicas, r.Replicas, r.Directories = topic, 5, []int32{3}, []int32{2, 0, 3}, make([]uuid.UUID, 3)
		w.apply(r)
		w.full = true
		w.pass(time.Minute)
		w.expect(waiting, "an administrator is reassigning t-5")
		if _, replicas := w.led(); replicas[3] != 1 {
			t.Errorf("broker 3 has %d replicas", replicas[3])
		}
		r = records.NewPartitionChangeRecord()
		r.TopicID, r.PartitionID, r.AddingReplicas = topic, 5, []int32{}
		w.apply(r)
		w.enabled = false
		w.expect(paused, "ottla.balance.enable") // before the next look
		w.pass(time.Minute)
		w.expect(paused, "ottla.balance.enable")
		if plan := w.b.Describe(&protocol.DescribeBalanceRequest{Plan: true}).Planned; len(plan) == 0 {
			t.Error("there is no plan")
		}
		w.enabled = true
		w.expect(waiting, "resumed")
		w.pass(lasting + time.Minute)
		if _, replicas := w.led(); replicas[3] < 20 {
			t.Errorf("broker 3 has %d replicas", replicas[3])
		}
	})
}

// TestGone: the replicas of a broker that stays away are made anew on the others.
func TestGone(t *testing.T) {
	run(t, 4, 4, func(w *world) {
		w.pass(time.Minute)
		w.fence(1)
		w.pass(9 * time.Minute)
		if _, replicas := w.led(); replicas[1] != 40 {
			t.Errorf("broker 1 has %d replicas", replicas[1])
		}
		w.pass(10 * time.Minute)
		if _, replicas := w.led(); replicas[1] != 0 {
			t.Errorf("broker 1 has %d replicas", replicas[1])
		}
		history := w.b.Describe(&protocol.DescribeBalanceRequest{}).Ended
		if len(history) < 40 || history[0].Outcome != "moved" || !strings.Contains(history[len(history)-1].Why, "broker 1 is gone") {
			t.Errorf("the history has %d moves, such as %+v", len(history), history[:min(1, len(history))])
		}
		w.active = false
		w.pass(Interval)
		if left := w.b.Describe(&protocol.DescribeBalanceRequest{}); len(left.Ended) > 0 {
			t.Error(fmt.Sprint("a controller that is not active any more knows ", len(left.Ended), " moves"))
		}
	})
}

// TestStuck: what does not arrive at a new broker stays where it was, and is tried again later.
func TestStuck(t *testing.T) {
	run(t, 4, 3, func(w *world) {
		w.full = true
		w.pass(5 * time.Minute)
		w.expect(moving, "")
		w.pass(10 * time.Minute)
		if ended := w.b.Describe(&protocol.DescribeBalanceRequest{}).Ended; len(ended) == 0 || ended[0].Outcome != "it did not arrive" {
			t.Errorf("ended have %+v", ended[:min(1, len(ended))])
		}
		w.full = false
		w.pass(2 * time.Hour)
		if _, replicas := w.led(); replicas[3] < 27 {
			t.Errorf("broker 3 has %d replicas", replicas[3])
		}
	})
}

// TestReplaced: what an administrator gives other replicas meanwhile is no longer the balancer's,
// however long it takes.
func TestReplaced(t *testing.T) {
	run(t, 4, 3, func(w *world) {
		w.full = true
		w.pass(5 * time.Minute)
		w.expect(moving, "")
		id, to := int32(0), []int32(nil)
		for n, p := range w.image.Topic(topic).Partitions() {
			if len(p.Adding) > 0 {
				id, to = n, []int32{p.Removing[0], p.Adding[0]} // the other one is to go
			}
		}
		w.move(id, to)
		w.pass(time.Hour)
		if p := w.image.Partition(topic, id); !slices.Equal(without(p.Replicas, p.Removing), to) {
			t.Errorf("t-%d is to be on %v, and not on %v, as the administrator has said", id, p.Replicas, to)
		}
	})
}

// TestNoLeader: partitions that only a dead broker has wait for it, and keep nothing else waiting.
func TestNoLeader(t *testing.T) {
	run(t, 4, 4, func(w *world) {
		w.add(80, 200, 1)
		w.fence(1)
		w.pass(30 * time.Minute)
		w.expect(even, "")
		if _, replicas := w.led(); replicas[1] != 120 {
			t.Errorf("broker 1 has %d replicas", replicas[1])
		}
	})
}

// TestUnregistered: the replicas of a broker that was removed are made anew, too.
func TestUnregistered(t *testing.T) {
	run(t, 4, 4, func(w *world) {
		w.pass(time.Minute)
		w.fence(1)
		w.apply(&records.UnregisterBrokerRecord{BrokerID: 1, BrokerEpoch: 1})
		w.pass(10 * time.Minute)
		if _, replicas := w.led(); replicas[1] != 0 {
			t.Errorf("broker 1 has %d replicas", replicas[1])
		}
	})
}

// TestOrphan: a controller ends with the broker that it moves partitions to. The next one ends
// those moves, which nobody else would, and goes on.
func TestOrphan(t *testing.T) {
	run(t, 5, 4, func(w *world) {
		w.full = true
		w.pass(2 * time.Minute)
		w.expect(moving, "")
		w.active = false
		w.fence(4)
		w.pass(Interval)
		w.active, w.full = true, false
		w.pass(20 * time.Minute)
		w.expect(even, "")
		if _, replicas := w.led(); replicas[4] != 0 {
			t.Errorf("broker 4 has %d replicas", replicas[4])
		}
	})
}

// TestInherited: another controller becomes the active one while partitions are on their way. They
// are still copied slowly, and given up if they do not arrive.
func TestInherited(t *testing.T) {
	run(t, 4, 3, func(w *world) {
		w.cpu, w.full = 3.5, true
		w.pass(time.Minute)
		before := w.told[3]
		w.active = false
		w.pass(Interval)
		w.active = true
		w.pass(time.Minute)
		w.expect(moving, "")
		if now := w.told[3]; len(now.Copied) == 0 || !reflect.DeepEqual(now.Copied, before.Copied) || now.CopyRate == 0 {
			t.Errorf("broker 3 was told %+v, and now %+v", before, now)
		}
		w.pass(patience + time.Minute)
		if ended := w.b.Describe(&protocol.DescribeBalanceRequest{}).Ended; len(ended) == 0 || ended[len(ended)-1].Outcome != "it did not arrive" {
			t.Errorf("ended have %+v", ended)
		}
	})
}

// TestCopyRate: busy brokers copy slowly, but faster than clients write.
func TestCopyRate(t *testing.T) {
	run(t, 4, 3, func(w *world) {
		w.cpu, w.full = 3.5, true
		w.pass(time.Minute)
		answer, copied := w.b.Report(w.report(3)), 0
		for _, t := range answer.Copied {
			copied += len(t.Partitions)
		}
		if copied == 0 || answer.CopyRate < int64(copied)*1e6+1e6 {
			t.Errorf("broker 3 may copy %d bytes a second of %d partitions, to each of which clients write 1 MB/s", answer.CopyRate, copied)
		}
	})
}

// TestPeaks: a peak of a minute moves nothing, and one of ten minutes does.
func TestPeaks(t *testing.T) {
	run(t, 4, 4, func(w *world) {
		w.pass(time.Minute)
		before := w.image
		for range 4 {
			w.peak = true
			w.pass(time.Minute)
			w.peak = false
			w.pass(time.Hour)
		}
		if w.image != before {
			t.Errorf("%d partitions moved", len(w.b.Describe(&protocol.DescribeBalanceRequest{}).Ended))
		}
		w.peak = true
		w.pass(10 * time.Minute)
		if w.image == before {
			t.Error("nothing moves")
		}
	})
}

// TestNoPlan: while a broker has not said what it can bear, there is no plan that an administrator
// could carry out.
func TestNoPlan(t *testing.T) {
	run(t, 4, 4, func(w *world) {
		w.silent[1] = true
		w.pass(time.Minute)
		if plan := w.b.Describe(&protocol.DescribeBalanceRequest{Plan: true}).Planned; len(plan) > 0 {
			t.Errorf("%d partitions are to move, such as %+v", len(plan), plan[0])
		}
	})
}

// TestRefused: what the controller did not take is asked for again soon.
func TestRefused(t *testing.T) {
	run(t, 4, 3, func(w *world) {
		w.refuses = true
		w.pass(time.Minute)
		w.expect(waiting, "the controller did not accept the last plan")
		w.refuses = false
		w.pass(2 * time.Minute)
		if _, replicas := w.led(); replicas[3] < 27 {
			t.Errorf("broker 3 has %d replicas", replicas[3])
		}
	})
}

// TestComeAndGo: brokers come and go, controllers change, disks are full for a while, and an
// administrator moves partitions. When all that is over, the load gets even.
func TestComeAndGo(t *testing.T) {
	seeds := uint64(3)
	if testenv.Sampled() {
		seeds = 1
	}
	for seed := range seeds {
		run(t, 6, 5, func(w *world) {
			rng := rand.New(rand.NewPCG(seed, 0))
			for range 10 {
				id, n := rng.Int32N(6), rng.Int32N(100)
				switch b, p := w.image.Broker(id), w.image.Partition(topic, n); rng.IntN(4) {
				case 0:
					if b.Fenced {
						w.back(id)
					} else {
						w.fence(id)
					}
				case 1:
					w.active = false
					w.pass(Interval)
					w.active = true
				case 2:
					if len(p.Adding) == 0 && !slices.Contains(p.Replicas, id) {
						w.move(n, []int32{id, p.Replicas[rng.IntN(2)]})
					}
				case 3:
					w.full = !w.full
				}
				w.pass(time.Duration(1+rng.IntN(45)) * time.Minute)
			}
			w.full = false
			for b := range w.image.Brokers() {
				w.back(b.ID)
			}
			w.pass(3 * time.Hour)
			w.expect(even, "")
			_, replicas := w.led()
			for id := range int32(6) {
				if replicas[id] < 25 || replicas[id] > 41 {
					t.Errorf("seed %d: broker %d has %d of 200 replicas", seed, id, replicas[id])
				}
			}
		})
	}
}

// TestOrphanWithOnlyCopy: a partition is on its way to two brokers. One has the records when the
// other one and the old one die. To end that reassignment would delete the only copy.
func TestOrphanWithOnlyCopy(t *testing.T) {
	run(t, 3, 0, func(w *world) {
		w.add(0, 1, 0)
		w.move(0, []int32{1, 2})
		r := records.NewPartitionChangeRecord()
		r.TopicID, r.PartitionID, r.ISR = topic, 0, []int32{0, 1}
		w.apply(r)
		w.fence(0)
		w.fence(2)
		w.turns.Add(1)
		time.Sleep(20 * time.Minute)
		synctest.Wait()
		if p := w.image.Partition(topic, 0); !slices.Contains(p.Replicas, 1) {
			t.Errorf("the replicas are on %v", p.Replicas)
		}
	})
}

// TestSourceDies: a broker dies for good while its lone replicas are on their way. Those moves can
// neither end nor be cancelled. Its other replicas are made anew all the same.
func TestSourceDies(t *testing.T) {
	run(t, 3, 0, func(w *world) {
		w.add(0, 10, 0)
		w.full = true
		w.pass(time.Minute)
		w.expect(moving, "")
		w.add(10, 20, 1, 0)
		w.fence(0)
		w.full = false
		w.pass(30 * time.Minute)
		w.expect(even, "")
		if _, replicas := w.led(); replicas[0] != 10 {
			t.Errorf("broker 0 has %d replicas", replicas[0])
		}
	})
}

// TestMoveWaitsForAnotherReplica: the new replica is in sync, but the controller keeps the old one
// too, as a third has died. The dead broker's other replicas do not wait for that move.
func TestMoveWaitsForAnotherReplica(t *testing.T) {
	run(t, 4, 0, func(w *world) {
		w.add(0, 10, 0, 1)
		w.held = true
		w.pass(6 * time.Minute)
		w.expect(moving, "")
		w.add(10, 11, 0, 1)
		w.fence(1)
		w.pass(30 * time.Minute)
		if p := w.image.Partition(topic, 10); !slices.Equal(p.Removing, []int32{1}) {
			t.Errorf("the replica on the dead broker is not being replaced: %+v", p)
		}
	})
}

// TestGoneWhileOthersMove: a move that an administrator or an earlier controller began does not get
// on. The replicas of a dead broker do not wait for it.
func TestGoneWhileOthersMove(t *testing.T) {
	run(t, 4, 4, func(w *world) {
		w.unreached = func(partition, _ int32) bool { return partition == 0 }
		w.move(0, []int32{2, 1})
		w.fence(1)
		w.pass(20 * time.Minute)
		w.expect(waiting, "an administrator is reassigning t-0")
		if _, replicas := w.led(); replicas[1] != 1 {
			t.Errorf("broker 1 has %d replicas", replicas[1])
		}
		for _, m := range w.b.Describe(&protocol.DescribeBalanceRequest{}).Ended {
			if m.From != 1 {
				t.Errorf("meanwhile moved %+v", m)
			}
		}
	})
}

// TestBrokerThatCannotCopy: a broker reaches the controller, but no other broker. It has nothing,
// and so looks like the best place for the replicas of a dead one. They get to others.
func TestBrokerThatCannotCopy(t *testing.T) {
	run(t, 5, 4, func(w *world) {
		w.unreached = func(_, broker int32) bool { return broker == 4 }
		w.fence(1)
		w.pass(40 * time.Minute)
		if _, replicas := w.led(); replicas[1] != 0 {
			t.Errorf("broker 1 has %d replicas", replicas[1])
		}
	})
}

// TestNonsense: a report with numbers that cannot be leaves no trace.
func TestNonsense(t *testing.T) {
	for _, x := range []float64{math.NaN(), math.Inf(1), -1e300, 1e300} {
		run(t, 3, 3, func(w *world) {
			w.pass(time.Minute)
			own, led := w.report(0), w.report(1)
			own.CPU, led.Topics[0].Partitions[0].In = x, x
			w.b.Report(own)
			w.b.Report(led)
			w.pass(4 * time.Minute)
			if is := w.b.Describe(&protocol.DescribeBalanceRequest{}); is.Wanted != 3 || is.Brokers[1].In != 40e6 {
				t.Errorf("after %v, %d brokers are wanted, and one receives %v bytes a second", x, is.Wanted, is.Brokers[1].In)
			}
		})
	}
}

// TestRests: the load changes all the time, and no partition moves twice within an hour. That also
// holds if another controller was the active one when it moved.
func TestRests(t *testing.T) {
	for _, changes := range []bool{false, true} {
		run(t, 4, 4, func(w *world) {
			moved, again := map[int32]time.Time{}, 0
			for minute := range 100 {
				w.peak = minute%20 < 10
				if changes && minute%20 == 9 {
					w.active = false
					w.pass(Interval)
					w.active = true
				}
				before := w.image
				w.pass(time.Minute)
				for id, p := range w.image.Topic(topic).Partitions() {
					if slices.Equal(p.Replicas, before.Partition(topic, id).Replicas) {
						continue
					}
					if last, ok := moved[id]; ok && time.Since(last) < time.Hour {
						t.Fatalf("t-%d moves again after %v", id, time.Since(last))
					} else if ok {
						again++
					}
					moved[id] = time.Now()
				}
			}
			if again == 0 {
				t.Errorf("of %d partitions none has moved again after its hour", len(moved))
			}
		})
	}
}

// TestRestsOfOthers: a controller that stands by sees what moves, and lets that rest when it is the
// active one.
func TestRestsOfOthers(t *testing.T) {
	run(t, 3, 0, func(w *world) {
		w.add(0, 30, 1)
		w.active = false
		w.pass(Interval)
		for id := range int32(30) {
			w.move(id, []int32{0})
		}
		w.pass(Interval)
		w.active = true
		w.pass(59 * time.Minute)
		if _, replicas := w.led(); replicas[0] != 30 {
			t.Errorf("within the hour the brokers have %v replicas", replicas)
		}
		w.pass(5 * time.Minute)
		if _, replicas := w.led(); replicas[0] != 10 {
			t.Errorf("after the hour the brokers have %v replicas", replicas)
		}
	})
}

// TestOnePlan: while partitions are on their way, there is no second plan that an administrator
// could carry out.
func TestOnePlan(t *testing.T) {
	for _, why := range []string{"partitions are being moved", "an administrator is reassigning t-0"} {
		run(t, 5, 3, func(w *world) {
			w.cpu, w.full = 3.5, true
			if strings.Contains(why, "administrator") {
				w.enabled = false
				w.move(0, []int32{2, 1})
			}
			w.pass(time.Minute)
			if is := w.b.Describe(&protocol.DescribeBalanceRequest{Plan: true}); len(is.Planned) > 0 || is.State != waiting || !strings.Contains(is.Why, why) {
				t.Errorf("%d more partitions are to move while the balancer is %s: %s", len(is.Planned), is.State, is.Why)
			}
		})
	}
}
