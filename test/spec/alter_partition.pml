// One leader and the controller change the ISR at the same time, while min.insync.replicas changes.
//
// Checked: once the leader has committed a record, every replica that can be elected has it, or
// knows that it has lost it (P1, P3). At the commit, min.insync.replicas replicas have stored it.
//
// Bounds: three replicas, one leadership, one record, CHANGES partition epochs, SETTINGS changes of
// min.insync.replicas among 1, 2 and 3. With BAD_DISK, one follower returns empty once.
//
// Stale metadata: the leader fetches the metadata and applies it later. A request can be lost,
// delayed and delivered again. A response can be lost, or overtake the metadata.
//
// Abstractions: shrinks, evictions, demotions, fencings and refusals are arbitrary choices.
// A follower stores and syncs the record in one step. Only the latest response is in flight.

#include "include/spec.pml"

CHECK(settings, "-DMIN_ISR=2 -DCHANGES=5 -DSETTINGS=2 -DBAD_DISK=0")
// The high watermark waits for the committed ISR and for the proposed one.
RULE(MaximalISR, "replica/state.Partition.inMaximalISR")
// It does not move while the ISR is smaller than min.insync.replicas.
RULE(StopsUnderMinISR, "replica/state.Partition.UnderMinISR")
// After a shrink the leader waits for the metadata log, which may have a higher minimum.
RULE(ShrinkAwaitsLog, "replica/state.Partition.Committed")
// The controller rejects a proposal that is based on an earlier partition epoch.
RULE(PartitionEpochChecked, "controller.checkProposal")
// The leader keeps such a proposal in force, since an earlier copy may have been committed.
RULE(OutdatedStaysInForce, "replica/state.VerdictOf")
// A refusal raises the partition epoch, so that a late copy of the request fails too.
RULE(RefusalRaisesEpoch, "controller.turn.alterISR")

CHECK(min_isr_1, "-DMIN_ISR=1 -DCHANGES=4 -DSETTINGS=1 -DBAD_DISK=1")
// The high watermark does not move while the leader's metadata has members outside the ISR.
RULE(StopsForMembers, "replica/state.Partition.mayCommit")
// The leader asks to release them, and takes the result from the metadata log only.
RULE(ReleaseAwaitsLog, "replica/state.Partition.Committed")
// A follower that has restarted since its last fetch does not join.
RULE(BrokerEpochChecked, "controller.turn.checkEligible")
REACH(CommitsAlone)

#include "include/controller.pml"

#define LEADER 0
#define BAD 2 // the follower whose disk may fail

byte partitionEpoch, settings;

typedef Metadata {
  byte inSync; // empty for no metadata
  byte minimum, version;
  bool hasOthers // the ELR or the last known ELR is not empty
}
Metadata seen, fetched; // what the leader has applied, and what is on its way there

byte stored = only(LEADER);   // the replicas that have the record
byte reported = only(LEADER); // those of which the leader believes so
bool committed;
bool emptied;    // BAD has lost its disk
bool staleFetch; // it has not fetched since

byte proposal; // the ISR that the leader has in flight; empty for none

// requests has one bit for each ISR that was proposed in the current partition epoch. A stale
// request names an earlier broker epoch of BAD.
byte requests, staleRequests;

mtype = { Accepted, Declined };
mtype response; // to the proposal in flight
byte responseVersion;

scratch before;
#define lists (isr | (elr | lastKnown) << 3)

inline nextEpoch() {
  partitionEpoch++;
  when(on(PartitionEpochChecked), requests = 0; staleRequests = 0)
}

inline snapshot(m) {
  m.inSync = isr;
  m.minimum = minISR;
  m.version = partitionEpoch;
  m.hasOthers = members != isr
}

inline endProposal() { proposal = 0; response = 0; responseVersion = 0 }

inline applyMetadata() {
  seen.minimum = fetched.minimum;
  when(fetched.version > seen.version, endProposal());
  if
  :: fetched.version >= seen.version ->
    seen.inSync = fetched.inSync;
    seen.version = fetched.version;
    seen.hasOthers = fetched.hasOthers
  :: else
  fi;
  fetched.inSync = 0; fetched.minimum = 0; fetched.version = 0; fetched.hasOthers = false
}

inline propose(set) {
  proposal = set;
  if
  :: seen.version < partitionEpoch && on(PartitionEpochChecked) // it can only be rejected
  :: else ->
    if
    :: staleFetch && has(proposal, BAD) -> staleRequests = with(staleRequests, proposal)
    :: else -> requests = with(requests, proposal)
    fi
  fi
}

#define isUnderMinISR (size(seen.inSync) < seen.minimum)

inline applyAccepted() {
  if
  :: responseVersion > seen.version && (isUnderMinISR ||
       on(ShrinkAwaitsLog) && size(proposal) < size(seen.inSync) ||
       on(ReleaseAwaitsLog) && seen.hasOthers) ->
    response = 0; responseVersion = 0
  :: else ->
    when(off(ReleaseAwaitsLog), seen.hasOthers = false);
    seen.inSync = proposal;
    seen.version = responseVersion;
    endProposal()
  fi
}

#define mayCommit ((off(StopsUnderMinISR) || !isUnderMinISR) && \
  (off(StopsForMembers) || !seen.hasOthers))
#define mayToggle(f) (proposal == 0 && (has(seen.inSync | reported, f) || !committed))
#define knowsOfLoss (emptied -> (lastKnown & only(BAD)) : 0)

active proctype partitionLeader() {
  d_step { seen.inSync = ALL; seen.minimum = MIN_ISR }
  do
  :: always(!committed || subset(members, stored | knowsOfLoss))
  :: d_step {
      !committed && mayCommit &&
      subset(seen.inSync | (on(MaximalISR) -> (proposal) : 0), reported) ->
      committed = true;
      assert(size(reported) >= seen.minimum);
      reached(CommitsAlone, size(reported) == 1)
    }
  :: d_step { stored = with(stored, 1); reported = with(reported, 1) }
  :: d_step { stored = with(stored, BAD); reported = with(reported, BAD); staleFetch = false }
  :: d_step { staleFetch -> reported = without(reported, BAD); staleFetch = false }

  :: d_step { mayToggle(1) -> propose(seen.inSync ^ only(1)) }
  :: d_step { mayToggle(2) -> propose(seen.inSync ^ only(2)) }
  :: d_step { proposal == 0 && seen.inSync == ALL -> propose(only(LEADER)) }
  :: d_step { proposal == 0 && seen.hasOthers && !isUnderMinISR -> propose(seen.inSync) } // Release
  :: d_step { response == Accepted -> applyAccepted() }
  :: d_step { response == Declined -> endProposal() }
  :: d_step { off(OutdatedStaysInForce) && seen.version < partitionEpoch -> endProposal() }

  // A deposed leader that reads the metadata stops, which is the same as taking no more steps.
  :: d_step { leader == LEADER && fetched.inSync == 0 -> snapshot(fetched) }
  :: d_step { fetched.inSync != 0 -> applyMetadata() }
  od
}

#define mayChange (partitionEpoch < CHANGES)
#define isAwaited(set) (proposal == (set) && seen.version == partitionEpoch)

inline handle(set) {
  if
  :: d_step {
      mayChange && leader == LEADER &&
      (has(requests, set) || off(BrokerEpochChecked) && has(staleRequests, set)) ->
      before = lists;
      setISR(set, NOBODY, BY_LEADER);
      when(isAwaited(set),
        response = Accepted; responseVersion = partitionEpoch + (lists != before));
      when(lists != before, nextEpoch())
    }
  :: d_step { // INELIGIBLE_REPLICA
      mayChange && leader == LEADER && has(requests | staleRequests, set) ->
      when(isAwaited(set), response = Declined; responseVersion = 0);
      when(on(RefusalRaisesEpoch), nextEpoch())
    }
  fi
}

inline setMinISR(n) {
  mayChange && settings < SETTINGS && minISR != n ->
  settings++;
  minISR = n;
  before = lists;
  setISR(isr, NOBODY, BY_CONTROLLER);
  when(lists != before, nextEpoch())
}

#define WITH_BAD (only(5) | only(7)) // the requests whose ISR has BAD

inline returnEmpty() {
  emptied = true;
  staleFetch = true;
  stored = without(stored, BAD);
  staleRequests = requests & WITH_BAD;
  requests = requests & ~WITH_BAD;
  when(has(isr | elr, BAD), distrust(BAD); nextEpoch())
}

active proctype controller() {
  do
  :: handle(1) // the four sets that have the leader
  :: handle(3)
  :: handle(5)
  :: handle(7)
  :: d_step { mayChange && has(isr, 0) -> fence(0); nextEpoch() }
  :: d_step { mayChange && has(isr, 1) -> fence(1); nextEpoch() }
  :: d_step { mayChange && has(isr, 2) -> fence(2); nextEpoch() }
  :: d_step { setMinISR(1) }
  :: d_step { setMinISR(2) }
  :: d_step { setMinISR(3) }
  :: d_step { mayChange && BAD_DISK && !emptied -> returnEmpty() }
  od
}
