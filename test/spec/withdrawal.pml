// A corrupt record is repaired in place, or its replica withdraws and fetches it again.
//
// Checked: every replica that can be elected has each committed record, or still has the corrupt
// copy, which nobody is served and which a repair replaces (P1, P3). A repair restores the very
// record. Readers skip no record that another replica has.
//
// Bounds: three replicas, one record, EPOCHS leader epochs, one corruption.
//
// Stale metadata: the corrupt replica acts on its own copy, and its request can arrive late. The
// leader acts on its followers' last fetches, also from its previous epoch.
//
// Abstractions: the two other replicas and the leader read the metadata at once. Appends are
// synced. A corrupt replica may withdraw for any cause, and the controller may grant any request.
// With one record, nothing follows the range for another replica to have to show.
// A leader recovery elects any member that is not incomplete. compaction.pml has compacted logs.

#include "include/spec.pml"

CHECK(one_corruption, "-DRECORDS=1 -DEPOCHS=4")
// A replica in the ISR or the ELR does not truncate at a corruption.
RULE(ElectableKeepsLog, "replica/state.ChooseRemedy")
// A withdrawal begins a leader epoch, so the replica does not truncate in one that it fetched in.
RULE(WithdrawalBeginsEpoch, "controller.turn.withdrawReplica")
// The log is marked as incomplete before it is truncated.
RULE(MarkedBeforeTruncation, "replica.watermarks.truncateLog")
// A follower joins only by a fetch of this leader epoch.
RULE(JoinNeedsFetch, "replica/state.Partition.Expand")
// That holds also for a follower that was in the ISR when the epoch began.
RULE(RejoinNeedsFetch, "replica/state.Partition.Expand")
// Only a record below the replica's own high watermark is repaired in place.
RULE(RepairCommittedOnly, "storage.segmentRepair.prepare")
// The source serves the repair as it serves a consumer, below its high watermark.
RULE(SourceCommittedOnly, "replica/repair.sources.fetch")
// A follower is not served past a record that awaits its repair.
RULE(NoFetchPastGap, "replica.Partition.limitAtMissing")
// A leader skips a committed record only if every follower is known to lack it.
RULE(SkipOnlyIfNobodyHas, "replica/repair.sources.first")
// For an uncommitted record it withdraws instead: a follower may have it without having said so.
RULE(UncommittedWithdraws, "replica/state.ChooseRemedy")
REACH(RepairedInPlace)
REACH(RejoinsAfterTruncation)
REACH(RejoinsWhileCorrupt)

#include "include/controller.pml"
#include "include/log.pml"

#define BAD 0 // the replica whose disk fails
#define GAP 8 // a flag: the log has the offset, but not the record

byte passed; // the replicas whose high watermark is after the record

// What the leader knows, as sets of followers.
byte known;       // their log end, from this epoch or the leader's previous ones
byte reported;    // that they have the record
byte fetched;     // they have fetched in this epoch
byte inSyncFirst; // they were in the ISR when it began

// The state of BAD.
bool faulted, corrupt, incomplete;
bool cutDue;        // it has withdrawn since it last prepared its log for a role
bool requested;     // a withdrawal of the current leader epoch is on its way
bool upToDate = true; // it has seen the current leader epoch

#define isCurrent(r) (r != BAD || upToDate)
#define leaderServes (leader != NOBODY && isCurrent(leader))
#define isFollower (leaderServes && leader != me && isCurrent(me))

inline beginEpoch(sameLeader) {
  epoch++;
  upToDate = false;
  requested = false;
  fetched = 0;
  inSyncFirst = (off(RejoinNeedsFetch) -> (isr) : 0);
  when(!sameLeader, known = 0; reported = 0)
}

#define nobodyHas (with(known, leader) == ALL && reported == 0)

#define mayGiveUp (leaderServes && leader == BAD && corrupt && \
  (has(passed, leader) || off(UncommittedWithdraws)) && (nobodyHas || off(SkipOnlyIfNobodyHas)))

inline fetch() {
  known = with(known, me);
  fetched = with(fetched, me);
  reported = without(reported, me) | leo[me] << me;
  if
  :: leo[me] < leo[leader] && leader == BAD && corrupt ->
    when(off(NoFetchPastGap), append(me, at(leader, 0) | GAP))
  :: leo[me] < leo[leader] && !(leader == BAD && corrupt) -> append(me, at(leader, 0))
  :: else
  fi;
  when(leo[me] > 0 && has(passed, leader), passed = with(passed, me))
}

inline discard(r) {
  dropLast(r);
  passed = without(passed, r);
  when(r == BAD, corrupt = false)
}

#define isIntact(r) (r != BAD || !corrupt && !incomplete)
#define mayBeElected(r) (has(isr | elr, r) || has(lastKnown, r) && isIntact(r))
// The record is committed, or was in the log when this leader epoch began.
#define isRequired (has(passed, leader) || leo[leader] > 0 && epochAt(leader, 0) < epoch)

active [3] proctype broker() {
  do
  :: always(!mayBeElected(me) || hasPromised(me))
  :: d_step { leaderServes && leader == me && leo[me] == 0 -> append(me, epoch) }
  :: d_step { isFollower && !matches(me, leader) -> discard(me) }
  :: d_step { isFollower && matches(me, leader) -> fetch() }
  :: d_step {
      leaderServes && leader == me && size(isr) >= minISR && subset(isr, with(reported, me)) ->
      passed = with(passed, me);
      promise(me, 1)
    }
  :: d_step {
      leaderServes && has(known & ~isr, me) && (has(reported, me) || !isRequired) &&
      (has(fetched | inSyncFirst, me) || off(JoinNeedsFetch)) ->
      setISR(with(isr, me), NOBODY, BY_LEADER);
      reached(RejoinsAfterTruncation, me == BAD && incomplete && !corrupt && promisedEnd > 0);
      reached(RejoinsWhileCorrupt, me == BAD && incomplete && corrupt)
    }
  :: d_step { has(isr, me) -> fence(me) }
  :: d_step { epoch < EPOCHS && isCleanCandidate(me) -> electClean(me); beginEpoch(false) }
  :: d_step {
      epoch < EPOCHS && isr == 0 && has(lastKnown, me) && isIntact(me) ->
      electRecovered(me);
      beginEpoch(false)
    }
  :: d_step { epoch < EPOCHS && leader == me -> beginEpoch(true) } // as when a reassignment ends
  :: d_step { // a crash; the broker epoch voids its earlier fetches
      distrust(me);
      passed = without(passed, me);
      fetched = without(fetched, me);
      inSyncFirst = without(inSyncFirst, me);
      when(me == BAD,
        upToDate = false; requested = false; cutDue = false; incomplete = incomplete || corrupt)
    }
  od
}

inline prepareForRole() {
  if
  :: cutDue && corrupt && leader != BAD && (!has(isr | elr, BAD) || off(ElectableKeepsLog)) ->
    when(on(MarkedBeforeTruncation), incomplete = true);
    discard(BAD)
  :: else
  fi;
  cutDue = false;
  upToDate = true
}

// By stale metadata, any replica may be taken for a source.
inline repairFrom(source) {
  corrupt && (has(passed, BAD) || off(RepairCommittedOnly)) &&
  leo[source] > 0 && (has(passed, source) || off(SourceCommittedOnly)) ->
  assert(at(source, 0) == at(BAD, 0));
  corrupt = false;
  reached(RepairedInPlace, true)
}

active proctype badReplica() {
  do
  :: d_step { !faulted && leo[BAD] > 0 -> faulted = true; corrupt = true }
  :: d_step { mayGiveUp -> assert(at(1, 0) != at(BAD, 0) && at(2, 0) != at(BAD, 0)) } // readers skip it
  :: d_step { repairFrom(1) }
  :: d_step { repairFrom(2) }
  :: d_step { corrupt -> cutDue = true; requested = upToDate }
  :: d_step { // the controller grants the withdrawal
      requested && epoch < EPOCHS && leader != NOBODY && has(isr | elr, BAD) ->
      distrust(BAD);
      requested = false;
      upToDate = false;
      when(on(WithdrawalBeginsEpoch) && leader != NOBODY, beginEpoch(true))
    }
  :: d_step { !upToDate && leader != NOBODY -> prepareForRole() }
  :: d_step { upToDate && has(isr, BAD) -> incomplete = false }
  od
}
