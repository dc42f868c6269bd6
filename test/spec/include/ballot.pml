// The choice of the best log, as in internal/controller/best_log.go. The model fills in the
// reports, and may define the six conditions below to switch them off.

#ifndef MEMBERS_ONLY
#define MEMBERS_ONLY true
#define INTACT_FIRST true
#define MUST_CONTAIN true
#define HOLES_RANK_LAST true
#define INCOMPLETE_AWAITS_ALL true
#define INCOMPLETE_YIELDS true
#endif

// The reports. A log has at most two records, so two epochs describe it.
scratch heard, saysIncomplete, saysCorrupt, saysDoubted; // sets of brokers
scratch endOffset[3];
scratch newest[3]; // the epoch of the last batch; 0 for none
scratch older[3];  // another epoch, of offset 0; 0 if there is none or it is not reported

scratch winner, intact, found, eligible, c;

// describe reports r's log up to end, with its last REPORTED epochs.
inline describe(r, end) {
  endOffset[r] = end;
  newest[r] = (endOffset[r] > 0 -> epochAt(r, endOffset[r] - 1) : 0);
  older[r] = (REPORTED > 1 && epochAt(r, 0) < newest[r] -> epochAt(r, 0) : 0)
}

#define outranks(a, b) (newest[a] && newest[b] && newest[a] != newest[b] -> \
  (newest[a] > newest[b]) : \
  (2 * endOffset[a] + has(saysDoubted, a) > 2 * endOffset[b] + has(saysDoubted, b)))

#define contains(a, b) ((DURABLE || !has(saysDoubted, b)) && (endOffset[b] == 0 || \
  newest[b] && (newest[a] == newest[b] && endOffset[a] >= endOffset[b] || \
                older[a] == newest[b] && endOffset[b] == 1)))

// best sets found to the best log in a set, of equal ones the first.
inline best(set) {
  found = NOBODY;
  for (c : 0 .. 2) {
    when(has(heard & (set), c) && (found == NOBODY || outranks(c, found)), found = c)
  }
  skip
}

inline incompleteWinner() {
  best(members);
  when(subset(members, heard) && (heard == ALL || !INCOMPLETE_AWAITS_ALL), winner = found);
  best(ALL);
  when(INCOMPLETE_YIELDS && winner != NOBODY && outranks(found, winner), winner = NOBODY)
}

// countBallot sets winner, to NOBODY if the partition has to wait.
inline countBallot(timedOut) {
  winner = NOBODY;
  eligible = (MEMBERS_ONLY -> (members) : ALL) & (INTACT_FIRST -> (~saysIncomplete) : ALL);
  best(eligible);
  intact = found;
  if
  :: intact == NOBODY -> incompleteWinner()
  :: intact != NOBODY && (subset(members, heard) || timedOut) ->
    eligible = only(intact);
    for (c : 0 .. 2) {
      when(has(heard & ~saysIncomplete, c) && outranks(c, intact) &&
        (!MUST_CONTAIN || contains(c, intact)), eligible = with(eligible, c))
    }
    best(eligible);
    winner = found;
    eligible = members & (DURABLE && HOLES_RANK_LAST -> (~saysCorrupt) : ALL);
    best(eligible);
    when(subset(members, heard) && found != NOBODY && outranks(found, winner), winner = found)
  :: else
  fi
}
