// The log start offset as replicated state: trims, unverified starts, and empty logs.
//
// Checked: every replica that can be elected has each committed record, unless a request or
// retention has deleted that very record (P1). It has no other record at that offset (P3).
//
// Bounds: three replicas, two records, EPOCHS leaderships, any number of trims and power losses.
// With OLD_START, one replica begins with an empty log that starts after the others' end, as a trim
// beyond the durable offset leaves it. With BAD_START, one checkpoint claims too high a start.
//
// Stale metadata: any replica deletes below any high watermark that it may have known, which covers
// deposed leaders and retention on followers. A follower may be wrong about being in the ISR, and
// can join it by a fetch whose response it never gets.
//
// Abstractions: the members are any two or three replicas, and any of them may be elected. Commits
// and ISR changes are single steps. Any uncommitted record may be unsynced. Deleted records stay
// in their segment, so they return if the power fails before the log start offset is saved.

#include "include/spec.pml"

CHECK(trims, "-DEPOCHS=3 -DOLD_START=0 -DBAD_START=0")
// DeleteRecords stops at the high watermark.
RULE(TrimBelowWatermark, "replica.Partition.DeleteRecords")
// So does retention, on each replica.
RULE(RetentionBelowWatermark, "storage.Log.past")
// A follower whose records all lie before the leader's log start does not join the ISR yet.
RULE(UncheckedStaysOut, "replica/state.Fetch.unchecked")
// It discards these records, unless it knows that they are the leader's.
RULE(UncheckedIsDiscarded, "replica/state.Continuation.Rebuild")

CHECK(old_start, "-DEPOCHS=2 -DOLD_START=1 -DBAD_START=0")
// A follower that is not a member, with an empty log and no epoch, begins a leader epoch with a
// probe from offset 0. It starts again at the leader's log start if that is lower.
RULE(EmptyLogIsReset, "replica.follower.resetEmptyLog")
// The replica with that start is not a member, and does not join by its probe. A member does not
// probe in the next epoch.
ASSUME(OldStartOnOutsider, "replica.follower.mustProbe")

CHECK(bad_start, "-DEPOCHS=2 -DOLD_START=0 -DBAD_START=1")
// A start that no checksum covers hides records, and deletes none.
RULE(ClaimOnlyHides, "storage.recovery.claimStart")
// The leader does not send it to its followers.
RULE(OnlyVerifiedIsSent, "storage.Log.VerifiedStart")
// The leader deletes only as far as two disks agree.
RULE(TwoDisksConfirm, "replica.Partition.confirmStart")
// A follower's claim does not pass for the log start that UncheckedStaysOut waits for.
ASSUME(ClaimIsNotChecked, "replica.follower.position")

#define RECORDS 2
#include "include/log.pml"

byte members = ALL, leader = 0;
byte start[3], savedStart[3];
byte claimed[3];       // by an unverified checkpoint
byte starting;         // the replicas with an empty log that have yet to probe, if they must
byte deleted[RECORDS]; // history: the records that a request or retention has deleted
bool ready, faulted;
scratch k, end, common;

#define readableStart(r) max(start[r], claimed[r])
#define sentStart (on(OnlyVerifiedIsSent) -> start[leader] : readableStart(leader))
#define isFollower (leader != me && !has(starting, me))
#define isCommitted(o) (promised[o] != 0 && at(me, o) == promised[o])

inline startAt(offset) {
  at(me, 0) = 0; at(me, 1) = 0;
  leo[me] = offset; start[me] = leo[me]; savedStart[me] = leo[me]; claimed[me] = 0
}

// epochEnd sets end to the first offset after an epoch in r's log. Epochs before the log start are
// forgotten, and seem to end there.
inline epochEnd(r, e) {
  end = start[r];
  do
  :: end < leo[r] && epochAt(r, end) <= e -> end++
  :: else -> break
  od;
  skip
}

// The leader finds no divergence. It has nothing to compare with a log that has no epoch, or that
// ends at the leader's log start.
#define isAccepted(f) (start[leader] <= leo[f] && leo[f] <= leo[leader] && (lastEpoch(f) == 0 || \
  leo[f] > start[leader] && matches(f, leader) || leo[f] == start[leader] && !isOvertaken(f)))
// The leader's first known epoch is older than the follower's last, which the leader does not have.
#define isOvertaken(f) (start[leader] < leo[leader] && lastEpoch(f) != epoch && \
  epochAt(leader, start[leader]) < lastEpoch(f) && lastEpoch(leader) != lastEpoch(f))

#define isUnchecked(offset, ownStart) (offset <= start[leader] && ownStart < start[leader])

// A follower may know that its records are the leader's, by its high watermark or by an earlier
// response. It does not have to: trusts says whether it does.
#define mustDiscard(offset, trusts) (on(UncheckedIsDiscarded) && \
  isUnchecked(offset, start[me]) && !(trusts && offset > 0 && isCommitted(offset - 1)))

inline cutTo(offset) {
  if
  :: offset < start[me] -> startAt(offset)
  :: else -> truncate(me, offset); claimed[me] = min(claimed[me], offset)
  fi
}

inline continueLog() {
  when(leo[me] < leo[leader], append(me, at(leader, leo[me])));
  when(sentStart > start[me] && sentStart <= leo[me], start[me] = sentStart);
  when(claimed[me] <= promisedEnd, claimed[me] = 0) // confirmed or overruled
}

inline fetch(trusts) {
  if
  :: leo[me] < start[leader] -> startAt(start[leader])
  :: leo[me] > leo[leader] && lastEpoch(me) == 0 -> startAt(leo[leader])
  :: isAccepted(me) ->
    if
    :: mustDiscard(leo[me], trusts) -> startAt(start[leader])
    :: else -> continueLog()
    fi
  :: else ->
    epochEnd(leader, lastEpoch(me));
    k = end;
    common = (end > start[leader] -> epochAt(leader, end - 1) : lastEpoch(me));
    epochEnd(me, common);
    k = min(k, end);
    if
    :: mustDiscard(k, trusts) -> startAt(start[leader])
    :: else -> cutTo(k)
    fi
  fi
}

// The log start falls back to the saved one. A log that is empty then has lost its epochs.
inline losePower() {
  start[me] = savedStart[me];
  if
  :: start[me] >= leo[me] && start[me] > 0 -> startAt(start[me]); starting = with(starting, me)
  :: else
  fi
}

inline lead() {
  leader = me;
  epoch++;
  for (k : 0 .. 2) { when(leo[k] > 0 && lastEpoch(k) == 0, starting = with(starting, k)) }
  starting = without(starting, me)
}

#define hasNext(r) (!has(members, r) || \
  leo[r] > promisedEnd && (r == leader || isAccepted(r) && !has(starting, r)))
#define keeps(o) (promised[o] == 0 || (o < start[me] -> deleted[o] : at(me, o)) == promised[o])
#define agreedStart \
  (on(TwoDisksConfirm) -> min(readableStart(leader), readableStart(me)) : readableStart(me))

inline claim(offset) {
  BAD_START && !faulted && leader != me && savedStart[me] < offset && offset <= leo[me] ->
  faulted = true;
  losePower();
  if
  :: on(ClaimOnlyHides) -> claimed[me] = offset
  :: else -> start[me] = offset
  fi
}

active [3] proctype broker() provided (ready) {
  do
  :: always(!has(members, me) || keeps(0) && keeps(1))
  :: d_step { leader == me && leo[me] < RECORDS -> append(me, epoch) }
  :: d_step { leader == me && each(hasNext) -> k = promisedEnd; promised[k] = at(me, k) }
  :: d_step {
      start[me] < leo[me] && (isCommitted(start[me]) ||
        (leader == me -> off(TrimBelowWatermark) : off(RetentionBelowWatermark))) ->
      deleted[start[me]] = at(me, start[me]);
      start[me]++
    }
  :: d_step { savedStart[me] != start[me] -> savedStart[me] = start[me] }
  :: d_step { isFollower -> fetch(true) }
  :: d_step { isFollower -> fetch(false) }
  :: d_step {
      isFollower && isAccepted(me) && agreedStart > start[leader] && agreedStart <= promisedEnd ->
      start[leader] = agreedStart
    }
  :: d_step {
      isFollower && !has(members, me) && isAccepted(me) && leo[me] >= promisedEnd &&
      (off(UncheckedStaysOut) ||
        !isUnchecked(leo[me], (on(ClaimIsNotChecked) -> start[me] : readableStart(me)))) ->
      members = with(members, me)
    }
  :: d_step { leader != me && members == ALL -> members = without(members, me) }
  :: d_step { epoch < EPOCHS && has(members, me) -> lead() }
  :: d_step { leader != me -> losePower() }
  :: d_step {
      leader != me && leo[me] > promisedEnd ->
      dropLast(me);
      claimed[me] = min(claimed[me], leo[me]);
      losePower()
    }
  :: d_step { // the leader is elected again after its power loss
      epoch < EPOCHS && leader == me -> losePower(); lead()
    }
  :: d_step {
      has(starting, me) ->
      starting = without(starting, me);
      when(on(EmptyLogIsReset) && !has(members, me) && start[leader] < start[me],
        startAt(start[leader]))
    }
  :: d_step { claim(1) }
  :: d_step { claim(2) }
  od
}

init {
  d_step {
    when(OLD_START, leo[2] = 1; start[2] = 1; savedStart[2] = 1; starting = only(2));
    when(OLD_START && on(OldStartOnOutsider), members = without(ALL, 2));
    ready = true
  }
  false // an exit would only double the states
}
