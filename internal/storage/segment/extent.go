package segment

// An Extent says how far a segment once reached at least, by its indexes. They are written after
// the batches and replaced with them, so a .log file that ends before that was shortened.
type Extent struct {
	End int64 // the first offset after the last one that an index names; the base if there is none
	Pos int64 // byte at which the last batch of the offset index begins; 0 if there is none
}

// IndexedExtent reads the indexes. [Recover] truncates them, so it is to be called before.
func (f Files) IndexedExtent() (Extent, error) {
	e := Extent{End: f.Base}
	for _, y := range []layout{offsetLayout, timeLayout} {
		entries, _, err := y.read(f)
		if err != nil {
			return e, err
		}
		if len(entries) > 0 {
			last := entries[len(entries)-1]
			e.End, e.Pos = max(e.End, f.Base+int64(last.offset)+1), max(e.Pos, int64(last.pos))
		}
	}
	return e, nil
}
