package cli

import (
	"io"
	"strings"
	"testing"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/config"
)

// TestPrintedQuantitiesAreRead: each way to print a duration, a size or a quota can be typed back.
func TestPrintedQuantitiesAreRead(t *testing.T) {
	for _, d := range []time.Duration{2100 * time.Millisecond, 42 * time.Second, time.Minute, 15 * time.Minute, 50 * time.Hour, 7 * 24 * time.Hour} {
		for _, text := range []string{humanize.Duration(d), humanize.CompactDuration(d), humanize.Latency(d), humanize.ExactMillis(d.Milliseconds()), humanize.ExactMillisInWords(d.Milliseconds())} {
			a := newApp(IO{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard})
			if err := a.root().PersistentFlags().Set("timeout", text); err != nil || a.timeout != d {
				t.Errorf("--timeout %q is %v, want %v: %v", text, a.timeout, d, err)
			}
		}
	}
	for _, size := range []int64{512, 1536, 10 << 20, 1 << 50} {
		for _, text := range []string{humanize.Bytes(size), humanize.ExactBytes(size)} {
			if got, err := config.ParseSize(text); err != nil || got != size {
				t.Errorf("%q is %d bytes, want %d: %v", text, got, size, err)
			}
		}
	}
	for _, key := range []string{"producer_byte_rate", "request_percentage", "controller_mutation_rate"} {
		for _, value := range []float64{0.5, 1234, 10e6, 10 << 20} {
			text := admin.Quota{Key: key, Value: value}.Limit()
			if got, err := admin.ParseLimit(key, text); err != nil || got != value {
				t.Errorf("%s=%s is %v, want %v: %v", key, text, got, value, err)
			}
		}
	}
}
