// Steady partitions: a follower's fetch acknowledges them without naming them.
//
// Checked: the position that a leader's session has for a partition is never beyond the follower's
// log end or synced offset. The other models take that for granted, since a fetch is one step there.
//
// Bounds: one leader and one follower in one leader epoch, two partitions, RECORDS records each.
// Any number of failed appends and lost messages.
//
// Stale metadata: the follower may stop following a partition at any time, and begin again.
//
// Abstractions: a response has each partition in the short form, or not at all. The general path is
// the naming of a partition. A new session names all. With FORGETFUL the follower has a fault: it
// may leave out a partition that it should name, though it does not count it.

#include "include/spec.pml"

CHECK(two_partitions, "-DRECORDS=2")
// A follower acknowledges a partition only if its log ends where the leader will assume.
RULE(EndCompared, "replica/fetcher.session.fill")
// Likewise for its synced offset.
RULE(SyncedCompared, "replica/fetcher.session.fill")
// The leader advances no partition that the request names or forgets.
RULE(NamedOverrides, "broker.session.updateLocked")
// An acknowledgement means a sync only as far as the response has asked for one.
RULE(SyncedAsAsked, "protocol.SteadyPartition.SyncedOffset")
REACH(OneAcknowledgedOneNamed)

CHECK(forgetful_follower, "-DRECORDS=2 -DFORGETFUL")
// The leader ends a session whose request acknowledges another number of partitions.
RULE(CountChecked, "broker.session.acknowledgeLocked")

mtype = { Request, Response, NoSession };
mtype turn = NoSession; // the message in flight

// The leader's log and session.
byte leaderEnd[2], wanted[2];
byte offset[2], synced[2];
bit member[2];

// The last response, which both sides remember.
bit steady[2];
byte next[2], syncTo[2];

// The follower's log, and its side of the session.
byte end[2], disk[2];
byte toldOffset[2], toldSynced[2];
bit stopped[2];

// The request.
bit named[2], forgotten[2];
byte count;

#define impliedSync(p, was) max(was, min(syncTo[p], next[p]))

inline send(p) {
  steady[p] = member[p] && (offset[p] < leaderEnd[p] || synced[p] < wanted[p]);
  next[p] = (steady[p] -> leaderEnd[p] : 0);
  syncTo[p] = (steady[p] -> wanted[p] : 0)
}

inline receive(p) {
  if
  :: steady[p] ->
    if
    :: !stopped[p] && end[p] == toldOffset[p] -> end[p] = next[p]
    :: true // the append fails
    fi;
    toldOffset[p] = next[p];
    toldSynced[p] = impliedSync(p, toldSynced[p])
  :: else
  fi;
  if
  :: disk[p] = end[p]
  :: true // the sync is late
  fi
}

inline name(p) {
  named[p] = 1;
  toldOffset[p] = end[p];
  toldSynced[p] = disk[p]
}

#define isAsTold(p) (member[p] && (off(EndCompared) || end[p] == toldOffset[p]) && \
  (off(SyncedCompared) || disk[p] == toldSynced[p]))

inline fill(p) {
  if
  :: stopped[p] -> forgotten[p] = 1
  :: !stopped[p] && isAsTold(p) -> count = count + steady[p]
  :: !stopped[p] && !isAsTold(p) -> name(p)
#ifdef FORGETFUL
  :: steady[p]
#endif
  fi
}

#define isImplied(p) (steady[p] && !named[p] && !forgotten[p])

inline update(p) {
  when(named[p], member[p] = 1; offset[p] = toldOffset[p]; synced[p] = toldSynced[p]);
  when(forgotten[p], member[p] = 0);
  when(isImplied(p) || off(NamedOverrides) && steady[p],
    offset[p] = next[p];
    synced[p] = (on(SyncedAsAsked) -> impliedSync(p, synced[p]) : next[p]));
  named[p] = 0;
  forgotten[p] = 0
}

inline restart(p) {
  member[p] = 0;
  steady[p] = 0;
  named[p] = 0;
  forgotten[p] = 0;
  fill(p)
}

inline change(p) {
  if
  :: leaderEnd[p] < RECORDS -> leaderEnd[p]++
  :: wanted[p] = leaderEnd[p] // a producer or a reader waits
  :: disk[p] = end[p]
  :: stopped[p] = !stopped[p]
  fi
}

#define isTrue(p) (offset[p] <= end[p] && synced[p] <= disk[p])

active proctype session() {
  do
  :: always(isTrue(0) && isTrue(1))
  :: atomic { change(0) }
  :: atomic { change(1) }
  :: atomic { turn == NoSession -> count = 0; restart(0); restart(1); turn = Request }
  :: atomic { turn = NoSession } // a message is lost, or the leader drops the session
  :: atomic {
      turn == Request ->
      reached(OneAcknowledgedOneNamed, isImplied(0) && steady[1] && named[1]);
      if
      :: on(CountChecked) && count != isImplied(0) + isImplied(1) -> turn = NoSession
      :: else -> update(0); update(1); send(0); send(1); count = 0; turn = Response
      fi
    }
  :: atomic { turn == Response -> receive(0); receive(1); fill(0); fill(1); turn = Request }
  od
}
