package state

import (
	"fmt"
	"strconv"
	"strings"
)

// Compaction removes a version's tombstone as soon as its key is written again. A broker, replica
// or mirror that was away then has the version, and never gets its deletion. If an import or a
// restore has given the id to another schema meanwhile, that record would look like one of a second
// registry, and be ignored.
//
// So a removal has a second tombstone, whose key never gets a value. Its type is NOOP, which other
// registries skip. It has the id and GUID, so only the removal of the same schema supersedes it.
//
// Another registry writes no such tombstone. So a record that compaction has passed removes the
// earlier version of its key before it is applied, as compaction has done in the topic. An import
// that was ignored meanwhile then takes its id: see ignored.go.

// removalPrefix starts the subject of that key. The id, GUID, version and subject follow.
const removalPrefix = "ottla-removed "

// removal returns the records that remove a version.
func (s *State) removal(v *Version) []Record {
	name := fmt.Sprintf("%s%d %s %d %s", removalPrefix, v.ID, v.GUID, v.Number, v.Subject)
	return append(s.tombstones(keyOfVersion(v.key())), Record{Key: marshal(key{Type: noopKey, Subject: name})})
}

// removedBy returns the version that the tombstone of a NOOP key removes, if any.
func removedBy(k key) (_ versionKey, ok bool) {
	name, ok := strings.CutPrefix(k.Subject, removalPrefix)
	fields := strings.SplitN(name, " ", 4)
	if !ok || len(fields) < 4 {
		return versionKey{}, false
	}
	number, err := strconv.ParseInt(fields[2], 10, 32)
	return versionKey{fields[3], int32(number)}, err == nil
}
