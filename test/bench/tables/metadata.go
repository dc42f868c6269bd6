//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"ottla/test/bench/clicks"
)

// metadata is the part of an Iceberg table's metadata that the benchmark checks.
type metadata struct {
	Properties map[string]string
	Schemas    []struct{ Fields []struct{ Name string } }
	Current    int64 `json:"current-snapshot-id"`
	Snapshots  []struct {
		ID      int64 `json:"snapshot-id"`
		Summary summary
	}
}

type summary struct {
	Rows  int64 `json:"total-records,string"`
	Bytes int64 `json:"total-files-size,string"`

	Operation    string
	AddedRows    int64 `json:"added-records,string"`
	RemovedBytes int64 `json:"removed-files-size,string"`
}

// mostAppendedRows returns the most rows that a commit of only new keys has added.
func (m metadata) mostAppendedRows() (rows int64) {
	for _, s := range m.Snapshots {
		if s.Summary.Operation == "append" {
			rows = max(rows, s.Summary.AddedRows)
		}
	}
	return rows
}

// replacedBytesSince returns the size of the files that were rewritten for changes after an earlier
// version.
func (m metadata) replacedBytesSince(earlier metadata) (bytes int64) {
	for _, s := range m.Snapshots {
		if s.ID == earlier.Current {
			bytes = 0
		} else if s.Summary.Operation == "overwrite" {
			bytes += s.Summary.RemovedBytes
		}
	}
	return bytes
}

// summary is that of the current snapshot, or zero.
func (m metadata) summary() summary {
	for _, s := range m.Snapshots {
		if s.ID == m.Current {
			return s.Summary
		}
	}
	return summary{}
}

// check returns an error unless the table has exactly so many rows, and typed columns.
func (m metadata) check(rows int64) error {
	if got := m.summary().Rows; got != rows {
		return fmt.Errorf("the table has %d rows, not %d", got, rows)
	}
	for _, s := range m.Schemas {
		if slices.Contains(s.Fields, struct{ Name string }{clicks.TextFields[0]}) {
			return nil
		}
	}
	return fmt.Errorf("the table has no column %s, so the events were not decoded", clicks.TextFields[0])
}

// request sends an HTTP request without a body. It decodes the response unless into is nil.
func request(ctx context.Context, method, url string, into any) error {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s: %s", method, url, response.Status, body)
	}
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal(body, into)
}
