// A partition's committed metadata, and how the controller changes its three lists.
// The controllers are one atomic state machine here: Raft is not modelled.

#ifndef MIN_ISR
#define MIN_ISR 2
#endif
#ifndef KEEPS_MEMBERS
#define KEEPS_MEMBERS true
#endif

byte replicas = ALL, isr = ALL, elr, lastKnown;
byte leader = 0;
byte minISR = MIN_ISR;

// Any member can be elected: from the ISR or the ELR at once, and else after the recovery timeout.
#define members (isr | elr | lastKnown)
#define neededInSync min(minISR, size(replicas))

// Who has decided a change.
#define BY_LEADER true
#define BY_CONTROLLER false

scratch nextISR, leavers;

// setISR replaces the ISR. While that is too small, those that leave it stay members. The broker
// crashed, which may be NOBODY, goes to the last known ELR.
inline setISR(set, crashed, byLeader) {
  nextISR = set;
  leavers = (isr | elr) & ~nextISR & replicas;
  isr = nextISR;
  if
  :: size(isr) < neededInSync ||
     KEEPS_MEMBERS && !byLeader && size(isr) < 2 && size(replicas) >= 3 ->
    elr = without(leavers, crashed);
    lastKnown = (lastKnown | leavers & only(crashed)) & ~isr & replicas
  :: else -> elr = 0; lastKnown = 0
  fi;
  when(!has(isr, leader), leader = NOBODY)
}

// A fencing for any cause or a demotion, whether justified or not.
inline fence(r) { setISR(without(isr, r), NOBODY, BY_CONTROLLER) }

// A controlled shutdown needs no release. Above min.insync.replicas=1 it equals a fencing.
inline shutDown(r) { setISR(without(isr, r), NOBODY, BY_LEADER) }

// A registration after a crash, or a withdrawal.
inline distrust(r) { when(has(isr | elr, r), setISR(without(isr, r), r, BY_CONTROLLER)) }

#define isCleanCandidate(r) (leader != (r) && (has(isr, r) || isr == 0 && has(elr, r)))

inline electClean(r) {
  leader = r;
  setISR(with(isr, r), NOBODY, BY_CONTROLLER)
}

// After a leader recovery the other members stay in the last known ELR.
inline electRecovered(r) {
  lastKnown = members;
  elr = 0;
  electClean(r)
}
