//go:build slow

package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// table reads topic "r" from its beginning to the end of a phase, and returns the last value of
// each key.
func (w *world) table(phase int) map[string]string {
	cl := w.client(kgo.ConsumeTopics("r"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(100*time.Millisecond))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	got, last := map[string]string{}, int64(-1)
	for got["phase"] != fmt.Sprint(phase) {
		if ctx.Err() != nil {
			w.t.Fatalf("seed %d: phase %d cannot be read to its end, only to offset %d", w.seed, phase, last)
		}
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			last = r.Offset
			if got[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(got, string(r.Key))
			}
		})
	}
	return got
}

// alter changes settings of topic "r".
func alter(t *testing.T, cl *kgo.Client, settings ...string) {
	t.Helper()
	var changes []kadm.AlterConfig
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	r, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), changes, "r")
	if err == nil {
		err = r[0].Err
	}
	if err != nil {
		t.Fatalf("alter %v: %v", settings, err)
	}
}
