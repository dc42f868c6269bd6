// A partition is created while brokers are absent, and then reassigned.
//
// Checked: every replica that can be elected has the committed record (P1). There are always
// min.insync.replicas of them, so one bad disk neither loses the record nor leaves the partition
// without a candidate (P4).
//
// Bounds: four brokers, min.insync.replicas=2, one record, and assignments of two or three
// replicas. Any number of reassignments, cancellations, fencings and elections.
//
// Stale metadata: the leader commits by the ISR that it last saw, also after it is deposed, until
// the next leader starts. It may count a removed replica, which deletes its log at once.
//
// Abstractions: AlterPartition is one step. Appends are synced. Any member may be elected, so
// the ELR stands for the last known ELR too, and a fencing for a crash.

#include "include/spec.pml"

CHECK(four_brokers, "-DMIN_ISR=2")
// The absent replicas of a partition that is created with too small an ISR are in the ELR.
RULE(AbsentAreEligible, "controller.turn.admitAbsent")
// A reassignment does not end while the old replicas are needed for min.insync.replicas copies.
RULE(CompletionKeepsCopies, "controller.change.needs")
// It is not cancelled while the new ones are.
RULE(CancellationKeepsCopies, "controller.cancelReassignment")
// A reassignment that replaces another does not drop a member that the other was adding.
RULE(ReplacementKeepsMembers, "controller.turn.beginReassignment")
REACH(RecordMoves)

#include "include/controller.pml"

byte adding, removing;
byte stored;  // the brokers that have the record
byte awaited; // those in the last leader's maximal ISR that have yet to store it
bool mayCommit; // by that leader's metadata
bool created, committed;
scratch wanted, staying, copies;

#define needs(set) (size(copies & ~(set)) < min(min(size(copies), minISR), size(replicas & ~(set))))

// change sets the ISR, and ends the reassignment if it can.
inline change(set, byLeader) {
  wanted = set;
  staying = replicas & ~removing;
  copies = (wanted | members) & replicas;
  if
  :: (adding | removing) != 0 && (wanted & staying) != 0 && subset(adding, wanted) &&
     (size(removing) <= size(adding) || subset(staying, wanted)) &&
     (off(CompletionKeepsCopies) || !needs(removing)) ->
    replicas = staying; adding = 0; removing = 0;
    reached(RecordMoves, committed && has(replicas, 3))
  :: else
  fi;
  setISR(wanted & replicas, NOBODY, byLeader);
  stored = stored & replicas
}

inline readMetadata() {
  mayCommit = !committed && size(isr) >= neededInSync;
  awaited = (mayCommit -> (isr & ~stored) : 0)
}

// The controller accepts it only from a leader with the current metadata.
inline alterPartition(set) {
  readMetadata();
  when(mayCommit, awaited = awaited | set & ~stored);
  change(set, BY_LEADER)
}

#define fetches (leader != NOBODY && has(replicas, me))

active [4] proctype broker() provided (created) {
  do
  :: d_step {
      fetches && (leader == me || has(stored, leader)) ->
      stored = with(stored, me);
      awaited = without(awaited, me)
    }
  :: d_step { leader == me -> readMetadata() }
  :: d_step {
      fetches && !has(isr, me) && (has(stored, me) || !committed) -> alterPartition(with(isr, me))
    }
  :: d_step { leader != NOBODY && leader != me && has(isr, me) -> alterPartition(without(isr, me)) }
  :: d_step { has(isr, me) -> change(without(isr, me), BY_CONTROLLER) }
  :: d_step { isCleanCandidate(me) -> leader = me; change(with(isr, me), BY_CONTROLLER) }
  od
}

inline create(present) {
  isr = present;
  when(on(AbsentAreEligible) && size(isr) < minISR, elr = replicas & ~isr);
  created = true
}

inline reassign(target) {
  staying = target | (on(ReplacementKeepsMembers) -> members : isr);
  removing = replicas & ~(adding & ~staying) & ~target;
  adding = target & ~(replicas & ~adding);
  replicas = target | removing;
  change(isr, BY_CONTROLLER)
}

inline cancel() {
  copies = members;
  if
  :: off(CancellationKeepsCopies) || !needs(adding) ->
    replicas = replicas & ~adding; adding = 0; removing = 0;
    change(isr & replicas, BY_CONTROLLER)
  :: else
  fi
}

active proctype partition() {
  if
  :: d_step { create(only(0)) }
  :: d_step { create(only(0) | only(1)) }
  :: d_step { create(ALL) }
  fi;
  do
  :: always(size(members) >= minISR)
  :: always(!committed || subset(members, stored))
  :: d_step { mayCommit && awaited == 0 -> committed = true; mayCommit = false }
  :: d_step { (adding | removing) != 0 && (isr & ~adding) != 0 -> cancel() }
  od
}

// One process for each set of brokers.
#define TARGET (_pid - 4)
active [14] proctype administrator() {
  do
  :: d_step { created && size(TARGET) >= 2 -> reassign(TARGET) }
  od
}
