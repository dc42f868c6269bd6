package mirrors

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin/rawlog"
	"ottla/internal/record"
)

// A comparison compares a partition with its source, while both are written, compacted and trimmed.
// Its verdict relies on one property of logs: a committed record may vanish, but it never changes.
type comparison struct {
	*VerifiedPartition
	source, here *rawlog.Cursor
	compacted    bool // the topic here is
	stopped      bool // the logs have nothing in common from To on
	maxKeys      int
}

// A difference is the error that ends a comparison with the verdict [Differs].
type difference struct {
	offset int64
	text   string
}

func (d *difference) Error() string { return d.text }

// run fills in the result. end is the offset after the last mirrored record.
func (c *comparison) run(ctx context.Context, end int64) error {
	c.Verdict, c.Offset = Equal, -1
	err := c.compare(ctx, end)
	if errors.Is(err, kerr.InconsistentTopicID) {
		err = &difference{c.From, "the source's topic was deleted and created again"}
	}
	if corrupt, ok := errors.AsType[*rawlog.CorruptError](err); ok {
		err = &difference{corrupt.Offset, "a side has a corrupt batch: " + corrupt.Err.Error()}
	}
	if d, ok := errors.AsType[*difference](err); ok {
		c.Verdict, c.Offset, c.Difference, err = Differs, d.offset, d.text, nil
	}
	return err
}

func (c *comparison) compare(ctx context.Context, end int64) error {
	if err := cmp.Or(c.here.Refresh(ctx), c.source.Refresh(ctx)); err != nil {
		return err
	}
	c.To = min(end, c.source.End)
	c.From = min(c.start(), c.To)
	shorter := c.source.End < end // end is the older of the two
	uneven, err := c.compareBatches(ctx)
	switch {
	case err != nil:
		return err
	case shorter:
		return &difference{c.To, fmt.Sprintf("the source's log ends there, and this cluster has copied it up to offset %d", end)}
	case uneven:
		return c.compareKeys(ctx)
	}
	return nil
}

// start returns the first offset that both sides had when they were last read.
func (c *comparison) start() int64 { return max(c.source.Start, c.here.Start) }

// compareBatches compares all that both sides have. uneven reports whether one has records that
// compaction may have removed from the other.
func (c *comparison) compareBatches(ctx context.Context) (uneven bool, err error) {
	for offset := c.From; ; {
		theirs, err := c.source.BatchAt(ctx, offset, c.To)
		if err != nil {
			return false, err
		}
		ours, err := c.here.BatchAt(ctx, offset, c.To)
		switch {
		case err != nil || theirs == nil && ours == nil:
			return uneven, err
		case offset < c.start(): // a side was trimmed meanwhile
			offset = c.start()
			continue
		case theirs == nil || ours == nil:
		case theirs.NextOffset() <= ours.BaseOffset:
			ours = nil
		case ours.NextOffset() <= theirs.BaseOffset:
			theirs = nil
		}
		same, err := c.compareBatch(theirs, ours)
		if err != nil {
			return false, err
		}
		uneven, offset = uneven || !same, cmp.Or(theirs, ours).NextOffset()
	}
}

// compareBatch compares two batches whose offsets overlap, and reports whether they have the same
// records. One is nil if its side has no batch there.
func (c *comparison) compareBatch(theirs, ours *rawlog.Batch) (same bool, err error) {
	if theirs != nil && ours != nil {
		if !sameOrigin(&theirs.Header, &ours.Header) {
			return false, &difference{ours.BaseOffset, "the sides have different batches"}
		}
		if theirs.CRC == ours.CRC {
			c.Batches, c.Bytes = c.Batches+1, c.Bytes+int64(len(ours.Bytes))
			return true, nil
		}
	}
	source, sourceErr := digests(theirs)
	here, hereErr := digests(ours)
	if err := cmp.Or(sourceErr, hereErr); err != nil {
		return false, err
	}
	for _, offset := range slices.Sorted(maps.Keys(source)) {
		switch digest, ok := here[offset]; {
		case ok && digest != source[offset]:
			return false, &difference{offset, "the sides have different records"}
		case !ok && !c.compacted:
			return false, &difference{offset, "the source's record is missing here, and the topic is not compacted here"}
		}
	}
	return maps.Equal(source, here), nil
}

// sameOrigin reports whether two batches agree in all that compaction leaves alone. A mirror gives
// a leader epoch to a batch that has none. It fills a gap at the source's end with a batch without
// records or producer, where another replica of the source may still have the real one.
func sameOrigin(theirs, ours *record.Header) bool {
	if theirs.Count == 0 && !theirs.HasProducer() || ours.Count == 0 && !ours.HasProducer() {
		return theirs.NextOffset() == ours.NextOffset()
	}
	return theirs.BaseOffset == ours.BaseOffset && theirs.LastOffsetDelta == ours.LastOffsetDelta &&
		(theirs.LeaderEpoch == ours.LeaderEpoch || theirs.LeaderEpoch < 0) &&
		theirs.ProducerID == ours.ProducerID && theirs.ProducerEpoch == ours.ProducerEpoch &&
		(theirs.Attributes^ours.Attributes)&(record.FlagTransactional|record.FlagControl) == 0
}

// digests returns a hash of each record of a batch, by offset. b may be nil.
func digests(b *rawlog.Batch) (map[int64][sha256.Size]byte, error) {
	if b == nil {
		return nil, nil
	}
	all := map[int64][sha256.Size]byte{}
	var buf []byte
	add := func(field []byte) {
		size := int64(len(field))
		if field == nil {
			size = -1
		}
		buf = append(binary.AppendVarint(buf, size), field...)
	}
	return all, record.Iterate(b.Bytes, func(r record.Record) error {
		buf = binary.AppendVarint(buf[:0], r.Timestamp)
		add(r.Key)
		add(r.Value)
		for _, h := range r.Headers {
			add(h.Key)
			add(h.Value)
		}
		all[r.Offset] = sha256.Sum256(buf)
		return nil
	})
}

// compareKeys compares each key's latest committed record. Records at the same offset are known to
// be equal, so it compares offsets.
func (c *comparison) compareKeys(ctx context.Context) error {
	t := &keyTable{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, limit: c.maxKeys, to: c.To}
	for ; ; t.first = t.last + 1 {
		t.last, t.keys = math.MaxUint64, map[keyID]*[2]keyState{}
		for side, log := range c.sides() {
			if err := t.scan(ctx, side, log, c.From); err != nil {
				return err
			}
		}
		if err := c.judgeKeys(ctx, t); err != nil || t.last == math.MaxUint64 {
			return err
		}
	}
}

var sideNames = [2]string{"at the source", "here"}

func (c *comparison) sides() [2]*rawlog.Cursor { return [2]*rawlog.Cursor{c.source, c.here} }

// A suspect is a record that is its key's value on one side only.
type suspect struct {
	offset    int64
	side      int
	tombstone int64 // the offset of the other side's, or -1
	open      bool  // it is no value, but the beginning of a transaction that is open on that side only
	undecided bool
}

// judgeKeys looks for a difference among the keys of a table.
func (c *comparison) judgeKeys(ctx context.Context, t *keyTable) error {
	var suspects []suspect
	for id, states := range t.keys {
		ahead := 0 // the side with the later record
		if states[1].latest > states[0].latest {
			ahead = 1
		}
		a, b := states[ahead], states[1-ahead]
		if a.latest >= 0 && !id.producer {
			c.Keys++
		}
		switch {
		case a.latest == b.latest, !a.isLive() && !b.isLive(), id.producer && b.isLive():
		case a.latest < c.start(), b.beyond > a.latest, a.beyond > a.latest && !c.stopped: // it was trimmed or replaced
		case a.isLive():
			suspects = append(suspects, suspect{offset: a.latest, side: ahead, tombstone: -1, open: id.producer, undecided: t.gaps[1-ahead] || a.pending})
		default:
			suspects = append(suspects, suspect{offset: b.latest, side: 1 - ahead, tombstone: a.latest})
		}
	}
	slices.SortFunc(suspects, func(a, b suspect) int { return cmp.Compare(a.offset, b.offset) })
	if err := cmp.Or(c.source.Refresh(ctx), c.here.Refresh(ctx)); err != nil {
		return err
	}
	for _, s := range suspects {
		// Compaction may have removed a record after it was read, and its tombstone or abort marker
		// before that was.
		has, err := c.sides()[s.side].HasRecord(ctx, s.offset)
		if has && s.tombstone >= 0 {
			has, err = c.sides()[1-s.side].HasRecord(ctx, s.tombstone)
		}
		switch {
		case err != nil:
			return err
		case !has:
		case s.undecided:
			if c.Verdict, c.Undecided = Inconclusive, c.Undecided+1; c.Offset < 0 || s.offset < c.Offset {
				c.Offset = s.offset
			}
		case s.open:
			return &difference{s.offset, "the record's transaction is open only " + sideNames[s.side]}
		default:
			return &difference{s.offset, "the record is its key's latest value only " + sideNames[s.side]}
		}
	}
	return nil
}
