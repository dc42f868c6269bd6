package storage

import (
	"fmt"
	"testing"
	"time"

	"ottla/internal/base/vfs"
)

// The start that package tiered sets hides records and deletes none.
func TestRemoteStartHidesAndKeeps(t *testing.T) {
	c := testConfig()
	c.Remote, c.LocalRetention, c.LocalRetentionBytes = true, -1, -1
	l := segmented(t, c, vfs.NewMem()) // offsets 0 to 199
	epoch := max(l.Epochs().Latest(), 0)
	for _, x := range []struct{ set, want int64 }{{120, 120}, {30, 30}, {500, 200}} {
		l.SetRemoteStart(x.set, epoch)
		if n, err := l.Retain(time.UnixMilli(0), 200); n > 0 || err != nil || l.StartOffset() != 0 || l.ReadableStart() != x.want {
			t.Errorf("start %d: %d segments are deleted (%v), the log starts at %d and for clients at %d", x.set, n, err, l.StartOffset(), l.ReadableStart())
		}
	}
	if err := l.AssignEpoch(epoch+1, 180); err != nil || l.ReadableStart() != 180 {
		t.Errorf("a later leader epoch begins at 180, and clients read from %d (%v)", l.ReadableStart(), err)
	}
}

func TestRemoteLimitsOfOtherSettings(t *testing.T) {
	c := testConfig()
	c.Remote = true
	l := segmented(t, c, vfs.NewMem())
	old := l.Config()
	l.Remote().SetLimits(old, RemoteLimits{CopiedTo: 100})
	c.CopyDisabled = true
	l.SetConfig(c)
	if l.Remote().SetLimits(old, RemoteLimits{CopiedTo: 120}); l.Remote().CopiedTo() != 0 {
		t.Errorf("limits from before a change of the settings count: copied up to %d", l.Remote().CopiedTo())
	}
}

// The uploads wait for a compaction up to an offset in the active segment, and the log is too clean
// for min.cleanable.dirty.ratio.
func TestCompactionThatUploadsAwait(t *testing.T) {
	c := compactConfig()
	c.Remote, c.LocalRetention, c.MinDirtyRatio = true, -1, 0.5
	l := &keyedLog{Log: open(t, newMem(t), LogOptions{Config: c})}
	for i := range 50 {
		l.put(t, fmt.Sprint(i))
	}
	l.compact(t)
	end, before := l.End().Offset, l.Compaction().CompactedTo()
	for _, step := range []struct{ awaited, want int64 }{{0, before}, {end + 1, before}, {end, end}} {
		l.Remote().SetLimits(l.Config(), RemoteLimits{MayCompact: true, CompactTo: step.awaited})
		if _, err := l.maintain(time.Now()); err != nil {
			t.Fatal(err)
		}
		l.compact(t)
		if got := l.Compaction().CompactedTo(); got != step.want || before == end {
			t.Errorf("the uploads wait for offset %d of %d: compacted up to %d, want %d", step.awaited, end, got, step.want)
		}
	}
}
