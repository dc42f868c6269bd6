//go:build linux

package main

import (
	"runtime"
	"syscall"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/prometheus/procfs"
)

// A meter reads what a span of work costs this program, the brokers and everybody else, out of
// /proc.
type meter struct {
	broker []procfs.Proc // its processes; none: not asked for
	fs     procfs.FS
	start  reading
	end    reading // of during
}

// A reading is the CPU time spent until an instant, in seconds.
type reading struct {
	at                   time.Time
	own, broker, machine float64
	stolen               float64 // the part of machine that the host withheld
}

func newMeter(pids []int) (m *meter, err error) {
	m = &meter{broker: make([]procfs.Proc, len(pids))}
	if len(pids) == 0 {
		return m, nil
	}
	for i, pid := range pids {
		if m.broker[i], err = procfs.NewProc(pid); err != nil {
			return nil, err
		}
	}
	if m.fs, err = procfs.NewDefaultFS(); err != nil {
		return nil, err
	}
	return m, m.begin()
}

// during measures what work costs.
func (m *meter) during(work func() error) error {
	if err := m.begin(); err != nil {
		return err
	}
	if err := work(); err != nil {
		return err
	}
	end, err := m.read()
	m.end = end
	return err
}

// result returns the figures of what during has measured, in which so many bytes and records were
// moved.
func (m *meter) result(bytes, records int64) (result, error) {
	r := result{"bytes": bytes, "records": records}
	if err := m.report(r, m.end); err != nil {
		return nil, err
	}
	wall := r["wall_s"].(float64)
	r["mb_s"], r["records_s"] = float64(bytes)/1e6/wall, float64(records)/wall
	if cpu, ok := r["broker_cpu_s"].(float64); ok && records > 0 {
		r["broker_cpu_s_per_gb"], r["broker_cpu_us_per_record"] = cpu/float64(bytes)*1e9, cpu/float64(records)*1e6
	}
	return r, nil
}

// begin begins the span.
func (m *meter) begin() (err error) {
	m.start, err = m.read()
	return err
}

func (m *meter) read() (reading, error) {
	var ru syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &ru); err != nil {
		return reading{}, err
	}
	r := reading{at: time.Now(), own: float64(ru.Utime.Nano()+ru.Stime.Nano()) / 1e9}
	if len(m.broker) == 0 {
		return r, nil
	}
	for _, p := range m.broker {
		stat, err := p.Stat()
		if err != nil {
			return reading{}, err
		}
		r.broker += stat.CPUTime()
	}
	all, err := m.fs.Stat()
	if err != nil {
		return reading{}, err
	}
	t := all.CPUTotal
	r.stolen = t.Steal
	r.machine = t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal
	return r, nil
}

// report adds what was spent until end, and the broker's memory as it is now.
func (m *meter) report(r result, end reading) error {
	wall := end.at.Sub(m.start.at).Seconds()
	own := end.own - m.start.own
	r["wall_s"], r["client_cpu_s"], r["client_cores"] = wall, own, own/wall
	if len(m.broker) == 0 {
		return nil
	}
	cpu := end.broker - m.start.broker
	r["broker_cpu_s"], r["broker_cores"] = cpu, cpu/wall
	r["machine_busy"] = (end.machine - m.start.machine) / wall / float64(runtime.NumCPU())
	r["machine_stolen"] = (end.stolen - m.start.stolen) / wall / float64(runtime.NumCPU())
	r["other_cores"] = max(end.machine-m.start.machine-own-cpu, 0) / wall
	_, err := m.memory(r)
	return err
}

// memory adds the broker's memory as it is now, and returns how much of it is resident, in bytes.
func (m *meter) memory(r result) (resident float64, err error) {
	if len(m.broker) == 0 {
		return 0, nil
	}
	var anonymous, peak float64
	for _, p := range m.broker {
		status, err := p.NewStatus()
		if err != nil {
			return 0, err
		}
		resident, anonymous, peak = resident+float64(status.VmRSS), anonymous+float64(status.RssAnon), peak+float64(status.VmHWM)
	}
	r["rss_mb"], r["rss_anon_mb"], r["rss_peak_mb"] = resident/1e6, anonymous/1e6, peak/1e6
	return resident, nil
}

// newHistogram counts microseconds up to ten minutes, to three digits.
func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, 600e6, 3) }

func observe(h *hdrhistogram.Histogram, d time.Duration) {
	_ = h.RecordValue(min(max(d.Microseconds(), 1), h.HighestTrackableValue())) // within its range it cannot fail
}

// percentiles adds those of a histogram in milliseconds, if it has counted anything.
func percentiles(r result, prefix string, h *hdrhistogram.Histogram) {
	if h.TotalCount() == 0 {
		return
	}
	for name, q := range map[string]float64{"p50_ms": 50, "p99_ms": 99, "p999_ms": 99.9, "max_ms": 100} {
		r[prefix+name] = float64(h.ValueAtQuantile(q)) / 1e3
	}
}
