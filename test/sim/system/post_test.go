//go:build slow

package system

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"ottla/internal/broker/ingest"
)

const postPort = ":8082"

// posts reports whether the plan's brokers take records by HTTP. That goes by a topic's name, so
// the oracle could not tell which of two topics with one name has got a record.
func (p plan) posts() bool {
	has := func(verb string) bool {
		return slices.ContainsFunc(p.steps, func(s step) bool { return s.verb == verb })
	}
	return has("post") && !has("recreate") && !p.cluster.bool("logins") && !p.cluster.bool("members")
}

// mayHaveTimestamp reports whether a record with a timestamp, in ms, may be that of the entry.
func (e *entry) mayHaveTimestamp(ms int64) bool {
	return ms == e.timestamp.UnixMilli() || e.posted && ms > e.timestamp.UnixMilli()
}

func drawPost(d *draw) string {
	return fmt.Sprintf("topic=%s for=%v every=%s", d.topicName(), d.span(), pick(d, "50ms", "300ms"))
}

// post writes a record by HTTP "every" so often, at any broker or at "node". It sends no record
// twice, so each duplicate is one of the broker's own retries.
func post(r *run, s step) {
	if !r.posts {
		return
	}
	c, rng, topic := r.newClient(), s.rand(), r.topic(s.text("topic"))
	defer c.close()
	r.during(s, s.duration("every"), func() bool {
		to := topic.anyPartition(rng)
		_ = r.retry(fmt.Sprint("post to ", to), func() error { // a refusal is no failure
			broker := int32(s.int("node"))
			if broker == 0 {
				broker = int32(1 + rng.IntN(c.brokers))
			}
			e := &entry{partition: to, posted: true, idempotent: true, producer: -1, timestamp: time.Now(), tombstone: rng.IntN(5) == 0}
			e.key = fmt.Sprint("posted-", c.number, "-", int(time.Since(r.began)/time.Second)+rng.IntN(6))
			return c.post(broker, e, e.tombstone || rng.IntN(2) == 0)
		})
		return true
	})
}

// post sends an entry once, as a plain body or in the REST Proxy's format.
func (c *client) post(broker int32, e *entry, asProxy bool) error {
	c.history.add(e)
	rec := e.record()
	url := fmt.Sprintf("http://%s/topics/%s/partitions/%d?header=%s=%d", c.machine(broker).host+postPort, e.partition.topicName, e.partition.index, idHeader, e.id)
	body, mediaType := rec.Value, "text/plain"
	if asProxy {
		body, _ = json.Marshal(map[string][]map[string][]byte{"records": {{"key": rec.Key, "value": rec.Value}}})
		mediaType = "application/vnd.kafka.binary.v2+json"
	} else {
		url += "&key=" + e.key
	}
	req, err := http.NewRequestWithContext(c.ctx, http.MethodPost, url, bytes.NewReader(body))
	must(err)
	req.Header.Set("Content-Type", mediaType)
	status, text, err := c.roundTrip(req, ingest.Timeout+5*time.Second)
	var resp struct{ Offsets []struct{ Offset int64 } }
	switch {
	case err != nil:
		return err
	case status >= http.StatusInternalServerError, status == http.StatusRequestTimeout:
		return fmt.Errorf("%d %s", status, text)
	case status != http.StatusOK:
		c.logf("node %d refuses record %d: %d %s", broker, e.id, status, text)
		c.history.update(func() { e.refused = c.net.stray == nil }) // a late copy of the relay may be accepted
		return finalError{fmt.Errorf("%d %s", status, text)}
	case json.Unmarshal(text, &resp) != nil || len(resp.Offsets) != 1:
		c.fail("error-code", "node %d acknowledges record %d with %s", broker, e.id, text)
		return nil
	}
	c.history.update(func() { e.offset, e.placed = resp.Offsets[0].Offset, time.Now() })
	return nil
}

// roundTrip uses no http.Client, whose goroutines could outlive the bubble.
func (c *client) roundTrip(req *http.Request, timeout time.Duration) (status int, text []byte, err error) {
	dialing, cancel := context.WithTimeout(c.ctx, time.Second)
	defer cancel()
	conn, err := c.net.dialer(clientHost)(dialing, "tcp", req.Host)
	if err != nil {
		return 0, nil, err
	}
	defer conn.Close() //nolint:errcheck // a connection in memory
	if err := errors.Join(conn.SetDeadline(time.Now().Add(timeout)), req.Write(conn)); err != nil {
		return 0, nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return 0, nil, err
	}
	text, err = io.ReadAll(resp.Body)
	return resp.StatusCode, text, errors.Join(err, resp.Body.Close())
}
