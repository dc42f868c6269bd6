package storage

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
)

// A binding is an empty file in a log's directory, whose name holds a random token. A journal entry
// is replayed only if its token is that of the log's binding. This one rule orders the journal with
// everything that removes or rewrites records:
//
//   - A log takes a new token before a journaled segment is truncated or sealed, and when it
//     is closed. Compaction, repair and remote storage work on sealed segments only.
//   - A deleted log takes its binding with it, and a new log of the same name has another token.
//   - The name ends in ".deleted". Apache Kafka and earlier releases of ottla remove such files
//     when they open a log, so nothing is replayed into a log that they have used since.
//
// So replay only ever writes bytes where the same bytes were before.
type binding struct {
	token atomic.Uint64 // 0 if there is no file
	// used says that the journal may have entries with the token. A commit sets it, and the closed
	// commitGate guards it.
	used bool
}

const bindingPrefix = "ottla-journal."

func bindingName(token uint64) string {
	return fmt.Sprintf("%s%016x%s", bindingPrefix, token, deletedSuffix)
}

// parseBinding returns the token in the name of a binding, and 0 for any other name.
func parseBinding(name string) uint64 {
	hex := strings.TrimSuffix(strings.TrimPrefix(name, bindingPrefix), deletedSuffix)
	if token, err := strconv.ParseUint(hex, 16, 64); err == nil && name == bindingName(token) {
		return token
	}
	return 0
}

// findBinding returns the token of the binding among the entries of a log's directory, or 0.
func findBinding(entries []fs.DirEntry) uint64 {
	for _, e := range entries {
		if token := parseBinding(e.Name()); token != 0 {
			return token
		}
	}
	return 0
}

func newToken() uint64 { return rand.Uint64() | 1 }

// create creates the binding of a log that has none. The caller holds the identity lock, and
// syncs the directory.
func (b *binding) create(dir *partitionDir, ensureJournal func() error) error {
	if b.token.Load() != 0 {
		return nil
	}
	if err := ensureJournal(); err != nil {
		return err
	}
	token := newToken()
	f, err := dir.fs.Create(filepath.Join(dir.path, bindingName(token)))
	if err != nil {
		return err
	}
	b.token.Store(token)
	return f.Close()
}

// voidEntries makes the journal's entries of this log unnecessary, and then keeps them from being
// replayed. The flush slot is held. After an error the entries may still be replayed, and it may be
// called again.
func (l *Log) voidEntries() error {
	l.dir.gate.close()
	defer l.dir.gate.open()
	if !l.binding.used {
		return nil
	}
	// After a failed fsync only the journal may have the records, and another fsync would not tell.
	if err := l.health.err(); err != nil {
		return err
	}
	if err := l.segments.syncJournaled(l.DurableEnd(), l.RecoveryPoint()); err != nil {
		return l.health.judge(err)
	}
	if err := l.epochs.save(); err != nil { // see integrity.LastEpoch
		return err
	}
	token := newToken()
	if err := l.fs.Rename(filepath.Join(l.path, bindingName(l.binding.token.Load())), filepath.Join(l.path, bindingName(token))); err != nil {
		return fmt.Errorf("invalidate journal entries of %s: %w", l.tp, err)
	}
	l.binding.token.Store(token)
	l.dir.unsynced.Or(unsyncedNames) // no entry may have the token before it is durable
	if err := l.dir.syncNames(); err != nil {
		return fmt.Errorf("invalidate journal entries of %s: %w", l.tp, err)
	}
	l.binding.used = false
	return nil
}
