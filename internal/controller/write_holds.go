package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// maxReaderName bounds the name of a hold's reader, in bytes. Escaped, it still fits the key of a
// record.
const maxReaderName = 10_000

// writeHolds changes the holds of tables and share groups. It skips a change that is outdated or
// does not fit: the broker sees that in the metadata, and tries again if it still applies.
func (t *turn) writeHolds(req *protocol.WriteHoldsRequest) answer {
	resp, img := new(protocol.WriteHoldsResponse), t.image()
	if resp.ErrorCode, _ = codeOf(t.checkBroker(req.BrokerID, req.BrokerEpoch)); resp.ErrorCode != 0 {
		return reply(resp)
	}
	if !img.AtLatestLevel() {
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		return reply(resp)
	}
	free := metadata.MaxHoldBytes - img.HoldBytes()
	for _, c := range req.Changes {
		if !isHoldable(img, c.Key) {
			continue
		}
		old := img.Hold(c.Key)
		switch next := changedHold(old, c, t.now.UnixMilli()); {
		case next == old:
		case next.Version == 0:
			t.emit(metadata.HoldRecord(c.Key, nil))
		case old.Version != 0:
			t.emit(metadata.HoldRecord(c.Key, &next))
		case metadata.HoldBytes(c.Key) <= free:
			free -= metadata.HoldBytes(c.Key)
			t.emit(metadata.HoldRecord(c.Key, &next))
		}
	}
	return reply(resp)
}

func isHoldable(img *metadata.Image, k protocol.HoldKey) bool {
	if img.Partition(k.TopicID, k.Partition) == nil {
		return false
	}
	if k.Reader.Kind == protocol.TableReader {
		table := img.Table(k.Reader.Name)
		return table != nil && table.TopicID == k.TopicID.String()
	}
	return k.Reader.Kind == protocol.QueueReader && len(k.Reader.Name) <= maxReaderName
}

// changedHold returns a hold after a change. A version of 0 stands for no hold.
func changedHold(old protocol.Hold, c protocol.HoldChange, nowMs int64) protocol.Hold {
	next, isCurrent := old, c.Hold.Version == old.Version
	// Versions start at the time, so that a late change of a deleted hold fits no successor.
	version := max(old.Version+1, nowMs)
	switch {
	case c.Op == protocol.DeleteHold && isCurrent:
		return protocol.Hold{}
	case c.Op == protocol.SetHold && isCurrent:
		next = c.Hold
		next.Version, next.Missed = version, old.Missed
	case c.Op == protocol.LowerHold:
		// The version rises even if the offset stays. That voids a SetHold which is under way with
		// the offset from before the group was moved back.
		next = protocol.Hold{Offset: c.Hold.Offset, Version: version, Missed: old.Missed}
		if old.Version != 0 {
			next.Offset = min(next.Offset, old.Offset)
		}
	case c.Op == protocol.ReportMiss && c.Hold.Missed.Records > 0:
		c.Hold.Missed.AtMs = nowMs
		if next.Missed = old.Missed.With(c.Hold.Missed); old.Version == 0 {
			next.Version = version
		}
	}
	// Health does not report the misses of a released group. It does once the group is back.
	if missedWhileIdle := old.Missed.Records > 0 && old.Missed.AtMs >= old.IdleSinceMs; old.Released && !next.Released && missedWhileIdle {
		next.Missed.AtMs = nowMs
	}
	return next
}
