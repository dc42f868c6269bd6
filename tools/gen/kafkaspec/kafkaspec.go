// Package kafkaspec reads the JSON files in Apache Kafka's jars that specify its messages.
package kafkaspec

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
)

// Decode unmarshals a file of a jar into message.
func Decode(f *zip.File, message any) error {
	r, err := f.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return json.Unmarshal(withoutComments(b), message)
}

// withoutComments removes // comments, because JSON has none. Slashes inside a string are no
// comment.
func withoutComments(b []byte) []byte {
	var out bytes.Buffer
	for line := range bytes.Lines(b) {
		if before, _, found := bytes.Cut(line, []byte("//")); found && bytes.Count(before, []byte(`"`))%2 == 0 {
			line = append(before, '\n')
		}
		out.Write(line)
	}
	return out.Bytes()
}

// Versions is an inclusive range.
type Versions struct{ Min, Max int }

// ParseVersions parses a range such as 3, 1-4 or 2+. It is empty for "none" and "".
func ParseVersions(s string) (Versions, error) {
	if s == "" || s == "none" {
		return Versions{0, -1}, nil
	}
	if low, open := strings.CutSuffix(s, "+"); open {
		n, err := strconv.Atoi(low)
		return Versions{n, math.MaxInt16}, err
	}
	low, high, found := strings.Cut(s, "-")
	if !found {
		high = low
	}
	n, err := strconv.Atoi(low)
	if err != nil {
		return Versions{}, err
	}
	m, err := strconv.Atoi(high)
	return Versions{n, m}, err
}

// Empty reports whether the range has no version.
func (v Versions) Empty() bool { return v.Min > v.Max }

// Within returns the versions that both ranges have.
func (v Versions) Within(of Versions) Versions {
	return Versions{max(v.Min, of.Min), min(v.Max, of.Max)}
}

func (v Versions) String() string {
	if v.Min == v.Max {
		return strconv.Itoa(v.Min)
	}
	return fmt.Sprintf("%d–%d", v.Min, v.Max)
}
