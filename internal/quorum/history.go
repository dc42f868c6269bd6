package quorum

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

// KRaft takes two logs for the same if they agree on an offset and its epoch. That holds within one
// quorum. But controllers that have all lost their disks found another quorum under the configured
// cluster id, which begins at offset 0 and epoch 1 again. Then the logs of the brokers are the last
// copies of the metadata. So an observer compares bytes before it takes anything from a controller,
// or truncates for it.

// checkHistory returns an error that ends the observer if the target's log has another batch than
// this one just below offset. It returns errAsk if the target cannot say so now.
func (b *Observer) checkHistory(offset int64) error {
	if b.sameHistory || offset <= b.log.log.StartOffset() {
		b.sameHistory = true // whatever it appends comes from the target
		return nil
	}
	ours, h, ok := firstBatch(b.log.batches(offset-1, b.log.log.End(), 1))
	if !ok || b.log.check(&h, ours, h.BaseOffset) != nil {
		return nil // a corrupt batch proves nothing, and readers report it
	}
	req := b.fetchRequest()
	req.MaxWaitMillis = 0
	p := &req.Topics[0].Partitions[0]
	p.FetchOffset, p.LastFetchedEpoch = h.BaseOffset, h.LeaderEpoch
	resp, err := b.call(req)
	if err != nil {
		return err
	}
	r := resp.(*kmsg.FetchResponse)
	if r.ErrorCode != 0 || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 || r.Topics[0].Partitions[0].ErrorCode != 0 {
		return errAsk
	}
	// There is no batch if the target has only a snapshot of that offset.
	if theirs, _, ok := firstBatch(r.Topics[0].Partitions[0].RecordBatches, nil); ok && record.CheckCRC(theirs) == nil && !bytes.Equal(ours, theirs) {
		return b.otherHistory(h.BaseOffset)
	}
	b.sameHistory = true
	return nil
}

// firstBatch returns the first batch of what was read; false after an error, or if it is not whole.
func firstBatch(batches []byte, readErr error) ([]byte, record.Header, bool) {
	h, err := record.ParseHeader(batches)
	if readErr != nil || err != nil || h.Size() > len(batches) {
		return nil, h, false
	}
	return batches[:h.Size()], h, true
}

// checkTruncation returns an error that ends the observer if truncating the log to offset would
// give up committed records for the log of another quorum. It returns errAsk as checkHistory does.
func (b *Observer) checkTruncation(offset int64) error {
	if offset > 0 {
		return b.checkHistory(offset)
	}
	// The logs have nothing in common. A broker registers only after the first batch is committed.
	err := b.log.scan(0, b.log.log.End(), func(h record.Header, batch []byte) error {
		return record.Iterate(batch, func(r record.Record) error {
			if !h.Attributes.Control() && isRegistration(r.Value) {
				return b.otherHistory(0)
			}
			return nil
		})
	})
	if errors.As(err, new(*damageError)) {
		return nil
	}
	return err
}

// otherHistory returns the error of an observer whose committed log differs from the leader's.
func (b *Observer) otherHistory(offset int64) error {
	return fmt.Errorf("the controllers' metadata log differs from this node's at offset %d, which was committed: the controllers lost data or are those of another cluster. %s",
		offset, b.lostQuorumRemedy())
}

func (b *Observer) lostQuorumRemedy() string {
	return fmt.Sprintf("If they lost their disks, %s may be the last copy of the metadata: stop all nodes, copy it to one controller, and run ottla quorum recover there. "+
		"To follow them as they are, move it out of the log directory: partitions that they do not know are then marked as stray", b.log.dir)
}

// staleFetches is after how many fetches in vain an observer logs a leader of an old epoch. A
// leader that was just replaced finds out sooner.
const staleFetches = 8

// noteOldLeader logs, once, that the controllers keep naming a leader of an older epoch than this
// node has followed.
func (b *Observer) noteOldLeader(id, epoch, known int32) {
	if id < 0 || epoch >= known || b.failures < staleFetches || b.oldEpoch == epoch {
		return
	}
	b.oldEpoch = epoch
	b.o.Logger.Warn("not following a controller that names a leader of an older epoch than this node has followed: its quorum was replaced by a recovery, or has lost data",
		"controller", b.target, "epoch", epoch, "followed", known, "remedy", b.lostQuorumRemedy())
}
