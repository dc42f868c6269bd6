package metadata

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"strings"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// holdPrefix begins the key of a hold, which is a setting of levelResource. The topic id, the
// partition, the reader's kind and its escaped name follow, with slashes between them.
const holdPrefix = "ottla.hold/"

const (
	// MaxHoldBytes bounds the memory of the holds of share groups on each node. Those of tables are
	// bounded with the tables.
	MaxHoldBytes = 32 << 20
	// holdOverhead is about the memory of a hold without its reader's name, in bytes.
	holdOverhead = 200
)

// HoldBytes returns how much of [MaxHoldBytes] a hold takes.
func HoldBytes(k protocol.HoldKey) int64 {
	if k.Reader.Kind != protocol.QueueReader {
		return 0
	}
	return holdOverhead + int64(len(k.Reader.Name))
}

// HoldBytes returns how much of [MaxHoldBytes] all holds take.
func (img *Image) HoldBytes() int64 { return img.holdBytes }

// Hold returns a hold. Its version is 0 if there is none.
func (img *Image) Hold(k protocol.HoldKey) protocol.Hold {
	h, _ := img.holds.Get(k)
	return h
}

// Holds yields all holds, ordered by topic id and partition. Their partitions and tables exist.
func (img *Image) Holds() iter.Seq2[protocol.HoldKey, protocol.Hold] { return img.holds.All }

// HoldsOf yields the holds in one partition.
func (img *Image) HoldsOf(topicID uuid.UUID, partition int32) iter.Seq2[protocol.HoldKey, protocol.Hold] {
	return func(yield func(protocol.HoldKey, protocol.Hold) bool) {
		img.holds.From(protocol.HoldKey{TopicID: topicID, Partition: partition}, func(k protocol.HoldKey, h protocol.Hold) bool {
			return k.TopicID == topicID && k.Partition == partition && yield(k, h)
		})
	}
}

// HoldRecord returns the record that sets a hold, or deletes it if h is nil.
func HoldRecord(k protocol.HoldKey, h *protocol.Hold) *records.ConfigRecord {
	return jsonRecord(fmt.Sprintf("%s%s/%d/%s/%s", holdPrefix, k.TopicID, k.Partition, k.Reader.Kind, url.PathEscape(k.Reader.Name)), h)
}

func parseHoldKey(text string) (protocol.HoldKey, error) {
	parts := strings.Split(text, "/")
	if len(parts) != 4 {
		return protocol.HoldKey{}, errors.New("the key of a hold has four parts")
	}
	topicID, idErr := uuid.Parse(parts[0])
	partition, numberErr := strconv.ParseInt(parts[1], 10, 32)
	name, nameErr := url.PathUnescape(parts[3])
	reader := protocol.Reader{Kind: protocol.ReaderKind(parts[2]), Name: name}
	return protocol.HoldKey{TopicID: topicID, Partition: int32(partition), Reader: reader}, errors.Join(idErr, numberErr, nameErr)
}

func compareHoldKeys(a, b protocol.HoldKey) int {
	return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition),
		cmp.Compare(a.Reader.Kind, b.Reader.Kind), cmp.Compare(a.Reader.Name, b.Reader.Name))
}

// setHold ignores a hold whose partition or table is gone. A controller of Apache Kafka keeps such
// records in its snapshots.
func (d *Delta) setHold(key string, value *string) error {
	k, keyErr := parseHoldKey(key)
	h, err := decodeJSON[protocol.Hold](value)
	if err := errors.Join(keyErr, err); err != nil {
		return err
	}
	d.others = true
	d.deleteHold(k)
	topic := d.topic(k.TopicID)
	lacksTable := k.Reader.Kind == protocol.TableReader && d.next.Table(k.Reader.Name) == nil
	if h != nil && topic != nil && topic.partition(k.Partition) != nil && !lacksTable {
		d.next.holds, d.next.holdBytes = d.next.holds.Set(k, *h), d.next.holdBytes+HoldBytes(k)
	}
	return nil
}

func (d *Delta) deleteHold(k protocol.HoldKey) {
	if _, exists := d.next.holds.Get(k); exists {
		d.next.holds, d.next.holdBytes = d.next.holds.Delete(k), d.next.holdBytes-HoldBytes(k)
	}
}

// deleteTopicHolds deletes the holds in a topic that is being deleted.
func (d *Delta) deleteTopicHolds(topicID uuid.UUID) {
	d.next.holds.From(protocol.HoldKey{TopicID: topicID}, func(k protocol.HoldKey, _ protocol.Hold) bool {
		if k.TopicID == topicID {
			d.deleteHold(k)
		}
		return k.TopicID == topicID
	})
}

// deleteTableHolds deletes the holds of a table that is being deleted.
func (d *Delta) deleteTableHolds(name string) {
	for k := range d.next.holds.All {
		if k.Reader == (protocol.Reader{Kind: protocol.TableReader, Name: name}) {
			d.deleteHold(k)
		}
	}
}
