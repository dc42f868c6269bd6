//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// settles changes a setting of the topic, and measures how long the broker then works on the files
// of its partition 0. So compaction can be measured, whose end no broker tells. It ends once the
// segments have changed and then not for the time -quiet, which does not count.
//
// left_mb is how much is there in the end; mb_s is what was there at first, by the time.
func settles(ctx context.Context, args []string, out io.Writer) error {
	f := newFlags("settle", 1)
	data := f.String("data", "", "the broker's log `directory`")
	set := f.String("set", "", "the setting, `key=value`")
	quiet := f.Duration("quiet", 10*time.Second, "nothing has changed for so long when the broker is done")
	if err := f.parse(args); err != nil {
		return err
	}
	ctx, cancel := f.context(ctx)
	defer cancel()
	m, err := newMeter(f.pids)
	if err != nil {
		return err
	}
	dir := filepath.Join(*data, f.topic+"-0")
	segments, before, err := segmentsIn(dir)
	if err != nil {
		return err
	}
	if err := m.begin(); err != nil {
		return err
	}
	if err := f.alter(ctx, *set); err != nil {
		return err
	}
	left := before
	for changed := (time.Time{}); changed.IsZero() || time.Since(changed) < *quiet; {
		if err := sleep(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("the segments of %s did not come to rest: %w", f.topic, err)
		}
		now, bytes, err := segmentsIn(dir)
		if err != nil {
			return err
		}
		if maps.Equal(now, segments) {
			continue
		}
		if m.end, err = m.read(); err != nil {
			return err
		}
		segments, left, changed = now, bytes, time.Now()
	}
	r := result{"cmd": "settle", "bytes": before, "left_mb": float64(left) / 1e6}
	if err := m.report(r, m.end); err != nil {
		return err
	}
	r["mb_s"] = float64(before) / 1e6 / r["wall_s"].(float64)
	if cpu, ok := r["broker_cpu_s"].(float64); ok {
		r["broker_cpu_s_per_gb"] = cpu / float64(before) * 1e9
	}
	return r.print(out, f.labels, "")
}

// segmentsIn returns the segments of a partition, those being written anew included, with their
// sizes, and the bytes of those that count.
func segmentsIn(dir string) (segments map[string]int64, bytes int64, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, 0, err
	}
	segments = map[string]int64{}
	for _, e := range entries {
		if !strings.HasSuffix(strings.TrimSuffix(e.Name(), ".cleaned"), ".log") {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, os.ErrNotExist) {
			continue // it has just been replaced
		}
		if err != nil {
			return nil, 0, err
		}
		if segments[e.Name()] = info.Size(); strings.HasSuffix(e.Name(), ".log") {
			bytes += info.Size()
		}
	}
	return segments, bytes, nil
}

// alter changes a setting of the topic.
func (f *flags) alter(ctx context.Context, set string) error {
	key, value, _ := strings.Cut(set, "=")
	c, err := connect(ctx, f.addr, 64<<10)
	if err != nil {
		return err
	}
	defer c.Close()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	r, kv := kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	kv.Name, kv.Value = key, &value
	r.ResourceType, r.ResourceName, r.Configs = kmsg.ConfigResourceTypeTopic, f.topic, append(r.Configs, kv)
	req.Resources = append(req.Resources, r)
	resp, err := c.call(req)
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("set %s of topic %s: %w", set, f.topic, err)
	}
	return nil
}
