//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"ottla/test/bench/rig"
)

const (
	// pollPeriod is long, because the broker's CPU time includes its responses.
	pollPeriod   = 500 * time.Millisecond
	tableTimeout = 10 * time.Minute
)

// A table is one that ottla writes. It has the name of its topic.
type table struct {
	source *source
	name   string
}

// create creates the table. An interval of 0 is the mode's default.
func (t table) create(ctx context.Context, mode string, interval time.Duration) error {
	args := []string{"table", "create", t.name, "--mode", mode}
	if interval > 0 {
		args = append(args, "--interval", interval.String())
	}
	if !t.source.format.avro {
		args = append(args, "--subject", subject)
	}
	return t.source.Command(ctx, args...)
}

func (t table) process() *rig.Process { return t.source.Process }

func (t table) pause(ctx context.Context) error {
	return t.source.Command(ctx, "table", "pause", t.name)
}

func (t table) resume(ctx context.Context) error {
	return t.source.Command(ctx, "table", "resume", t.name)
}

// load asks the built-in catalog, as a query engine does.
func (t table) load(ctx context.Context) (metadata, error) {
	var response struct{ Metadata metadata }
	err := request(ctx, http.MethodGet, t.source.Console+"/iceberg/v1/namespaces/ottla/tables/"+t.name, &response)
	return response.Metadata, err
}

// await goes by the table's offsets, since an update adds no row.
func (t table) await(ctx context.Context, rows int64) (m metadata, err error) {
	waitErr := t.source.AwaitEvery(ctx, pollPeriod, tableTimeout, "write table "+t.name, func(ctx context.Context) bool {
		var progress struct{ Offsets []int64 }
		if m, err = t.load(ctx); err == nil {
			err = json.Unmarshal([]byte(m.Properties["ottla.progress"]), &progress)
		}
		missing := t.source.produced[t.name]
		for _, offset := range progress.Offsets {
			missing -= offset
		}
		return err == nil && missing <= 0
	})
	return m, errors.Join(m.check(rows), err, waitErr)
}
