// Declarations that spec_test.go reads, and sets of brokers. README.md explains the declarations.

#define CHECK(name, flags)
#define RULE(name, function) mtype = { name };
#define ASSUME(name, function) mtype = { name };
#define REACH(name) mtype = { name };

// spin -DOFF=name switches one rule or assumption off, or searches for one REACH.
#ifndef OFF
#define OFF 0
#endif
#define on(name) (OFF != name)
#define off(name) (OFF == name)
#define reached(name, condition) assert(on(name) || !(condition))

// As an option of a loop, this tests the condition in every state.
#define always(condition) d_step { !(condition) -> assert(condition) }

// A scratch variable lives within one d_step, and is not part of the state.
#define scratch hidden byte

#define min(a, b) ((a) < (b) -> (a) : (b))
#define max(a, b) ((a) > (b) -> (a) : (b))
#define when(condition, action) if :: (condition) -> action :: else fi

// A set of brokers is a bit mask. NOBODY is in no set.
#define NOBODY 7
#define only(r) (1 << (r))
#define has(set, r) (((set) >> (r)) & 1)
#define with(set, r) ((set) | only(r))
#define without(set, r) ((set) & ~only(r))
#define subset(a, b) (((a) & ~(b)) == 0)
#define size(set) (has(set, 0) + has(set, 1) + has(set, 2) + has(set, 3))

// For models with three replicas, which are the processes 0 to 2.
#define ALL 7
#define me _pid
#define peer1 ((me + 1) % 3)
#define peer2 ((me + 2) % 3)
#define each(predicate) (predicate(0) && predicate(1) && predicate(2))
