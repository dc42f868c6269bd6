package history

import (
	"maps"
	"slices"
)

// A Record is a record as a third-party tool prints it. A topic's one writer numbers the keys in
// the order in which it sends them.
type Record struct {
	Partition   int32
	Offset, Key int64
}

// A Transcript is what tools have printed about one topic. Unlike in a [Partition], offsets may
// have gaps, and a group may read a record again.
type Transcript struct {
	Acknowledged []Record
	Read         map[string][]Record // by consumer group; each must read the whole log
	Log          []Record            // what a new reader found in the end, each partition in order
}

// Check returns every promise that the topic broke.
func (t *Transcript) Check() []Anomaly {
	var found anomalies
	keys, last := map[int64]bool{}, map[int32]int64{}
	for _, r := range t.Log {
		switch {
		case keys[r.Key]:
			found.add(Doubled, "%+v repeats a key", r)
		case r.Key < last[r.Partition]:
			found.add(Reordered, "%+v follows key %d", r, last[r.Partition])
		}
		keys[r.Key], last[r.Partition] = true, r.Key
	}
	for _, r := range without(t.Acknowledged, t.Log) {
		if keys[r.Key] {
			found.add(Moved, "%+v was acknowledged, and is at another offset", r)
		} else {
			found.add(Lost, "%+v was acknowledged", r)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(t.Read)) {
		for _, r := range without(t.Read[group], t.Log) {
			found.add(Vanished, "%s read %+v", group, r)
		}
		for _, r := range without(t.Log, t.Read[group]) {
			found.add(Skipped, "%s did not read %+v", group, r)
		}
	}
	return found
}

// without returns the records that are not among others.
func without(records, others []Record) []Record {
	set := make(map[Record]bool, len(others))
	for _, r := range others {
		set[r] = true
	}
	return slices.DeleteFunc(slices.Clone(records), func(r Record) bool { return set[r] })
}
