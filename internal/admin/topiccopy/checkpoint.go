package topiccopy

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
)

// A checkpoint maps the end offset of a destination partition to a position in the source.
//
// It is committed before a round writes, and lists the source offsets of the round's records. An
// idempotent producer writes a prefix of those, whenever it is interrupted. So the number of
// records beyond Base tells which source offset is next. No records are compared, and compaction of
// either topic does no harm.
//
// It is stored as the metadata of a committed offset: see docs/reference/format/backup.md.
type checkpoint struct {
	Version int    `json:"version"`
	Source  string `json:"source"` // the topic's id
	Base    int64  `json:"-"`      // the committed offset: the destination's end before the round
	From    int64  `json:"from"`   // the position in the source before the round
	Next    int64  `json:"next"`   // and after it
	// Runs has two uvarints for each run of consecutive offsets: its distance from the end of the
	// previous run or from From, and its length.
	Runs []byte `json:"runs,omitempty"`

	// The producer of the round, and the destination offset of its sequence number 0.
	ProducerID    int64 `json:"producer_id"`
	ProducerEpoch int16 `json:"producer_epoch"`
	ProducerBase  int64 `json:"producer_base"`

	// Conflict says that another producer wrote to the destination, so the mapping is lost.
	Conflict bool `json:"conflict,omitempty"`
	// Suspended has the values to restore of the destination's settings: see suspend.go.
	Suspended map[string]string `json:"suspended,omitempty"`
}

const checkpointVersion = 1

// maxRunBytes keeps a checkpoint within the 4,096 bytes of offset.metadata.max.bytes.
var maxRunBytes = base64.StdEncoding.DecodedLen(3600)

// setOffsets lists as many of the ascending offsets as fit, and returns how many that are.
func (c *checkpoint) setOffsets(offsets []int64) (n int) {
	for end := c.From; n < len(offsets) && len(c.Runs) < maxRunBytes; {
		first, length := offsets[n], 1
		for n+length < len(offsets) && offsets[n+length] == first+int64(length) {
			length++
		}
		c.Runs = binary.AppendUvarint(binary.AppendUvarint(c.Runs, uint64(first-end)), uint64(length))
		n, end = n+length, first+int64(length)
	}
	return n
}

// position returns the next offset of the source, given the end offset of the destination. ok is
// false if the round cannot have led to that end.
func (c *checkpoint) position(end int64) (next int64, ok bool) {
	written, at := end-c.Base, c.From
	if written < 0 || c.Conflict {
		return 0, false
	}
	for runs := c.Runs; len(runs) > 0; {
		gap, n := binary.Uvarint(runs)
		length, m := binary.Uvarint(runs[max(n, 0):])
		if n <= 0 || m <= 0 {
			return 0, false
		}
		if at += int64(gap); written < int64(length) {
			return at + written, true
		}
		at, written, runs = at+int64(length), written-int64(length), runs[n+m:]
	}
	return c.Next, written == 0
}

func (c *checkpoint) encode() string {
	text, _ := json.Marshal(c) // it has only numbers, strings and bytes
	return string(text)
}

func decodeCheckpoint(offset int64, metadata string) (checkpoint, error) {
	c := checkpoint{Base: offset}
	if err := json.Unmarshal([]byte(metadata), &c); err != nil || c.Version != checkpointVersion {
		return c, errors.New("its checkpoint was overwritten, or is of a later release")
	}
	return c, nil
}
