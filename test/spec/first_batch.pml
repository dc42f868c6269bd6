// A producer's first batch: a leader refuses a later one from a producer that it knows to be new.
//
// Checked: the producer's batches are stored once and in order (P1), unless the leader could not
// tell. And a leader never refuses the batch that follows the producer's last one in its log, also
// if it has forgotten the producer or missed its batches, or if the partition has lost them.
//
// Bounds: one producer, three batches, two replicas.
//
// Stale metadata: any batch reaches any replica at any time, however often, and that replica leads.
// So a batch may hang at a former leader while a later one reaches the successor.
//
// Abstractions: an append is committed at once, since the other models cover replication. Each
// replica forgets the producer at a time of its own. A retry that is recognised changes nothing.
// The producer's id is older than any loss of its batches.

#include "include/spec.pml"

CHECK(two_replicas, "-DBATCHES=3")
// A producer whose id is tracked, and that is not known, begins with sequence 0.
RULE(NewBeginsAtZero, "storage/producerstate.State.CheckFirst")
// The id of a forgotten producer is no longer tracked.
RULE(ForgottenUntracked, "storage/producerstate.State.forget")
// A replica that has passed over batches tracks no id.
RULE(GapUntracks, "storage.producerReplay.skipTo")
// A snapshot without ranges, such as one of Apache Kafka, tracks no id.
RULE(OldSnapshotUntracked, "storage/producerstate.Decode")
// The metadata notes a deleted topic or an unclean election, for all replicas.
RULE(LossNoted, "metadata.Delta.noteLostBatches")
// A snapshot of the metadata has those notes. One that lacks them counts as a loss.
RULE(SnapshotKeepsLoss, "metadata.Delta.setProducerIDs")
// A replica that has learned of the id's block after a gap stops tracking the id before it can lead.
RULE(RejoinUntracks, "replica.Partition.untrackOnRejoin")
// The leader tracks the id of a new producer.
ASSUME(LeaderCanTell, "storage/producerstate.State.TrackFrom")
// A forgotten producer continues.
REACH(ForgottenContinues)

byte next; // the sequence after the last batch in the log
bool known[2], tracked[2] = true;
bool noted[2]; // the replica's metadata lets the producer continue

#define continues(sequence) (sequence == next)
#define accepts(sequence) (known[me] -> continues(sequence) : \
  (sequence == 0 || !tracked[me] || noted[me] || off(NewBeginsAtZero)))

// A producer that a replica has forgotten sends only its next batch: it has been idle for long, and
// has none in flight.
#define maySend(sequence) (sequence < BATCHES && (next == 0 || known[me] || continues(sequence)))

inline receive(sequence) {
  maySend(sequence) ->
  if
  :: accepts(sequence) ->
    assert(continues(sequence));
    reached(ForgottenContinues, sequence > 0 && !known[me]);
    next = sequence + 1;
    known[0] = true;
    known[1] = true
  :: else -> assert(!continues(sequence))
  fi
}

// The replica loses what it knows of the producer. Without batches it has nothing to lose, and
// tracks the id unless it cannot tell.
inline lose(rule) {
  next > 0 || off(LeaderCanTell) ->
  known[me] = false;
  when(on(rule), tracked[me] = false)
}

// The partition begins again without the producer's batches, and its logs do not show that.
inline recreate() {
  next > 0 ->
  known[0] = false; known[1] = false;
  tracked[0] = true; tracked[1] = true;
  noted[0] = on(LossNoted); noted[1] = on(LossNoted)
}

// A follower passes over the producer's batches, learns of the id's block, and joins the ISR.
inline skipWithStaleMetadata() {
  next > 0 ->
  known[me] = false;
  tracked[me] = off(RejoinUntracks)
}

active [2] proctype replica() {
  do
  :: d_step { receive(0) }
  :: d_step { receive(1) }
  :: d_step { receive(2) }
  :: d_step { lose(ForgottenUntracked) }
  :: d_step { lose(GapUntracks) }
  :: d_step { lose(OldSnapshotUntracked) }
  :: d_step { recreate() }
  :: d_step { noted[me] = noted[me] && on(SnapshotKeepsLoss) } // the broker restarts
  :: d_step { skipWithStaleMetadata() }
  od
}
