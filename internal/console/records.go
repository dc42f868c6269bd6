package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"ottla/internal/console/pages"
)

// writeTimeout is how long a reader may take for a batch. One that is slower is cut off.
const writeTimeout = 10 * time.Second

// records answers with records of a topic as server-sent events, each a [pages.Batch]. The id of an
// event is the position behind it, so that a browser that connects again misses none. These are the
// parameters, all optional:
//
//   - partition, key, text and field say which records; see [pages.Query].
//   - since, in milliseconds since 1970, asks for a search; 0 searches the whole topic. Without it,
//     records come as they are written.
//   - min_offset, order (newest or oldest) and limit belong to a search; see [pages.Range].
//   - after is the id of an event behind which to go on, if the header Last-Event-ID has none.
//   - offset asks for that record of the partition and its neighbours.
//
// A position has an offset for each partition, and can be too long for the URL or the headers that
// a proxy accepts. So the request may also be a POST, whose body is the position.
func records(a *asked, running *streams) http.Handler {
	return whenReady(a, func(w http.ResponseWriter, r *http.Request) {
		q, in, err := parseSearch(r)
		offset, err2 := number(r.URL.Query(), "offset", 64)
		if r.Method == http.MethodPost && err == nil {
			in.After, err = readPosition(w, r)
		}
		if err := errors.Join(err, err2); err != nil {
			refuse(w, http.StatusBadRequest, err)
			return
		}
		out := newStream(w, map[string]string{"Content-Type": "text/event-stream", "X-Accel-Buffering": "no"}) // or nginx holds events back
		send := func(b *pages.Batch) error { return out.send(func(w io.Writer) error { return writeEvent(w, b) }) }
		switch p := a.pagesFor(r); {
		case offset >= 0:
			err = running.searches.run(r, func(ctx context.Context) error { return p.Around(ctx, q.Topic, max(q.Partition, 0), offset, send) })
		case r.URL.Query().Get("since") != "":
			err = running.searches.run(r, func(ctx context.Context) error { return p.Search(ctx, q, in, send) })
		default:
			err = running.liveViews.run(r, func(ctx context.Context) error { return p.Tail(ctx, q, in.After, send) })
		}
		if err != nil && !out.begun && r.Context().Err() == nil { // else the browser notices the end, and asks again
			refuse(w, statusOfQuery(err), err)
		}
	})
}

// readPosition returns the position in a request's body.
func readPosition(w http.ResponseWriter, r *http.Request) (pages.Position, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxHeaderBytes))
	if err != nil {
		return nil, fmt.Errorf("read the position: %w", err)
	}
	discount(r, len(body))
	return pages.ParsePosition(string(body))
}

func writeEvent(w io.Writer, b *pages.Batch) error {
	body, err := json.Marshal(b)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "id: %s\ndata: %s\n\n", b.Next, body)
	return err
}

// parseSearch returns which records a request asks for.
func parseSearch(r *http.Request) (pages.Query, pages.Range, error) {
	form := r.URL.Query()
	partition, badPartition := number(form, "partition", 32)
	since, badSince := number(form, "since", 64)
	minOffset, badOffset := number(form, "min_offset", 64)
	limit, badLimit := number(form, "limit", 64)
	field, badField := pages.ParseFieldFilter(form.Get("field"))
	after, badPosition := pages.ParsePosition(cmp.Or(r.Header.Get("Last-Event-Id"), form.Get("after")))
	err := errors.Join(badPartition, badSince, badOffset, badLimit, badField, badPosition)
	order := cmp.Or(form.Get("order"), "newest")
	if order != "newest" && order != "oldest" {
		err = errors.Join(err, fmt.Errorf("order=%s is neither newest nor oldest", order))
	}
	in := pages.Range{MinOffset: max(minOffset, 0), OldestFirst: order == "oldest", Limit: max(limit, 0), After: after}
	if since > 0 {
		in.Since = time.UnixMilli(since)
	}
	return pages.Query{Topic: r.PathValue("name"), Partition: int32(partition), Key: form.Get("key"), Text: form.Get("text"), Field: field}, in, err
}

// number returns a parameter that is not negative, or -1 if it is missing.
func number(form url.Values, name string, bits int) (int64, error) {
	text := form.Get(name)
	if text == "" {
		return -1, nil
	}
	n, err := strconv.ParseInt(text, 10, bits)
	if err != nil || n < 0 {
		return -1, fmt.Errorf("%s=%s is not a number of 0 or more", name, text)
	}
	return n, nil
}

// A stream is a response that is sent in parts, for any length of time.
type stream struct {
	w       http.ResponseWriter
	control *http.ResponseController
	header  map[string]string // sent with the first part
	begun   bool
}

func newStream(w http.ResponseWriter, header map[string]string) *stream {
	return &stream{w: w, control: http.NewResponseController(w), header: header}
}

// send sends the part that write writes.
func (s *stream) send(write func(io.Writer) error) error {
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Cache-Control", "no-store")
		for name, value := range s.header {
			s.w.Header().Set(name, value)
		}
		if err := s.control.SetReadDeadline(time.Time{}); err != nil { // it would end the request
			return err
		}
	}
	if err := s.control.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	if err := write(s.w); err != nil {
		return err
	}
	return s.control.Flush()
}
