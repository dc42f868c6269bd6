package ingest

import (
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A kind of failure has an HTTP status, and the error_code that the REST Proxy has for it.
type kind struct{ status, code int }

var (
	badRequest       = kind{http.StatusBadRequest, 400}
	unauthenticated  = kind{http.StatusUnauthorized, 40101}
	forbidden        = kind{http.StatusForbidden, 40301}
	unknownPath      = kind{http.StatusNotFound, 404}
	unknownTopic     = kind{http.StatusNotFound, 40401}
	unknownPartition = kind{http.StatusNotFound, 40402}
	wrongMethod      = kind{http.StatusMethodNotAllowed, 405}
	slowBody         = kind{http.StatusRequestTimeout, 408}
	tooLarge         = kind{http.StatusRequestEntityTooLarge, 413}
	recordTooLarge   = kind{http.StatusRequestEntityTooLarge, 50002}
	unsupportedBody  = kind{http.StatusUnsupportedMediaType, 415}
	invalidBody      = kind{http.StatusUnprocessableEntity, 422}
	invalidRecord    = kind{http.StatusUnprocessableEntity, 50002}
	throttled        = kind{http.StatusTooManyRequests, 429}
	brokerError      = kind{http.StatusInternalServerError, 50002}
	unavailable      = kind{http.StatusServiceUnavailable, 50003}
)

// kinds has the errors of Produce that are the client's to correct.
var kinds = map[*kerr.Error]kind{
	kerr.TopicAuthorizationFailed: forbidden, kerr.UnknownTopicID: unknownTopic, kerr.UnknownTopicOrPartition: unknownTopic,
	kerr.MessageTooLarge: recordTooLarge, kerr.RecordListTooLarge: recordTooLarge,
	kerr.InvalidRecord: invalidRecord, kerr.InvalidTimestamp: invalidRecord, kerr.InvalidTopicException: invalidRecord, kerr.PolicyViolation: invalidRecord,
}

// A failure is why a request or a record is not acknowledged.
type failure struct {
	kind
	message    string // sentences for the client
	retryAfter int    // in seconds; 0 if it is not known
	innocent   bool   // the record fails only because another does
}

func fail(k kind, format string, args ...any) *failure {
	return &failure{kind: k, message: fmt.Sprintf(format, args...)}
}

func (f *failure) Error() string { return f.message }

// at names the place in the body, such as a line.
func (f *failure) at(what string, number int) *failure {
	f.message = fmt.Sprintf("%s %d: %s", what, number, f.message)
	return f
}

// failures returns the failure of each record of a queue, whose batch of count records is refused.
func (r *refusal) failures(count int) func(i int) *failure {
	k, ok := kinds[r.code]
	if !ok {
		k = brokerError
	}
	all, other := fail(k, "%v", r), fail(k, "The record is not stored, because another one for its partition is refused.")
	other.innocent = true
	named := map[int]*failure{}
	for _, e := range r.records {
		if e.ErrorMessage != nil {
			named[int(e.RelativeOffset)] = fail(k, "%s: %s", r.code.Message, *e.ErrorMessage)
		}
	}
	return func(i int) *failure {
		switch {
		case named[i] != nil:
			return named[i]
		case i < count && len(named) == 0:
			return all
		}
		return other
	}
}

// respond writes the response, and returns its status. refusal is nil if the entries were sent.
//
// The REST Proxy responds with 200 even if records have failed. Most senders look at nothing else,
// and would lose them. So the status here is that of the worst failure.
func (q *request) respond(w http.ResponseWriter, refusal *failure) int {
	worst, entries := refusal, q.entries
	if refusal != nil {
		entries = nil
	}
	for i := range entries {
		if f := entries[i].failure; f != nil && (worst == nil || f.status > worst.status || f.status == worst.status && worst.innocent) {
			worst = f
		}
	}
	status, header, out := http.StatusOK, w.Header(), append(q.out[:0], '{')
	if header["Content-Type"] = jsonType; q.format.isProxy() {
		header["Content-Type"] = proxyType
	}
	if worst != nil {
		status, out = worst.writeHeader(w), worst.appendTo(out, `"message":`)
	}
	if len(entries) > 0 {
		if worst != nil {
			out = append(out, ',')
		}
		out = append(out, `"offsets":[`...)
		for i := range entries {
			if worst != nil && len(out) > maxPooled/4 { // no memory is reserved for messages
				_, _ = w.Write(out) // a client that has left misses nothing
				out = out[:0]
			}
			out = append(entries[i].appendTo(out, q.format.isProxy()), ',')
		}
		if out[len(out)-1] = ']'; q.format.isProxy() {
			out = append(out, `,"key_schema_id":null,"value_schema_id":null`...)
		}
	}
	if q.out = append(out, "}\n"...); worst == nil {
		header["Content-Length"] = []string{strconv.Itoa(len(q.out))} // chunks take more writes
	}
	_, _ = w.Write(q.out)
	return status
}

var jsonType, proxyType = []string{"application/json"}, []string{"application/vnd.kafka.v2+json"}

func (f *failure) writeHeader(w http.ResponseWriter) (status int) {
	header := w.Header()
	switch f.kind {
	case unauthenticated:
		header.Set("WWW-Authenticate", `Basic realm="ottla", charset="UTF-8"`)
	case wrongMethod:
		header.Set("Allow", http.MethodPost)
	case throttled, unavailable:
		header.Set("Retry-After", strconv.Itoa(max(f.retryAfter, 1)))
	}
	w.WriteHeader(f.status)
	return f.status
}

// appendTo appends the outcome of a record. The REST Proxy's clients get all fields, null or not.
func (e *entry) appendTo(out []byte, allFields bool) []byte {
	if e.failure != nil {
		return append(e.failure.appendTo(append(out, `{"partition":null,"offset":null,`...), `"error":`), '}')
	}
	out = strconv.AppendInt(append(out, `{"partition":`...), int64(e.partition), 10)
	if out = strconv.AppendInt(append(out, `,"offset":`...), e.offset, 10); allFields {
		out = append(out, `,"error_code":null,"error":null`...)
	}
	return append(out, '}')
}

// appendTo appends error_code, and the message after the name of its field.
func (f *failure) appendTo(out []byte, field string) []byte {
	out = strconv.AppendInt(append(out, `"error_code":`...), int64(f.code), 10)
	out, _ = jsontext.AppendQuote(append(append(out, ','), field...), f.message) // it replaces invalid UTF-8
	return out
}

// responseCounts counts the responses by their status.
type responseCounts struct {
	all *prometheus.CounterVec
	ok  prometheus.Counter
}

func newResponseCounts() responseCounts {
	all := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "ottla_http_produce_responses_total", Help: "Responses of the listener for records by HTTP. Only with 200 are all records stored.",
	}, []string{"status"})
	return responseCounts{all, all.WithLabelValues("200")}
}

func (c responseCounts) count(status int) {
	if status == http.StatusOK {
		c.ok.Inc()
	} else {
		c.all.WithLabelValues(strconv.Itoa(status)).Inc()
	}
}

// Metrics returns the handler's metrics.
func (h *Handler) Metrics() prometheus.Collector { return h.responses.all }
