package storage

// This file has what a log does with its [RemoteState] together with its other parts.

// SetRemoteStart sets the [Log.ReadableStart] of a tiered log, upward or downward, and deletes
// nothing. It hides no record of a later leader epoch than the given one. It takes no lock.
func (l *Log) SetRemoteStart(offset int64, epoch int32) {
	if l.remote.IsTiered() {
		l.remote.start.Store(&EpochStart{Epoch: epoch, Offset: offset})
		l.integrity.dropClaimedStart() // the checkpoint was a cache of it
	}
}

// A SegmentInfo describes a segment for retention.
type SegmentInfo struct {
	Next      int64 // the first offset after it
	Size      int64 // bytes
	Timestamp int64 // from which retention counts, ms; -1 if all its records are lost
}

// ListSegments returns the base offset of the first segment, and all segments except an empty
// active one. Errors are those of the disk, or ErrClosed.
func (l *Log) ListSegments() (base int64, infos []SegmentInfo, err error) {
	for _, s := range *l.segments.Load() {
		if s.Active() == nil { // the first call reads the disk, for which no append should wait
			_, _ = s.LargestTimestamp() // an error comes again below
		}
	}
	if err := l.lock(); err != nil {
		return 0, nil, err
	}
	defer l.unlock()
	segments := *l.segments.Load()
	for i, s := range segments {
		info := SegmentInfo{Next: l.segments.nextOffset(segments, i), Size: s.Size(), Timestamp: -1}
		if info.Next == s.Base {
			break
		}
		if info.Size > 0 || !l.Integrity().Lacks(s.Base, info.Next) {
			if info.Timestamp, err = l.segments.retentionTime(s); err != nil {
				return 0, nil, err
			}
		}
		infos = append(infos, info)
	}
	return segments[0].Base, infos, nil
}

// prepareGap is called before the first segments go, and when the log has begun anew. A start looks
// in remote storage for all between the saved log start and the first segment. The append slot is
// held.
func (l *Log) prepareGap() error {
	if !l.remote.MayHaveCopies() {
		return nil
	}
	if err := l.remote.markLocked(); err != nil {
		return err
	}
	return l.SaveStart()
}

// ReleaseRemote makes a tiered log an ordinary one, unless its settings are no longer c.
func (l *Log) ReleaseRemote(c *LogConfig) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if l.Config() != c || !l.remote.marked.Load() {
		return nil
	}
	if err := l.remote.unmarkLocked(); err != nil {
		return err
	}
	l.beginAtFirstSegment()
	return nil
}

// BeginLocally has a log that is not tiered begin with its first segment. Call it once the log has
// its current settings: those by which it was opened may be old.
func (l *Log) BeginLocally() error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if !l.remote.IsTiered() {
		l.beginAtFirstSegment()
	}
	return nil
}
