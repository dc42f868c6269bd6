// Package tally is how a test reports to `make verdict`. The test appends a line of JSON to a file
// for each result, so the file also has what a test found before it was killed.
package tally

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
)

// The counts of the whole-system test: all plans that ran, and those of each kind.
const (
	Seeds   = "seeds"
	Usual   = "with the usual layout"
	Tiered  = "with tiered storage"
	Mirrors = "with mirrors"
	Tables  = "with tables"

	Abandoned = "ended before the audit, not counted"
)

// The counts of a batch of faults on real processes.
const (
	PowerFailures = "power failures of all nodes"
	OtherFaults   = "other faults"
	Overloads     = "faults under overload"
	Lost          = "acknowledged records lost"
	FromStore     = "records read from the store" // in the end, when no disk had them
	FromMirror    = "records read from the mirror"
	OldRecords    = "old records read again"
	LoadBytes     = "load bytes" // acknowledged in LoadMillis
	LoadMillis    = "load ms"    // from before the first fault to the recovery from the last
)

// A Tally is what a test has done and found.
type Tally struct {
	Counts     map[string]int64 `json:"counts,omitempty"`
	Violations []string         `json:"violations,omitempty"`
	// SinceViolation has each kind of seed that has had a violation, and how many seeds of that
	// kind have followed the last one.
	SinceViolation map[string]int64 `json:"since_violation,omitempty"`
}

// Add adds a later tally to t.
func (t *Tally) Add(other Tally) {
	if t.Counts == nil {
		t.Counts = map[string]int64{}
	}
	if t.SinceViolation == nil {
		t.SinceViolation = map[string]int64{}
	}
	for kind := range t.SinceViolation {
		t.SinceViolation[kind] += other.Counts[kind]
	}
	maps.Copy(t.SinceViolation, other.SinceViolation)
	for name, n := range other.Counts {
		t.Counts[name] += n
	}
	t.Violations = append(t.Violations, other.Violations...)
}

// Clean returns how many of the latest seeds of a kind have had no violation.
func (t Tally) Clean(kind string) int64 {
	if n, ok := t.SinceViolation[kind]; ok {
		return n
	}
	return t.Counts[kind]
}

// Rate returns the load in MB/s, outages included, or 0 if none was measured.
func (t Tally) Rate() float64 {
	return float64(t.Counts[LoadBytes]) / 1000 / float64(max(t.Counts[LoadMillis], 1))
}

// Append adds t to a file, which it creates if needed. It does nothing if path is empty. Concurrent
// calls are safe.
func Append(path string, t Tally) error {
	if path == "" {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(file).Encode(t), file.Close())
}

// Read returns the sum of a file. The error is [os.ErrNotExist] if nothing was appended.
func Read(path string) (sum Tally, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Tally{}, err
	}
	for line := range bytes.Lines(text) {
		var t Tally
		if err := json.Unmarshal(line, &t); err != nil {
			return Tally{}, fmt.Errorf("%s: %w", path, err)
		}
		sum.Add(t)
	}
	return sum, nil
}
