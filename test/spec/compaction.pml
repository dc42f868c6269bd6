// Compaction marks and leases: a replica that lags, copies or repairs does not miss a tombstone.
//
// Checked: on every replica that can be elected, a reader of the committed records ends with the
// right value of each key (P1). No deleted key returns, and no live key is missing.
//
// Bounds: three replicas, EPOCHS leaderships, and one log of four records: a value, another key,
// the value's tombstone, and a third key. Any number of compactions, restarts and lease timeouts.
// With REPAIR one record is repaired in place, or one follower withdraws and copies the log again.
// With BAD_MARKS one file of marks is unreadable.
//
// Stale metadata: a follower may be wrong about being a member, if that has changed under this
// leader. It can join by a fetch before it handles the response. Any replica is a repair's source.
//
// Abstractions: the members are any two or three replicas, and any of them may be elected. Appends
// are synced. A transaction marker or a leader epoch is removed like a tombstone. A read and the
// renewal of its lease are one step. A new leader writes the same records again. The members are
// the ISR and the ELR: a replica in the last known ELR that discards its log marks it incomplete.

#include "include/spec.pml"

CHECK(copies, "-DEPOCHS=3 -DREPAIR=0 -DBAD_MARKS=0")
// Only committed records replace others.
RULE(CompactBelowWatermark, "storage.Log.dirt")
// A follower that ends before a removed tombstone copies the log again.
RULE(MissedPurgeCopies, "replica/state.Continuation.Rebuild")
// The removal of a tombstone ends the lease of each follower that has yet to fetch it.
RULE(PurgeEndsLease, "storage.CompactionState.beginPurge")
// No other leader gives out the same lease.
RULE(LeaseOfOneLeader, "storage.CompactionState.RenewCopyLease")
REACH(LeaseContinuesCopy)

CHECK(repair, "-DEPOCHS=2 -DREPAIR=1 -DBAD_MARKS=0")
// A range is not filled from a log that may have removed a tombstone in it.
RULE(SourceNotPurged, "storage.CompactionState.AdmitRepair")
// Nor is it filled in a log that has removed a later tombstone.
RULE(TargetNotPurged, "storage.CompactionState.AdmitRepair")
// A follower takes over the marks of the log that it copies.
RULE(MarksAreInherited, "storage.CompactionState.InheritMarks")

CHECK(bad_marks, "-DEPOCHS=2 -DREPAIR=0 -DBAD_MARKS=1")
// Marks that cannot be read are taken to be at the log end.
RULE(UnreadableMarksAreHighest, "storage.CompactionState.load")
// A follower that the leader counts as electable does not discard its log for the leader's mark.
RULE(CountedKeepsLog, "replica.Partition.readLeased")
// One that is electable by its own metadata does not discard it for its own mark.
RULE(ElectableKeepsCopy, "replica/state.Continuation.Rebuild")
// A log that ends below its mark Compacted counts as unsynced until this leader has continued it.
RULE(UnsyncedBelowMark, "replica.keptUnverified")
// An electable follower lowers such a mark, which would discard its log later.
RULE(ElectableLowersMark, "replica.follower.admit")

#define VALUE 0
#define TOMBSTONE 2
#define RECORDS 4
#define below(offset) (only(offset) - 1)

byte records[3]; // the set of offsets that have a record
byte leo[3], compacted[3], purged[3];
byte members = ALL, leader = 0, epoch = 1, epochStart, hw;
byte believers = ALL; // the replicas that are members by their own metadata
byte leased;          // the followers whose last lease the leader still has
byte verified;        // those whose log this leader has continued since they started
bool faulted;
scratch k;

#define committed(r) (records[r] & below(hw))
#define hasKey(set) (has(set, VALUE) && !has(set, TOMBSTONE))
#define OTHER_KEYS (only(1) | only(3))
#define readsRight(r) (leo[r] >= hw && hasKey(committed(r)) == hasKey(below(hw)) && \
  subset(below(hw) & OTHER_KEYS, records[r]))

inline truncate(r, end) {
  leo[r] = min(leo[r], end);
  records[r] = records[r] & below(leo[r]);
  leased = without(leased, r)
}

#define missedPurge (on(MissedPurgeCopies) && leo[me] < purged[leader] && \
  !(on(CountedKeepsLog) && has(members, me)))
#define compactedByLost (leo[me] < compacted[me] && \
  !(on(ElectableKeepsCopy) && has(believers, me)))

inline limitMarks() {
  compacted[me] = min(compacted[me], leo[me]);
  purged[me] = min(purged[me], leo[me])
}

inline restart() { leased = without(leased, me); verified = without(verified, me) }

inline inheritMarks() {
  when(leo[me] == 0, compacted[me] = 0; purged[me] = 0);
  if
  :: on(MarksAreInherited) && compacted[leader] > leo[me] ->
    compacted[me] = max(compacted[me], compacted[leader]);
    purged[me] = max(purged[me], purged[leader])
  :: else
  fi
}

inline fetch() {
  if
  :: leo[me] > 0 && !has(leased, me) && (missedPurge || compactedByLost) -> truncate(me, 0)
  :: else ->
    reached(LeaseContinuesCopy, leo[me] > 0 && missedPurge);
    when(on(ElectableLowersMark) && has(believers, me), limitMarks());
    inheritMarks();
    verified = with(verified, me);
    leased = with(leased, me);
    for (k : leo[me] .. leo[leader] - 1) { // the next record that the leader has
      when(has(records[leader], k), records[me] = with(records[me], k); leo[me] = k + 1; break)
    }
    skip
  fi
}

// The last record is in the active segment, which is not compacted.
#define mayCompact (has(records[me], TOMBSTONE) && leo[me] == RECORDS && \
  (hw > TOMBSTONE || off(CompactBelowWatermark)))

inline removeValue() {
  records[me] = without(records[me], VALUE);
  compacted[me] = max(compacted[me], TOMBSTONE + 1)
}

// Any lease may have timed out, so none delays this.
inline removeTombstone() {
  removeValue();
  records[me] = without(records[me], TOMBSTONE);
  purged[me] = max(purged[me], TOMBSTONE + 1);
  for (k : 0 .. 2) {
    when(on(PurgeEndsLease) && leader == me && leo[k] <= TOMBSTONE, leased = without(leased, k))
  }
  skip
}

// A follower fetches from a new leader only with metadata of its epoch.
inline lead() {
  leader = me;
  epoch++;
  epochStart = leo[me];
  believers = members;
  verified = 0;
  limitMarks();
  when(on(LeaseOfOneLeader), leased = 0)
}

inline repair(offset, source) {
  REPAIR && !faulted && offset < min(hw, min(leo[me], leo[source])) &&
  (purged[source] <= offset || off(SourceNotPurged)) &&
  (purged[me] <= offset || off(TargetNotPurged)) && compacted[source] <= leo[me] ->
  faulted = true;
  records[me] = without(records[me], offset) | records[source] & only(offset);
  compacted[me] = max(compacted[me], compacted[source])
}

#define synced(r) \
  (on(UnsyncedBelowMark) && !has(verified, r) && leo[r] < compacted[r] -> 0 : leo[r])
#define hasNext(r) (!has(members, r) || synced(r) > hw)
#define isFollower (leader != me && leo[me] <= leo[leader])
// Brokers 1 and 2 are symmetric until one of them leads, so 2 need not be the second leader.
#define mayElect (epoch < EPOCHS && !(epoch == 1 && me == 2))

active [3] proctype broker() {
  do
  :: always(!has(members, me) || readsRight(me))
  :: d_step {
      leader == me && leo[me] < RECORDS -> records[me] = with(records[me], leo[me]); leo[me]++
    }
  :: d_step { leader == me && size(members) >= 2 && each(hasNext) -> hw++ }
  :: d_step { isFollower -> fetch() }
  :: d_step {
      leo[me] > leo[leader] -> truncate(me, leo[leader]); when(compactedByLost, truncate(me, 0))
    }
  :: d_step { mayCompact -> removeValue() }
  :: d_step { mayCompact -> removeTombstone() }
  :: d_step { has(leased | verified, me) -> restart() }

  :: d_step { leader != me && members == ALL -> members = without(members, me) }
  :: d_step {
      isFollower && !has(members, me) && synced(me) >= max(hw, epochStart) ->
      members = with(members, me)
    }
  :: d_step { has(believers ^ members, me) -> believers = believers ^ only(me) }
  :: d_step { mayElect && has(members, me) -> lead() }

  :: d_step { repair(VALUE, peer1) }
  :: d_step { repair(VALUE, peer2) }
  :: d_step { repair(TOMBSTONE, peer1) }
  :: d_step { repair(TOMBSTONE, peer2) }
  :: d_step { // a withdrawal
      REPAIR && !faulted && leader != me ->
      faulted = true;
      members = without(members, me);
      believers = without(believers, me);
      truncate(me, 0)
    }
  :: d_step {
      BAD_MARKS && !faulted && leader != me && !has(believers ^ members, me) ->
      faulted = true;
      restart();
      compacted[me] = (on(UnreadableMarksAreHighest) -> leo[me] : 0);
      purged[me] = compacted[me]
    }
  od
}
