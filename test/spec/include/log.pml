// The logs of three replicas, of at most RECORDS records (1 or 2) each. A batch has one record.
// A leader writes each offset once, so a record is identified by its leader epoch. 0 is no record.

byte logs[3 * RECORDS];
byte leo[3];    // log end offset
byte epoch = 1; // the leader epoch in the committed metadata

// History, which no broker can read: the records that a high watermark has ever passed. A producer
// may have got an acknowledgement for them (P1), and a consumer may have read them (P3).
byte promised[RECORDS];

#define LAST (RECORDS - 1)
#define at(r, o) logs[(r) * RECORDS + (o)]
#define epochAt(r, o) (at(r, o) & 7) // the higher bits are for a model's flags
#define lastEpoch(r) (leo[r] == 0 -> 0 : epochAt(r, leo[r] - 1))
#define promisedEnd (promised[LAST] -> RECORDS : (promised[0] -> 1 : 0))
#define hasPromisedAt(r, o) (promised[o] == 0 || at(r, o) == promised[o])
#define hasPromised(r) (hasPromisedAt(r, 0) && hasPromisedAt(r, LAST))

// Follower f does not diverge from leader l, as far as its last epoch shows (KIP-101).
#define matches(f, l) (leo[f] == 0 || lastEpoch(f) == epochAt(l, leo[f] - 1))

scratch pos;

inline append(r, record) { at(r, leo[r]) = record; leo[r]++ }

inline dropLast(r) { leo[r]--; at(r, leo[r]) = 0 }

inline truncate(r, end) {
  do
  :: leo[r] > end -> dropLast(r)
  :: else -> break
  od;
  skip
}

// promise exposes r's records below end to clients. An offset never names a second record.
inline promise(r, end) {
  for (pos : 0 .. end - 1) {
    assert(hasPromisedAt(r, pos));
    promised[pos] = at(r, pos)
  }
  pos = 0
}
