// The lineage: an old copy of a disk does not win a leader recovery by a tail that was truncated.
//
// Checked: if one disk is replaced by any earlier copy of itself and all members report, the winner
// has all committed records. An old copy is outside the fault model, so this is more than P1. With
// no old copy, the lineage never makes a ballot lose a record, whoever reports (P1, P3).
//
// Bounds: three replicas, two records, EPOCHS leader epochs, one old copy. REPORTED stands for the
// eight epochs in a report and in a lineage. A lineage that omits an epoch does not protect against
// an old copy, so REPORTED=1 is checked without one.
//
// Stale metadata: a new leader's high watermark is any committed offset. Its lineage reaches the
// metadata at any later moment of its epoch, or never.
//
// Abstractions: the members are any two or three replicas with all committed records, and any of
// them may be elected. Appends are synced. The ballot is counted in every state, and has no effect.

#include "include/spec.pml"

CHECK(old_copy, "-DOLD_COPY=1 -DEPOCHS=5 -DREPORTED=2")
// A leader whose log skips an epoch commits nothing until the metadata has its lineage.
RULE(CommitAwaitsLineage, "replica.progress.awaitsLineageLocked")
// The ballot ignores a tail of epochs that the lineage excludes.
RULE(ExcludedTailIgnored, "controller.report.within")
// A lineage replaces the earlier one, so it goes back to the last committed batch.
RULE(BackToCommitted, "replica.progress.neededLineageLocked")

CHECK(omitted_epochs, "-DOLD_COPY=0 -DEPOCHS=5 -DREPORTED=1")
// A lineage says nothing of the epochs before its first.
RULE(EarlierEpochsStay, "metadata.Lineage.Excludes")
// A leader replaces a lineage that excludes one of its own epochs, even if its own has no gap.
RULE(StaleLineageReplaced, "replica.progress.neededLineageLocked")

#define RECORDS 2
#define DURABLE true
#define OLD 0 // the replica whose disk is copied; as the first, it wins ties

byte members = ALL, leader = NOBODY;

#include "include/log.pml"
#include "include/ballot.pml"

// A lineage is represented by the set of epochs that it excludes.
byte excluded; // by the lineage in the metadata
byte awaited;  // by the one that the leader waits for
byte copy;     // the old copy, with four bits for each record
scratch k, first, present;

#define NO_GAP only(7) // a lineage that excludes none of the model's epochs
#define isExcluded (has(excluded, epochAt(me, 0)) || has(excluded, lastEpoch(me)))

inline lead(hw) {
  has(members, me) && epoch < EPOCHS && hw <= promisedEnd ->
  when(leader != NOBODY, epoch++);
  leader = me;
  awaited = 0;
  if
  :: hw < leo[me] ->
    first = (REPORTED == 1 -> lastEpoch(me) : epochAt(me, (on(BackToCommitted) -> 0 : hw)));
    for (k : 1 .. epoch - 1) {
      when((k > first || k < first && off(EarlierEpochsStay)) && k != lastEpoch(me),
        awaited = with(awaited, k))
    }
    when(on(StaleLineageReplaced) && awaited == 0 && isExcluded, awaited = NO_GAP)
  :: else
  fi
}

#define isFollower (leader != NOBODY && leader != me)
#define hasNext(r) (!has(members, r) || leo[r] > promisedEnd && matches(r, leader))

active [3] proctype broker() {
  do
  :: d_step { lead(0) }
  :: d_step { lead(1) }
  :: d_step { lead(2) }
  :: d_step { leader == me && awaited != 0 -> excluded = awaited; awaited = 0 }
  :: d_step { leader == me && leo[me] < RECORDS -> append(me, epoch) }
  :: d_step {
      leader == me && (awaited == 0 || off(CommitAwaitsLineage)) && each(hasNext) ->
      k = promisedEnd + 1;
      promise(me, k)
    }
  :: d_step { isFollower && !matches(me, leader) -> dropLast(me) }
  :: d_step {
      isFollower && matches(me, leader) && leo[me] < leo[leader] -> append(me, at(leader, leo[me]))
    }
  :: d_step { isFollower && members == ALL -> members = without(members, me) }
  :: d_step {
      isFollower && matches(me, leader) && leo[me] >= promisedEnd -> members = with(members, me)
    }
  od
}

inline save(disk) { disk = at(OLD, 0) | at(OLD, 1) << 4 }

inline restore(disk) {
  at(OLD, 0) = disk & 15;
  at(OLD, 1) = disk >> 4;
  leo[OLD] = (at(OLD, 0) != 0) + (at(OLD, 1) != 0)
}

inline report(r) {
  describe(r, leo[r]);
  do
  :: on(ExcludedTailIgnored) && has(excluded, newest[r]) ->
    endOffset[r] = (epochAt(r, 0) == newest[r] -> 0 : 1);
    newest[r] = older[r];
    older[r] = 0
  :: else -> break
  od;
  skip
}

active proctype recovery() {
  do
  :: d_step { OLD_COPY -> save(copy) }
  :: d_step {
      promisedEnd > 0 ->
      save(present);
      when(OLD_COPY, restore(copy));
      for (k : 0 .. 2) { report(k) }
      for (heard : 1 .. ALL) {
        countBallot(!OLD_COPY);
        assert(winner == NOBODY || hasPromised(winner))
      }
      restore(present)
    }
  od
}
