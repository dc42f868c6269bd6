package cli

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"ottla/internal/admin"
)

// A DumpEntry is one entry of a file. Exactly one field is set besides File.
type DumpEntry struct {
	File     string        `json:"file"`
	Batch    *DumpBatch    `json:"batch,omitempty"`
	Record   *DumpRecord   `json:"record,omitempty"`
	Index    *DumpIndex    `json:"index,omitempty"`
	Aborted  *DumpAborted  `json:"aborted,omitempty"`
	Producer *DumpProducer `json:"producer,omitempty"`
	Epoch    *DumpEpoch    `json:"epoch,omitempty"`
	Offset   *DumpOffset   `json:"offset,omitempty"`
	Damage   *DumpDamage   `json:"damage,omitempty"`
}

// A DumpBatch is a record batch of a .log or .checkpoint file.
type DumpBatch struct {
	Position      int64     `json:"position"`
	Size          int64     `json:"size" doc:"bytes"`
	BaseOffset    int64     `json:"base_offset"`
	LastOffset    int64     `json:"last_offset"`
	Count         int32     `json:"count" doc:"records"`
	LeaderEpoch   int32     `json:"leader_epoch"`
	MaxTimestamp  time.Time `json:"max_timestamp,omitzero"`
	LogAppendTime bool      `json:"log_append_time"`
	Compression   string    `json:"compression"`
	ProducerID    int64     `json:"producer_id" doc:"-1 none"`
	ProducerEpoch int16     `json:"producer_epoch"`
	BaseSequence  int32     `json:"base_sequence"`
	Transactional bool      `json:"transactional"`
	Control       bool      `json:"control"`
	CRC           uint32    `json:"crc"`
}

// A DumpRecord is a record of the batch before it.
type DumpRecord struct {
	Offset     int64        `json:"offset"`
	Timestamp  time.Time    `json:"timestamp,omitzero"`
	KeySize    int          `json:"key_size" doc:"-1 null"`
	ValueSize  int          `json:"value_size" doc:"-1 null"`
	Headers    []string     `json:"headers,omitempty" doc:"their names"`
	Control    string       `json:"control,omitempty" doc:"type of a control record"`
	Key        *string      `json:"key,omitempty" doc:"with --print-data-log, as is the rest"`
	KeyBytes   []byte       `json:"key_base64,omitempty"`
	Value      *string      `json:"value,omitempty"`
	ValueBytes []byte       `json:"value_base64,omitempty"`
	Decoded    *DumpMessage `json:"decoded,omitempty" doc:"records of the cluster metadata and of __consumer_offsets"`
}

// A DumpMessage is the decoded content of a record in one of Kafka's internal topics.
type DumpMessage struct {
	Type    string `json:"type" doc:"by the name of Kafka's schema"`
	Version *int16 `json:"version,omitempty"`
	Key     any    `json:"key,omitempty"`
	Data    any    `json:"data" doc:"null for a tombstone"`
	Problem string `json:"problem,omitempty" doc:"why it could not be decoded"`
}

// A DumpIndex is an entry of an .index or .timeindex file.
type DumpIndex struct {
	Offset    int64     `json:"offset"`
	Position  *int64    `json:"position,omitempty"`
	Timestamp time.Time `json:"timestamp,omitzero"`
}

// A DumpAborted is an entry of a .txnindex file.
type DumpAborted struct {
	ProducerID       int64 `json:"producer_id"`
	FirstOffset      int64 `json:"first_offset"`
	LastOffset       int64 `json:"last_offset"`
	LastStableOffset int64 `json:"last_stable_offset"`
}

// A DumpProducer is an entry of a .snapshot file.
type DumpProducer struct {
	ProducerID            int64     `json:"producer_id"`
	ProducerEpoch         int16     `json:"producer_epoch"`
	LastSequence          int32     `json:"last_sequence"`
	LastTimestamp         time.Time `json:"last_timestamp,omitzero"`
	CoordinatorEpoch      int32     `json:"coordinator_epoch" doc:"-1 none"`
	CurrentTxnFirstOffset int64     `json:"current_txn_first_offset" doc:"-1 none"`
}

// A DumpEpoch is a line of a leader-epoch-checkpoint.
type DumpEpoch struct {
	Epoch       int32 `json:"epoch"`
	StartOffset int64 `json:"start_offset"`
}

// A DumpOffset is a line of an offset checkpoint.
type DumpOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// DumpDamage is a range of bytes that cannot be read as what the file should hold.
type DumpDamage struct {
	Position int64  `json:"position"`
	Size     int64  `json:"size" doc:"bytes"`
	Reason   string `json:"reason"`
}

// line formats an entry for people, in the words of Apache's kafka-dump-log. Fields that a batch
// does not use are left out.
func (e DumpEntry) line() string {
	switch {
	case e.Batch != nil:
		return e.Batch.line()
	case e.Record != nil:
		return e.Record.line()
	case e.Index != nil && e.Index.Position != nil:
		return fmt.Sprintf("offset: %d position: %d", e.Index.Offset, *e.Index.Position)
	case e.Index != nil:
		return fmt.Sprintf("timestamp: %s offset: %d", clock(e.Index.Timestamp), e.Index.Offset)
	case e.Aborted != nil:
		t := e.Aborted
		return fmt.Sprintf("producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d", t.ProducerID, t.FirstOffset, t.LastOffset, t.LastStableOffset)
	case e.Producer != nil:
		p := e.Producer
		return fmt.Sprintf("producerId: %d producerEpoch: %d lastSequence: %d lastTimestamp: %s coordinatorEpoch: %d currentTxnFirstOffset: %d",
			p.ProducerID, p.ProducerEpoch, p.LastSequence, clock(p.LastTimestamp), p.CoordinatorEpoch, p.CurrentTxnFirstOffset)
	case e.Epoch != nil:
		return fmt.Sprintf("epoch: %d startOffset: %d", e.Epoch.Epoch, e.Epoch.StartOffset)
	case e.Offset != nil:
		return fmt.Sprintf("topic: %s partition: %d offset: %d", e.Offset.Topic, e.Offset.Partition, e.Offset.Offset)
	}
	return e.Damage.line()
}

func (b *DumpBatch) line() string {
	kind := "CreateTime"
	if b.LogAppendTime {
		kind = "LogAppendTime"
	}
	s := fmt.Sprintf("baseOffset: %d lastOffset: %d count: %d position: %d size: %d partitionLeaderEpoch: %d %s: %s compresscodec: %s crc: %d",
		b.BaseOffset, b.LastOffset, b.Count, b.Position, b.Size, b.LeaderEpoch, kind, clock(b.MaxTimestamp), b.Compression, b.CRC)
	if b.ProducerID >= 0 {
		s += fmt.Sprintf(" producerId: %d producerEpoch: %d baseSequence: %d", b.ProducerID, b.ProducerEpoch, b.BaseSequence)
	}
	if b.Transactional {
		s += " isTransactional: true"
	}
	if b.Control {
		s += " isControl: true"
	}
	return s
}

func (r *DumpRecord) line() string {
	s := fmt.Sprintf("| offset: %d CreateTime: %s keySize: %d valueSize: %d", r.Offset, clock(r.Timestamp), r.KeySize, r.ValueSize)
	if len(r.Headers) > 0 {
		s += " headerKeys: " + strings.Join(r.Headers, ",")
	}
	if r.Control != "" {
		return s + " controlType: " + r.Control
	}
	if r.Decoded != nil {
		return s + " payload: " + r.Decoded.line()
	}
	for _, part := range []struct {
		title string
		text  *string
		raw   []byte
	}{{" key: ", r.Key, r.KeyBytes}, {" payload: ", r.Value, r.ValueBytes}} {
		if b := admin.BytesOf(part.text, part.raw); b != nil {
			s += part.title + shown(b)
		}
	}
	return s
}

func (m *DumpMessage) line() string {
	if m.Problem != "" {
		return m.Problem
	}
	b, err := json.Marshal(m.Data)
	if m.Key != nil && err == nil {
		var key []byte
		key, err = json.Marshal(m.Key)
		b = slices.Concat(key, []byte(" = "), b)
	}
	if err != nil {
		return m.Type + ": " + err.Error()
	}
	return m.Type + " " + string(b)
}

func (d *DumpDamage) line() string {
	s := "CORRUPT"
	if d.Position >= 0 {
		s += fmt.Sprintf(" at byte %d", d.Position)
	}
	if d.Size > 0 {
		s += fmt.Sprintf(", %d bytes", d.Size)
	}
	return s + ": " + d.Reason
}

// clock formats the time of a record. None is -1, as in Kafka.
func clock(t time.Time) string {
	if t.IsZero() {
		return "-1"
	}
	return t.Format("2006-01-02T15:04:05.000Z07:00")
}

// shown returns bytes as text. They are quoted if they are not a single line of printable text.
func shown(b []byte) string {
	s := string(b)
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return s
	}
	return strconv.Quote(s)
}
