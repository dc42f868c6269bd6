// Leader recovery: which log is elected when no replica is known to have everything.
//
// Checked: the winner has all committed records, intact (P1, P3). With durable acks, there is a
// winner once two intact replicas have reported and the timeout has passed (P4). With
// min.insync.replicas=1, a record that was committed on one replica is not promised, and P4 is
// not while the leader has chosen to be the only member.
//
// Bounds: three replicas, two records, EPOCHS leaderships and one more ballot, any number of
// crashes, and one FAULT. REPORTED stands for the eight epochs in a report: with 1, one is omitted.
//
// Stale metadata: a broker reports only once it has seen that there is no leader, so the ballot has
// any subset of the reports. The timeout may pass at any moment.
//
// Abstractions: commits and ISR changes are single steps, with the guarantees that
// durable_offset.pml and alter_partition.pml check. Any record that no commit relies on may be
// unsynced. A missing log is an empty, incomplete one. Logs start at offset 0. A corrupt follower
// is repaired in place, or truncates, before it joins the ISR; withdrawal.pml has one that is in
// the ISR with its corruption.

#include "include/spec.pml"

// The values of FAULT.
#define NO_FAULT 0
#define LOST_TAIL 1   // a log loses its tail or all of it, and the broker finds that at its start
#define BAD_BATCH 2   // a batch is corrupt, and the broker finds that at its start
#define BAD_EPOCH 3   // an unsynced last batch has a corrupt leader epoch, which no checksum covers
#define SILENT_LOSS 4 // with ottla.acks.durable=false, a power loss takes committed records

CHECK(crashes, "-DFAULT=NO_FAULT -DEPOCHS=4 -DREPORTED=2")
// A replica that is not a member is not elected on its own evidence.
RULE(MembersOnly, "controller.ballot.winner")
// It replaces the winner only if its log contains the winner's.
RULE(OutsiderContains, "controller.report.contains")
// The other members stay members after a recovery.
RULE(MembersOutlastRecovery, "controller.change.elect")
// A follower does not report a batch as synced while it doubts it.
RULE(DoubtedNotSynced, "replica.keptUnverified")
// A leader stops doubting its last batch, which it may now commit.
RULE(LeaderEndsDoubt, "replica.preparer.prepareLeader")
// A replica that is not an intact member syncs its log before it reports.
RULE(ReportedIsSynced, "replica.Partition.mustSyncToReport")
REACH(OutsiderWins)

CHECK(lost_tail, "-DFAULT=LOST_TAIL -DEPOCHS=3 -DREPORTED=1")
// A log that has lost records is marked, and the mark outlasts restarts.
RULE(LossIsRemembered, "storage.IntegrityKeeper.CheckComplete")
// An incomplete member does not count as intact.
RULE(IntactFirst, "controller.ballot.winner")
// A report counts only while the process that sent it is registered.
RULE(ReportOfThisProcess, "controller.turn.ballot")

CHECK(bad_batch, "-DFAULT=BAD_BATCH -DEPOCHS=3 -DREPORTED=2")
// A log with a corrupt range does not win by being longer.
RULE(HolesRankLast, "controller.ballot.winner")

CHECK(bad_epoch, "-DFAULT=BAD_EPOCH -DEPOCHS=3 -DREPORTED=2")
// A report leaves out a last batch whose epoch nothing confirms.
RULE(DoubtedNotReported, "replica.Partition.logEnd")
// A follower that is not a member truncates that batch, which could hide a divergence.
RULE(DoubtedTruncated, "replica.preparer.prepareFollower")
// The replica with the corrupt epoch is not a member, and does not lead. Those keep the batch.
ASSUME(BadEpochOnOutsider, "replica.preparer.prepareFollower")

CHECK(min_isr_1, "-DFAULT=LOST_TAIL -DEPOCHS=3 -DREPORTED=2 -DMIN_ISR=1")
// The controller's own decisions leave two members.
RULE(KeepsMembers, "controller.change.keepsMembers")
// An incomplete log wins only after all replicas have reported.
RULE(IncompleteAwaitsAll, "controller.ballot.incompleteWinner")
// It does not win if another replica has more.
RULE(IncompleteYields, "controller.ballot.incompleteWinner")
REACH(IncompleteWins)

CHECK(not_durable, "-DFAULT=SILENT_LOSS -DEPOCHS=2 -DREPORTED=2")
// Without durable acks, no timeout ends the wait for a member.
RULE(TimeoutNeedsDurableAcks, "controller.ballot.winner")

#define RECORDS 2
#define DURABLE (FAULT != SILENT_LOSS)
#define KEEPS_MEMBERS on(KeepsMembers)
#define MEMBERS_ONLY on(MembersOnly)
#define INTACT_FIRST on(IntactFirst)
#define MUST_CONTAIN on(OutsiderContains)
#define HOLES_RANK_LAST on(HolesRankLast)
#define INCOMPLETE_AWAITS_ALL on(IncompleteAwaitsAll)
#define INCOMPLETE_YIELDS on(IncompleteYields)

#include "include/controller.pml"
#include "include/log.pml"
#include "include/ballot.pml"

// Flags of a record. A broker can see CORRUPT, but not MISLABELLED.
#define CORRUPT 8
#define MISLABELLED 16
#define hasFlag(r, flag) (((at(r, 0) | at(r, 1)) & flag) != 0)

byte incomplete, doubted; // sets of brokers
byte outdated;            // those whose report from before the fault still counts
byte unsyncedWinner;      // one that has won a ballot with a log that is not on its disk
bool faulted;
bool alone; // the leader or a controlled shutdown has left only one member
scratch k;

// No commit relies on this replica's last batch, so it may be unsynced. With
// min.insync.replicas=1, a replica that is no longer a member may have the second copy.
#define mayBeUnsynced (leo[me] > promisedEnd || leo[me] > 0 && !has(members, me) && \
  (minISR > 1 || at(me, leo[me] - 1) != promised[leo[me] - 1]))
// Logs are taken to have a batch of epoch 1 before offset 0.
#define beginsEpoch (lastEpoch(me) > (leo[me] == 2 -> epochAt(me, 0) : 1))
#define isFollower (leader != NOBODY && leader != me)
#define mustCut (hasFlag(me, CORRUPT) || \
  on(DoubtedTruncated) && has(doubted, me) && !has(members, me))

inline endDoubt() { doubted = without(doubted, me) }

inline restart() {
  distrust(me);
  when(off(LossIsRemembered), incomplete = without(incomplete, me))
}

inline restartDamaged() {
  faulted = true;
  when(off(ReportOfThisProcess) && isr == 0, outdated = only(me));
  restart();
  when(DURABLE, incomplete = only(me));
  endDoubt()
}

inline alterPartition(set) {
  setISR(set, NOBODY, BY_LEADER);
  unsyncedWinner = 0;
  alone = size(members) == 1 && minISR == 1
}

inline beginEpoch() {
  epoch++;
  when(on(LeaderEndsDoubt), doubted = without(doubted, leader))
}

#define synced(r) (leo[r] - (on(DoubtedNotSynced) && r != leader && has(doubted, r)))
#define hasNext(r) (!has(isr, r) || synced(r) > promisedEnd && matches(r, leader))
#define losesTail (!faulted && (FAULT == LOST_TAIL || FAULT == SILENT_LOSS))
#define mayRepair(o) (isFollower && (at(me, o) & CORRUPT) && matches(me, leader) && promised[o])
#define mayCorrupt(o) (!faulted && FAULT == BAD_BATCH && leo[me] > o)

active [3] proctype broker() {
  do
  :: always(!has(isr | elr, me) || hasPromised(me))
  :: d_step { leader == me && leo[me] < RECORDS -> append(me, epoch); endDoubt() }
  :: d_step { isFollower && (mustCut || !matches(me, leader)) -> dropLast(me); endDoubt() }
  :: d_step { isFollower && !mustCut && matches(me, leader) -> endDoubt() } // an empty response
  :: d_step { mayRepair(0) -> at(me, 0) = at(leader, 0) }
  :: d_step { mayRepair(1) -> at(me, 1) = at(leader, 1) }
  :: d_step {
      isFollower && !mustCut && matches(me, leader) && leo[me] < leo[leader] ->
      append(me, at(leader, leo[me]));
      endDoubt()
    }
  :: d_step {
      leader == me && size(isr) >= 2 && each(hasNext) ->
      k = promisedEnd + 1;
      promise(me, k)
    }
  :: d_step {
      isFollower && !has(isr, me) && !mustCut && matches(me, leader) && synced(me) >= promisedEnd ->
      alterPartition(with(isr, me));
      incomplete = without(incomplete, me)
    }
  :: d_step { isFollower -> alterPartition(without(isr, me)) } // a shrink, or the unchanged ISR
  :: d_step { has(isr, me) -> fence(me) }
  :: d_step { minISR == 1 && size(isr) == 2 && has(isr, me) -> shutDown(me); alone = true }
  :: d_step { epoch < EPOCHS && isCleanCandidate(me) -> electClean(me); beginEpoch() }

  // Crashes.
  :: d_step { restart(); when(!hasFlag(me, MISLABELLED), endDoubt()) }
  :: d_step { mayBeUnsynced -> restart(); dropLast(me); endDoubt() }
  :: d_step { mayBeUnsynced && beginsEpoch -> restart(); doubted = with(doubted, me) }
  :: d_step { has(unsyncedWinner, me) -> restart(); truncate(me, 0); unsyncedWinner = 0 }

  // The fault.
  :: d_step { losesTail && leo[me] > 1 -> restartDamaged(); truncate(me, 1) }
  :: d_step { losesTail && leo[me] > 0 -> restartDamaged(); truncate(me, 0) }
  :: d_step { // a replica that is created again on a new disk is no longer a member
      isFollower && has(incomplete, me) && leo[me] == 0 -> lastKnown = without(lastKnown, me)
    }
  :: d_step { mayCorrupt(0) -> restartDamaged(); at(me, 0) = at(me, 0) | CORRUPT }
  :: d_step { mayCorrupt(1) -> restartDamaged(); at(me, 1) = at(me, 1) | CORRUPT }
  :: d_step {
      !faulted && FAULT == BAD_EPOCH && mayBeUnsynced && lastEpoch(me) < epoch &&
      (off(BadEpochOnOutsider) || !has(members, me)) ->
      faulted = true;
      restart();
      at(me, leo[me] - 1) = (lastEpoch(me) + 1) | MISLABELLED;
      doubted = with(doubted, me)
    }
  od
}

inline collect(reporters) {
  heard = reporters;
  saysIncomplete = incomplete & ~outdated;
  saysDoubted = (on(DoubtedNotReported) -> (doubted) : 0);
  saysCorrupt = 0;
  for (k : 0 .. 2) {
    describe(k, leo[k] - has(saysDoubted, k));
    when(hasFlag(k, CORRUPT), saysCorrupt = with(saysCorrupt, k))
  }
  skip
}

inline electWinner() {
  assert(hasPromised(winner));
  reached(OutsiderWins, !has(members, winner) && promisedEnd > 0);
  reached(IncompleteWins, has(incomplete, winner));
  if
  :: epoch < EPOCHS && (off(BadEpochOnOutsider) || !hasFlag(winner, MISLABELLED)) ->
    when(off(ReportedIsSynced), unsyncedWinner = only(winner) & (~members | incomplete));
    electRecovered(winner);
    when(off(MembersOutlastRecovery), lastKnown = 0);
    beginEpoch();
    incomplete = without(incomplete, winner);
    outdated = 0
  :: else
  fi
}

// One process for each non-empty set of brokers that may have reported. A member of the ELR that
// is in service is elected without a ballot.
#define REPORTERS (_pid - 2)
active [7] proctype ballot() {
  do
  :: d_step {
      isr == 0 && (elr & REPORTERS) == 0 ->
      collect(REPORTERS);
      countBallot((DURABLE || off(TimeoutNeedsDurableAcks)));
      if
      :: winner == NOBODY -> assert(!DURABLE || alone || size(heard & ~incomplete) < 2)
      :: else -> electWinner()
      fi
    }
  od
}
