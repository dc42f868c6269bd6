package record

// FindGap reports whether batches that continue a log at offset lack some offsets, as compaction
// leaves them. A marker that compaction has emptied counts as a gap. Without one, end is the offset
// after the batches.
func FindGap(batches []byte, offset int64) (end int64, found bool) {
	for len(batches) >= HeaderSize {
		h, err := ParseHeader(batches)
		if err != nil || h.Size() > len(batches) {
			break
		}
		if offset += int64(h.Count); offset < h.NextOffset() {
			return 0, true
		}
		batches = batches[h.Size():]
	}
	return offset, false
}
