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
	"slices"
	"strconv"
	"time"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/base/topicpartition"
	"ottla/internal/console/pages"
)

// writeTimeout is how long a reader may take for a batch. One that is slower is cut off.
const writeTimeout = 10 * time.Second

// records answers with records of a topic as server-sent events, each a [pages.Batch]. The id of an
// event is the position behind it, so that a browser that connects again misses none. These are the
// parameters, all optional:
//
//   - partition, key, text, field and header say which records; see [query.Query]. All but
//     partition may be repeated. decode=never leaves the records as they were written.
//   - since, in milliseconds since 1970, asks for a search; 0 searches the whole topic. Without it,
//     records come as they are written.
//   - until, min_offset and end_offset bound a search. order (newest or oldest), limit and
//     then=live belong to it too; see [pages.Page].
//   - after is the id of an event behind which to go on, if the header Last-Event-ID has none.
//     topic_id is that of the same event.
//   - offset asks for that record of the partition and its neighbours.
//
// A position has an offset for each partition, and can be too long for the URL or the headers that
// a proxy accepts. So the request may also be a POST, whose body is the position.
func records(a *asked, running *streams) http.Handler {
	return whenReady(a, func(w http.ResponseWriter, r *http.Request) {
		q, in, err := parseSearch(r)
		offset, err2 := number(r.URL.Query(), "offset", 64)
		if r.Method == http.MethodPost && err == nil {
			in.After.Position, err = readPosition(w, r)
		}
		if err := errors.Join(err, err2); err != nil {
			refuse(w, http.StatusBadRequest, err)
			return
		}
		out := newStream(w, map[string]string{"Content-Type": "text/event-stream", "X-Accel-Buffering": "no"}) // or nginx holds events back
		send := func(b *pages.Batch) error { return out.send(func(w io.Writer) error { return writeEvent(w, b) }) }
		switch p := a.pagesFor(r); {
		case offset >= 0:
			err = running.searches.run(r, func(ctx context.Context) error {
				return p.Search(ctx, pages.Around(q.Topic, max(q.Partition, 0), offset), pages.Page{}, send)
			})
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
func parseSearch(r *http.Request) (pages.Query, pages.Page, error) {
	form := r.URL.Query()
	q, badQuery := parseQuery(form)
	partition, badPartition := number(form, "partition", 32)
	limit, badLimit := number(form, "limit", 64)
	after, badPosition := pages.ParsePosition(cmp.Or(r.Header.Get("Last-Event-Id"), form.Get("after")))
	err := errors.Join(badQuery, badPartition, badLimit, badPosition)
	order, decode := cmp.Or(form.Get("order"), "newest"), cmp.Or(form.Get("decode"), "auto")
	if order != "newest" && order != "oldest" {
		err = errors.Join(err, fmt.Errorf("order=%s is neither newest nor oldest", order))
	}
	if decode != "auto" && decode != "never" {
		err = errors.Join(err, fmt.Errorf("decode=%s is neither auto nor never", decode))
	}
	in := pages.Page{OldestFirst: order == "oldest", Limit: max(limit, 0), After: pages.Place{Position: after, TopicID: form.Get("topic_id")}, ThenLive: form.Get("then") == "live"}
	return pages.Query{Query: q, Topic: r.PathValue("name"), Partition: int32(partition), AsWritten: decode == "never"}, in, err
}

// maxConditionBytes bounds the work of a query for each record.
const maxConditionBytes = 16 << 10

// parseQuery returns the conditions, offsets and times of a request.
func parseQuery(form url.Values) (query.Query, error) {
	size := 0
	given := func(name string) []string {
		return slices.DeleteFunc(form[name], func(v string) bool {
			size += len(name) + len(v)
			return v == ""
		})
	}
	q := query.Query{Keys: given("key"), Fields: given("field"), Headers: given("header")}
	for _, text := range given("text") {
		q.Fields = append(q.Fields, query.ValueContains(text))
	}
	if size > maxConditionBytes {
		return q, fmt.Errorf("the filters have more than %d bytes; search for less, or use ottla consume", maxConditionBytes)
	}
	since, badSince := number(form, "since", 48) // up to the year 6429
	until, badUntil := number(form, "until", 48)
	from, badFrom := number(form, "min_offset", 64)
	to, badTo := number(form, "end_offset", 64)
	if since > 0 {
		q.Since = time.UnixMilli(since)
	}
	if until >= 0 {
		q.Until = time.UnixMilli(until)
	}
	if from > 0 {
		q.From = admin.StartRule{Kind: "at", N: from}
	}
	if to >= 0 {
		q.To = admin.StartRule{Kind: "at", N: to}
	}
	err := errors.Join(q.Check(), badSince, badUntil, badFrom, badTo)
	if 0 <= until && until < since || 0 <= to && to < from {
		err = errors.Join(err, errors.New("the range ends before it begins"))
	}
	return q, err
}

// passages answers with the groups that have passed the record at partition and offset.
func passages(a *asked) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		partition, badPartition := number(r.URL.Query(), "partition", 32)
		offset, badOffset := number(r.URL.Query(), "offset", 64)
		if partition < 0 || offset < 0 {
			refuse(w, http.StatusBadRequest, cmp.Or(badPartition, badOffset, errors.New("name a record by partition and offset")))
			return
		}
		answerFor(a, func(p *pages.Pages, ctx context.Context, topic string) (pages.Passages, error) {
			return p.Passages(ctx, topicpartition.ByName{Topic: topic, Partition: int32(partition)}, offset)
		}).ServeHTTP(w, r)
	})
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
