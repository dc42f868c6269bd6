package console

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/sleep"
	"ottla/internal/base/sysinfo"
)

// lookInterval is how often the server looks at what the machine can spare.
const lookInterval = 10 * time.Second

// watchMachine looks at the machine until ctx ends. The second look comes soon, because only then
// something is known.
func watchMachine(ctx context.Context, w *sysinfo.Watch) {
	w.Look()
	for next := time.Second; sleep.For(ctx, next) == nil; next = lookInterval {
		w.Look()
	}
}

// spare answers with a sysinfo.Spare as JSON.
func spare(w *sysinfo.Watch) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		s, known := w.Spare()
		if !known {
			http.Error(out, "the node has just started; retry in a second", http.StatusServiceUnavailable)
			return
		}
		sendNew(out, http.StatusOK, s)
	})
}

var (
	spareCores = prometheus.NewDesc("ottla_spare_cores",
		"Cores that were idle lately and that this node may use, so that others can.", nil, nil)
	expectedSpareCores = prometheus.NewDesc("ottla_expected_spare_cores",
		"What is left of ottla_spare_cores when this node needs as much as it did on the last days at this time.", nil, nil)
	spareMemory = prometheus.NewDesc("ottla_spare_memory_bytes",
		"Unused memory that this node may use.", nil, nil)
	pressure = prometheus.NewDesc("ottla_pressure_ratio",
		"Share of the last 10 seconds in which a thread waited for a resource, in the control group of this node or else on the machine.", []string{"resource"}, nil)
	diskRead = prometheus.NewDesc("ottla_disk_read_bytes_total",
		"Bytes that disks read for this node. It grows when consumers read what the kernel no longer has in memory.", nil, nil)
	diskWritten = prometheus.NewDesc("ottla_disk_written_bytes_total", "Bytes that disks wrote for this node.", nil, nil)
)

// A machineCollector tells how the node gets on with others on its machine.
type machineCollector struct{ watch *sysinfo.Watch }

func (machineCollector) Describe(c chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{spareCores, expectedSpareCores, spareMemory, pressure, diskRead, diskWritten} {
		c <- d
	}
}

func (m machineCollector) Collect(c chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		c <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	if s, known := m.watch.Spare(); known {
		gauge(spareCores, s.Cores)
		gauge(expectedSpareCores, s.ExpectedCores)
		gauge(spareMemory, float64(s.Memory))
	}
	p := sysinfo.Stalls()
	gauge(pressure, p.CPU, "cpu")
	gauge(pressure, p.IO, "io")
	gauge(pressure, p.Memory, "memory")
	read, written := sysinfo.Disk()
	c <- prometheus.MustNewConstMetric(diskRead, prometheus.CounterValue, float64(read))
	c <- prometheus.MustNewConstMetric(diskWritten, prometheus.CounterValue, float64(written))
}
