// The high watermark as the durable offset, through power losses and changes of the leader.
//
// Checked: every replica that can be elected has on its disk all records that any high watermark
// has passed (P1), and no such offset names another record later (P3). Acknowledgements, fetches,
// deletions and tiered copies share that bound, so one action stands for all of them. The current
// leader never reports a lower end offset than an earlier one.
//
// Bounds: three replicas, RECORDS records, EPOCHS leaderships. Any number of power losses, fencings
// and ISR changes.
//
// Stale metadata: each broker acts on its own copy, for any time. So a deposed leader continues to
// append, to serve its followers and to move its high watermark.
//
// Abstractions: a fetch is one step, and so is AlterPartition (see alter_partition.pml). A broker
// that is down looks like one that pauses, so a power loss takes effect when it registers again.
// Any member may win a leader recovery, so the ELR stands for the last known ELR too.

#include "include/spec.pml"

CHECK(three_leaders, "-DRECORDS=1 -DEPOCHS=3")
// The high watermark goes by the followers' synced offsets, not by their log ends.
RULE(FollowersSynced, "replica/state.Partition.advance")
// It waits for the leader's own disk too.
RULE(LeaderSynced, "replica/state.Partition.advance")
// A follower joins the ISR by its synced offset.
RULE(JoinSynced, "replica/state.Partition.join")
// That has reached the high watermark.
RULE(JoinAtWatermark, "replica/state.Partition.join")
// It has also reached the start of the leadership, since a new leader's high watermark lags.
RULE(JoinAtEpochStart, "replica/state.Partition.join")
// A leader that has skipped an epoch forgets its followers' offsets.
RULE(ForgetFollowers, "replica/state.Partition.Become")
// A follower serves consumers only below the high watermark that its leader has sent.
RULE(FollowerReadsBounded, "replica/state.Partition.Followed")
// A new leader reports no end offset until its high watermark has reached its epoch's start.
RULE(EndOffsetWaits, "replica.view.lags")
REACH(DeposedLeaderCommits)

CHECK(two_records, "-DRECORDS=2 -DEPOCHS=2")
CHECK(min_isr_1, "-DRECORDS=1 -DEPOCHS=2 -DMIN_ISR=1")

#include "include/controller.pml"
#include "include/log.pml"

byte synced[3], hw[3];
byte seenEpoch[3] = 1; // of the broker's copy of the metadata; 0 if it names no acting leader

// The state of a broker that takes itself for the leader. It is zero for the others.
byte leading = only(0);
byte awaited[3] = { ALL, 0, 0 }; // its maximal ISR; empty if its metadata forbids commits
byte epochStart[3];
byte offsets[9];
#define reported(l, f) offsets[3 * (l) + (f)] // f's synced offset, as of its last fetch from l

#define isCurrentLeader (leader == me && seenEpoch[me] == epoch)
#define follows(f, l) (has(leading, l) && seenEpoch[f] == seenEpoch[l])

inline resign() {
  when(follows(peer1, me), seenEpoch[peer1] = 0);
  when(follows(peer2, me), seenEpoch[peer2] = 0);
  leading = without(leading, me);
  awaited[me] = 0;
  epochStart[me] = 0;
  when(on(ForgetFollowers), reported(me, peer1) = 0; reported(me, peer2) = 0)
}

inline readMetadata() {
  when(!isCurrentLeader, resign());
  if
  :: leader == me ->
    when(!has(leading, me), leading = with(leading, me); epochStart[me] = leo[me]);
    awaited[me] = (size(isr) >= minISR && members == isr -> (isr) : 0)
  :: else
  fi;
  seenEpoch[me] = (leader == NOBODY -> 0 : epoch)
}

// sent is the high watermark of the response. One without records may leave it for later.
inline fetchFrom(l, sent) {
  if
  :: matches(me, l) ->
    reported(l, me) = (on(FollowersSynced) -> synced[me] : leo[me]);
    when(leo[me] < leo[l], append(me, at(l, leo[me])));
    hw[me] = max(hw[me], (on(FollowerReadsBounded) -> min(sent, leo[me]) : leo[me]));
    promise(me, hw[me])
  :: else ->
    dropLast(me);
    synced[me] = min(synced[me], leo[me]);
    assert(hw[me] <= leo[me])
  fi
}

#define isPast(f) (!has(awaited[me], f) || reported(me, f) > hw[me])
#define mayAdvance (awaited[me] != 0 && isPast(peer1) && isPast(peer2) && \
  (on(LeaderSynced) -> synced[me] : leo[me]) > hw[me])

#define joinOffset(f) (on(JoinSynced) -> reported(me, f) : leo[f])
#define mayJoin(f) (follows(f, me) && matches(f, me) && \
  (off(JoinAtWatermark) || joinOffset(f) >= hw[me]) && \
  (off(JoinAtEpochStart) || joinOffset(f) >= epochStart[me]))

// The leader removes f from the ISR for any reason, or adds it.
inline alterPartition(f) {
  isCurrentLeader && (has(isr, f) || mayJoin(f)) ->
  setISR(isr ^ only(f), NOBODY, BY_LEADER);
  readMetadata()
}

inline losePower() {
  truncate(me, synced[me]);
  hw[me] = 0; // the checkpoint may be that old
  resign();
  seenEpoch[me] = 0;
  fence(me)
}

// Brokers 1 and 2 are symmetric until one of them leads, so 2 need not be the second leader.
#define mayElect (epoch < EPOCHS && !(epoch == 1 && me == 2))

active [3] proctype broker() {
  do
  :: always(!has(members, me) || hasPromised(me) && synced[me] >= promisedEnd)
  :: d_step { // ListOffsets
      isCurrentLeader && (off(EndOffsetWaits) || hw[me] >= epochStart[me]) ->
      assert(hw[me] >= promisedEnd)
    }
  :: d_step { has(leading, me) && leo[me] < RECORDS -> append(me, seenEpoch[me]) }
  :: d_step { synced[me] < leo[me] -> synced[me]++ }
  :: d_step { follows(me, peer1) -> fetchFrom(peer1, hw[peer1]) }
  :: d_step { follows(me, peer2) -> fetchFrom(peer2, hw[peer2]) }
  :: d_step { follows(me, peer1) && leo[me] == leo[peer1] -> fetchFrom(peer1, 0) }
  :: d_step { follows(me, peer2) && leo[me] == leo[peer2] -> fetchFrom(peer2, 0) }
  :: d_step {
      mayAdvance ->
      hw[me]++;
      promise(me, hw[me]);
      reached(DeposedLeaderCommits, seenEpoch[me] < epoch)
    }
  :: d_step { alterPartition(peer1) }
  :: d_step { alterPartition(peer2) }
  :: d_step { isCurrentLeader -> setISR(isr, NOBODY, BY_LEADER) } // with the unchanged ISR
  :: d_step { readMetadata() }
  :: d_step { losePower() }

  // The controller's decisions about this broker.
  :: d_step { has(isr, me) -> fence(me) }
  :: d_step { mayElect && isCleanCandidate(me) -> electClean(me); epoch++ }
  od
}
