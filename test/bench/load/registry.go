//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"ottla/test/bench/clicks"
)

// registries measures the two requests that serializers make of a schema registry: for the schema
// of an id, and for the id of a schema that is registered already.
func registries(ctx context.Context, args []string, out io.Writer) error {
	const schemas, conns = 300, 8
	f := newFlags("registry", 1)
	url := f.String("url", "http://127.0.0.1:8081", "the registry")
	length := f.Duration("time", 5*time.Second, "time of each measurement")
	if err := f.parse(args); err != nil {
		return err
	}
	ctx, cancel := f.context(ctx)
	defer cancel()
	r := registry{*url, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: conns}}}
	var bodies [schemas]string
	var ids [schemas]int
	register := func(ctx context.Context, i int) (int, error) {
		return r.call(ctx, http.MethodPost, fmt.Sprintf("/subjects/s%d-value/versions", i), bodies[i])
	}
	get := func(ctx context.Context, i int) (int, error) {
		return r.call(ctx, http.MethodGet, fmt.Sprint("/schemas/ids/", ids[i]), "")
	}
	for i := range bodies {
		var err error
		bodies[i] = clickSchema(i)
		if ids[i], err = register(ctx, i); err != nil {
			return err
		}
	}
	for name, request := range map[string]func(context.Context, int) (int, error){"/get": get, "/register": register} {
		m, err := newMeter(f.pids)
		if err != nil {
			return err
		}
		var done atomic.Int64
		err = m.during(func() error {
			running := newRun(ctx)
			for range conns {
				running.start(func(ctx context.Context) (err error) {
					for ; err == nil && time.Since(m.start.at) < *length; done.Add(1) {
						_, err = request(ctx, rand.IntN(schemas))
					}
					return err
				})
			}
			return running.wait()
		})
		if err != nil {
			return err
		}
		figures := result{"cmd": "registry" + name, "operations_s": float64(done.Load()) / m.end.at.Sub(m.start.at).Seconds()}
		if err := m.report(figures, m.end); err != nil {
			return err
		}
		if err := figures.print(out, f.labels, name); err != nil {
			return err
		}
	}
	return nil
}

// clickSchema returns the body of a request with the nth Avro schema of clicks.
func clickSchema(n int) string {
	var fields []string
	for _, name := range clicks.NumberFields {
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":"long"}`, name))
	}
	for _, name := range clicks.TextFields {
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":["null","string"],"default":null}`, name))
	}
	return fmt.Sprintf(`{"schema":%q}`, fmt.Sprintf(`{"type":"record","name":"Click%d","fields":[%s]}`, n, strings.Join(fields, ",")))
}

// A registry is a client of one.
type registry struct {
	url    string
	client *http.Client
}

// call returns the id in the response to a request, or 0 if it has none.
func (r registry) call(ctx context.Context, method, path, body string) (id int, err error) {
	req, err := http.NewRequestWithContext(ctx, method, r.url+path, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	resp, err := r.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	var answer struct {
		ID int `json:"id"`
	}
	err = json.Unmarshal(text, &answer)
	return answer.ID, err
}

// fixedRegistry decodes each request, and responds with as many bytes as a registry.
func fixedRegistry() http.Handler {
	schema := clickSchema(0)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var submitted struct{ Schema string }
		if r.Method == http.MethodPost {
			_ = json.NewDecoder(r.Body).Decode(&submitted) // it is the generator's
		}
		_, _ = io.WriteString(w, schema) // the client reports what it lacks
	})
}
