package storage

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
)

// TestFullDiskWithOneSegment: each remedy frees a disk that an active segment has filled, and
// nothing is deleted without one.
func TestFullDiskWithOneSegment(t *testing.T) {
	for name, remedy := range map[string]func(*Log, *LogConfig, *atomic.Bool) error{
		"emergency retention": func(_ *Log, _ *LogConfig, emergency *atomic.Bool) error {
			emergency.Store(true)
			return nil
		},
		"retention.bytes": func(_ *Log, c *LogConfig, _ *atomic.Bool) error {
			c.RetentionBytes, c.SegmentBytes = 1<<20, 1<<18
			return nil
		},
		"retention.ms": func(_ *Log, c *LogConfig, _ *atomic.Bool) error {
			c.Retention = time.Second
			return nil
		},
		"trim": func(l *Log, _ *LogConfig, _ *atomic.Bool) error {
			_, err := l.DeleteRecordsBefore(l.End().Offset)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys, emergency, c := newMem(t), new(atomic.Bool), backfillConfig()
				fsys.SetCapacity(5 << 20)
				d := loaded(t, DirOptions{FS: fsys, RetentionInterval: 5 * time.Second, Space: func() SpaceConfig {
					return SpaceConfig{Reserve: 1 << 20, Emergency: emergency.Load()}
				}})
				defer closeClean(t, d)
				l := created(t, d, "t", topicID, c)
				d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{l.tp: l.End().Offset} })
				write := func() error {
					b, h := batch(t, 1, 200_000, 1)
					_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1})
					return err
				}
				for write() == nil {
					time.Sleep(spaceInterval)
				}
				if time.Sleep(20 * time.Second); !d.Full() || l.StartOffset() != 0 {
					t.Fatalf("without a remedy the log starts at %d, and full is %t", l.StartOffset(), d.Full())
				}
				if err := remedy(l, &c, emergency); err != nil {
					t.Fatal(err)
				}
				l.SetConfig(c)
				time.Sleep(20 * time.Second)
				if err := write(); err != nil {
					t.Errorf("no space was freed: %v", err)
				}
			})
		})
	}
}
