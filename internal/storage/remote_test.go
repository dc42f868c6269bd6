package storage

import (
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
