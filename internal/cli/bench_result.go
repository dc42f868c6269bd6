package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin/loadtest"
	"ottla/internal/base/humanize"
	"ottla/internal/base/textfile"
)

// writeBench prints a run for people.
func writeBench(w io.Writer, r loadtest.Result) {
	fmt.Fprintf(w, "%s in %.1f s: %s records/s, %s/s, %s\n", humanize.Plural(r.Records, "record"), r.Seconds,
		humanize.Count(int64(r.RecordsPerSecond)), humanize.Bytes(r.BytesPerSecond), humanize.Plural(r.Errors, "error"))
	if l := r.Latency; l != nil {
		fmt.Fprintf(w, "latency, intended send to %s, ms:  min %s  p50 %s  p95 %s  p99 %s  p99.9 %s  max %s\n",
			map[bool]string{true: "receipt", false: "ack"}[r.Kind == "e2e"],
			humanize.Decimal(l.Min), humanize.Decimal(l.P50), humanize.Decimal(l.P95), humanize.Decimal(l.P99), humanize.Decimal(l.P999), humanize.Decimal(l.Max))
		writeBars(w, r.Histogram)
	}
	if line, low, high := spark(r); line != "" {
		fmt.Fprintf(w, "each second %s  %s–%s/s\n", line, humanize.Bytes(low), humanize.Bytes(high))
	}
	if len(r.Saved) > 0 {
		fmt.Fprintf(w, "saved %s\n", strings.Join(r.Saved, ", "))
	}
}

// writeBars draws a histogram. A bar is the share of records up to its bound and above the one
// before; the figure beside it is the share of all records up to the bound.
func writeBars(w io.Writer, bars []loadtest.Bar) {
	most := 0.0
	for _, b := range bars {
		most = max(most, b.Share)
	}
	for i, b := range bars {
		note := ""
		if i == 0 {
			note = "   (bars: share; figures: cumulative)"
		}
		fmt.Fprintf(w, "  ≤ %6s %-34s %5.1f %%%s\n", milliBound(b.UpTo), bar(b.Share/most, 34), b.Cumulative*100, note)
	}
}

func milliBound(ms float64) string {
	if ms >= 1000 {
		return fmt.Sprintf("%g s", ms/1000)
	}
	return fmt.Sprintf("%g", ms)
}

// bar draws a share of width in eighths of a character.
func bar(share float64, width int) string {
	eighths := int(math.Round(share * float64(width) * 8))
	s := strings.Repeat("█", eighths/8)
	if rest := eighths % 8; rest > 0 {
		s += string([]rune("▏▎▍▌▋▊▉")[rest-1])
	}
	return s
}

// spark draws the bytes of each second. The last second is left out, as it is not complete.
func spark(r loadtest.Result) (line string, low, high float64) {
	seconds := r.PerSecond
	if len(seconds) > 1 {
		seconds = seconds[:len(seconds)-1]
	}
	if len(seconds) == 0 || r.Bytes == 0 {
		return "", 0, 0
	}
	low = math.Inf(1)
	for _, s := range seconds {
		low, high = min(low, float64(s.Bytes)), max(high, float64(s.Bytes))
	}
	levels := []rune("▁▂▃▄▅▆▇█")
	step := (len(seconds) + 59) / 60 // at most 60 characters
	for i := 0; i < len(seconds); i += step {
		n := 7
		if high > 0 {
			n = int(float64(seconds[i].Bytes) / high * 7)
		}
		line += string(levels[n])
	}
	return line, low, high
}

// kafkaLine prints the run exactly as Apache's perf tools do, for scripts that parse those. Their
// MB is a MiB. Source: ProducerPerformance, ConsumerPerformance, EndToEndLatency of Kafka 4.4.
func kafkaLine(w io.Writer, r loadtest.Result) {
	mb := r.BytesPerSecond / (1 << 20)
	l := r.Latency
	if l == nil {
		l = &loadtest.Latency{}
	}
	whole := func(ms float64) int64 { return int64(math.Round(ms)) }
	switch r.Kind {
	case "produce":
		fmt.Fprintf(w, "%d records sent, %f records/sec (%.2f MB/sec), %.2f ms avg latency, %.2f ms max latency, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n",
			r.Records, r.RecordsPerSecond, mb, l.Mean, l.Max, whole(l.P50), whole(l.P95), whole(l.P99), whole(l.P999))
	case "consume":
		end := r.Started.Add(time.Duration(r.Seconds * float64(time.Second)))
		ms := int64(r.Seconds * 1000)
		fmt.Fprintln(w, "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
		fmt.Fprintf(w, "%s, %s, %.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f\n", javaMoment(r.Started), javaMoment(end),
			float64(r.Bytes)/(1<<20), mb, r.Records, r.RecordsPerSecond, 0, ms, mb, r.RecordsPerSecond)
	default:
		fmt.Fprintf(w, "Avg latency: %.4f ms\nPercentiles: 50th = %d, 99th = %d, 99.9th = %d\n", l.Mean, whole(l.P50), whole(l.P99), whole(l.P999))
	}
}

// javaMoment prints yyyy-MM-dd HH:mm:ss:SSS; Go has no layout for milliseconds behind a colon.
func javaMoment(t time.Time) string {
	t = t.Local()
	return fmt.Sprintf("%s:%03d", t.Format("2006-01-02 15:04:05"), t.Nanosecond()/1e6)
}

// targets are what a run must reach.
type targets struct {
	maxP99  time.Duration // 0 is none
	minRate float64       // records a second; 0 is none
}

// missed returns a conditionError that names what was missed, or nil.
func (t targets) missed(r loadtest.Result) error {
	var why []string
	if t.maxP99 > 0 && r.Latency != nil && r.Latency.P99 > float64(t.maxP99.Microseconds())/1000 {
		why = append(why, fmt.Sprintf("p99 is %s ms, over %s", humanize.Decimal(r.Latency.P99), t.maxP99))
	}
	if t.minRate > 0 && r.RecordsPerSecond < t.minRate {
		why = append(why, fmt.Sprintf("rate is %s records/s, under %s", humanize.Count(int64(r.RecordsPerSecond)), humanize.Count(int64(t.minRate))))
	}
	if len(why) == 0 {
		return nil
	}
	return &conditionError{"bench target missed: " + strings.Join(why, "; ")}
}

// readRun loads a saved run.
func readRun(path string) (loadtest.Result, error) {
	var file json.RawMessage
	if err := textfile.ReadJSON(path, &file); err != nil {
		return loadtest.Result{}, err
	}
	r, err := loadtest.Parse(file)
	if err != nil {
		return r, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

var deltaListing = listing[loadtest.Delta]{
	columns: []column[loadtest.Delta]{
		{title: "FIGURE", cell: func(d loadtest.Delta) string { return d.Figure }},
		{title: "BEFORE", right: true, cell: func(d loadtest.Delta) string { return humanize.Decimal(d.Before) }},
		{title: "AFTER", right: true, cell: func(d loadtest.Delta) string { return humanize.Decimal(d.After) }},
		{title: "CHANGE", right: true, cell: func(d loadtest.Delta) string { return fmt.Sprintf("%+.1f %%", d.Change*100) }},
		{title: "BETTER", cell: func(d loadtest.Delta) string { return d.Better }},
	},
	name: func(d loadtest.Delta) string { return d.Figure },
}

func (a *app) benchCompare() *cobra.Command {
	var t targets
	return a.leaf(leaf{
		use: "compare BEFORE AFTER", short: "Compare two saved runs; exit 10 if the second misses a target.",
		example: "ottla bench compare bench-1.json bench-2.json\nottla bench compare bench-1.json bench-2.json --max-p99 10ms --min-rate 500000",
		args:    cobra.ExactArgs(2), result: []loadtest.Delta{},
		flags: func(f *pflag.FlagSet) {
			f.DurationVar(&t.maxP99, "max-p99", 0, "exit 10 if the p99 latency of AFTER is higher")
			f.Float64Var(&t.minRate, "min-rate", 0, "exit 10 if the throughput of AFTER is lower, in records per second")
		},
		run: func(_ context.Context, args []string) error {
			before, err := readRun(args[0])
			if err != nil {
				return err
			}
			after, err := readRun(args[1])
			if err != nil {
				return err
			}
			if before.Kind != after.Kind {
				return usagef("bench compare: %s measured %s and %s %s", args[0], before.Kind, args[1], after.Kind)
			}
			return errors.Join(deltaListing.show(a, loadtest.Compare(before, after)), t.missed(after))
		},
	})
}
