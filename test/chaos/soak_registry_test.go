//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

// keptSubjects is how many subjects a registrar has at a time. It adds one in two seconds at most,
// so each lives through a fault or more.
const keptSubjects = 50

// A registrar registers one new schema after the other, each under a subject of its own, and
// deletes the oldest. Each request goes to a random node.
type registrar struct {
	t     *testing.T
	nodes []*sr.Client
	ids   []int // of the subjects that it has, oldest first

	done      atomic.Int64           // how many schemas were registered and read back
	lastError atomic.Pointer[string] // of a request that was repeated
}

func startRegistrar(c *cluster, web *http.Client) *registrar {
	c.t.Helper()
	r := &registrar{t: c.t}
	r.lastError.Store(new("none"))
	for _, n := range c.nodes {
		cl, err := sr.NewClient(sr.URLs(fmt.Sprintf("https://%s:%d", n.ip(), registryPort)), sr.HTTPClient(web), sr.BasicAuth("alice", "secret"))
		if err != nil {
			c.t.Fatal(err)
		}
		r.nodes = append(r.nodes, cl)
	}
	c.t.Cleanup(inBackground(func(ctx context.Context) {
		for n := 0; ctx.Err() == nil; n++ {
			if err := r.step(ctx, n); err != nil && ctx.Err() == nil {
				c.t.Errorf("%v: schema registry: %v", c.now(), err)
				return
			}
			r.done.Add(1)
			pause(ctx, 2*time.Second)
		}
	}))
	return r
}

func subject(n int) string { return fmt.Sprint("soak-", n) }

func schemaText(n int) string { return fmt.Sprintf(`{"type":"fixed","name":"f%d","size":1}`, n) }

// step registers schema n, and deletes the oldest subject. It reads both first.
func (r *registrar) step(ctx context.Context, n int) error {
	var id int
	err := r.retry(ctx, func(cl *sr.Client) (err error) {
		id, err = cl.RegisterSchema(ctx, subject(n), sr.Schema{Schema: schemaText(n)}, -1, -1)
		return err
	})
	if err != nil {
		return fmt.Errorf("register %s: %w", subject(n), err)
	}
	if len(r.ids) > 0 && id <= slices.Max(r.ids) {
		return fmt.Errorf("%s got the id %d, after %v", subject(n), id, r.ids)
	}
	r.ids = append(r.ids, id)
	if err := r.verify(ctx, n, id); err != nil || len(r.ids) <= keptSubjects {
		return err
	}
	oldest := n - keptSubjects
	if err := r.verify(ctx, oldest, r.ids[0]); err != nil {
		return err
	}
	r.ids = r.ids[1:]
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		tries := 0
		err := r.retry(ctx, func(cl *sr.Client) error {
			tries++
			_, err := cl.DeleteSubject(ctx, subject(oldest), how)
			return err
		})
		if err != nil && (tries == 1 || status(err) != http.StatusNotFound) { // an earlier try may have deleted it
			return fmt.Errorf("delete %s: %w", subject(oldest), err)
		}
	}
	return nil
}

// verify checks that the subject of schema n has one version, and that its id names that schema.
func (r *registrar) verify(ctx context.Context, n, id int) error {
	var latest sr.SubjectSchema
	var byID sr.Schema
	err := r.retry(ctx, func(cl *sr.Client) (err error) {
		if latest, err = cl.SchemaByVersion(ctx, subject(n), -1); err == nil {
			byID, err = cl.SchemaByID(ctx, id)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("read %s, which got the id %d: %w", subject(n), id, err)
	}
	if latest.Version != 1 || latest.ID != id || latest.Schema.Schema != schemaText(n) || byID.Schema != schemaText(n) {
		return fmt.Errorf("%s got the id %d; its latest version is %+v, and the id names %s", subject(n), id, latest, byID.Schema)
	}
	return nil
}

// retry repeats a request until a node grants or refuses it, or ctx ends.
func (r *registrar) retry(ctx context.Context, request func(*sr.Client) error) error {
	for {
		err := request(r.nodes[rand.N(len(r.nodes))])
		if refused := status(err)/100 == 4; err == nil || refused || ctx.Err() != nil {
			return err
		}
		r.lastError.Store(new(err.Error()))
		pause(ctx, 200*time.Millisecond)
	}
}

// status returns the HTTP status of a registry's error, or 0.
func status(err error) int {
	if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		return response.StatusCode
	}
	return 0
}
