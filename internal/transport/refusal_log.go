package transport

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
)

// Many clients report a closed connection or an error code without its cause. So the server logs
// each connection that it closes, each response with one of the codes by which ottla refuses what
// Apache Kafka would serve, and each [Notice]. docs/reference/limits.md lists those cases.

// closeRemedies has what to do about a closed connection, by reason, if the cause does not say it.
var closeRemedies = map[string]string{
	reasonUnserved:        "upgrade the client or set its protocol version to Kafka 0.11 or later, and connect it to a broker's listener",
	reasonSlowFrame:       "look for pauses of the client or its network; if memory is short, raise queued.max.request.bytes, and otherwise ottla.frame.timeout.ms",
	reasonStalledReader:   "let the client fetch less at a time, or read faster",
	reasonSlowHandshake:   "look for pauses of the client or its network, or raise ottla.frame.timeout.ms",
	reasonDecodedTooLarge: "split the request, or raise the key that the error names",
	reasonDemoted:         "the client continues at other brokers; ottla cluster health names the disk to repair",
}

// codeRemedies has the error codes that are logged, with what to do about each. The message of a
// response is more precise, but many responses have none.
var codeRemedies = map[int16]string{
	kerr.PolicyViolation.Code:          "keep to the limit, topic policy or mirror that the message names, or change it; without a message, see ottla cluster health and the topic policies",
	kerr.InvalidRequest.Code:           "correct the request",
	kerr.InvalidConfig.Code:            "correct the setting",
	kerr.InvalidPartitions.Code:        "choose another number of partitions",
	kerr.InvalidReplicaAssignment.Code: "choose other replicas",
	kerr.InvalidUpdateVersion.Code:     "choose another level",
	kerr.InvalidRegularExpression.Code: "correct or shorten the expression, or raise ottla.regex.max.steps",
	kerr.InvalidRecord.Code:            "correct the records; the producer's error names the first that is invalid",
	kerr.OutOfOrderSequenceNumber.Code: "the producer sends its batches again in order; restart one that reports a fatal error",
	kerr.MessageTooLarge.Code:          "send smaller batches, or raise max.message.bytes or ottla.produce.max.decompressed.bytes",
	kerr.KafkaStorageError.Code:        "ottla cluster health names the disk or the object store that is full or has failed",
	kerr.CorruptMessage.Code:           "ottla cluster health names a corrupt replica; a producer has to send its batch again",
	kerr.ShareSessionLimitReached.Code: "raise group.share.max.share.sessions or ottla.memory.limit",
	kerr.ThrottlingQuotaExceeded.Code:  "the client tries again by itself",
	kerr.UnknownServerError.Code:       "for a JoinGroup, shorten the client id or the subscription, or raise message.max.bytes; otherwise look for an error in this log",
}

// A Notice is the log message for a limit that no error code shows, or only one that has other
// causes too.
type Notice string

// The notices. docs/reference/limits.md says when each is due.
const (
	earlyFetch             Notice = "responded early to a Fetch"
	ShortenedFetch         Notice = "shortened a Fetch response"
	EvictedResponse        Notice = "gave up a response of remote records"
	MemoryLimit            Notice = "refused a request at a memory limit"
	TooManyProducers       Notice = "a new producer makes others expire early"
	ProducersLoading       Notice = "refused a batch while the producer state is being restored"
	UnconfirmedLeader      Notice = "refused a request at an unconfirmed leader"
	UnconfirmedCoordinator Notice = "refused a request at an unconfirmed coordinator"
)

var noticeRemedies = map[Notice]string{
	earlyFetch:             "waiting requests keep too much memory: raise queued.max.request.bytes, or fetch fewer partitions",
	ShortenedFetch:         "unsent responses keep too many segments open: raise the limit of open files (ulimit -n)",
	EvictedResponse:        "they have left the cache before the client read them: free space in a log directory, or raise ottla.memory.limit",
	MemoryLimit:            "delete what is unused, or raise the key that the error names, or ottla.memory.limit",
	TooManyProducers:       "reuse producers instead of creating one for each record, or raise ottla.max.producer.ids or ottla.memory.limit",
	ProducersLoading:       "the client tries again; if this lasts, see what ottla cluster health says of the partition and the object store",
	UnconfirmedLeader:      remedyUnconfirmed,
	UnconfirmedCoordinator: remedyUnconfirmed,
}

const remedyUnconfirmed = "bring back the brokers or controllers that ottla cluster health names; the client tries again"

// noteEnd counts the end of a connection, and logs it if the server has decided it. last is the
// header of the last request, as far as it could be read.
func (s *Server) noteEnd(listener, host string, last protocol.RequestHeader, why error) {
	reason := reasonOf(why)
	s.metrics.closed.WithLabelValues(listener, reason).Inc()
	r, refused := errors.AsType[*refusal](why)
	if !refused {
		s.options.Logger.Debug("connection ended", "listener", listener, "host", host, "reason", reason, "error", why)
		return
	}
	client := clientOf(last)
	if n := s.hints.due(reason, client); n > 0 {
		attrs := []any{"listener", listener, "host", host, "clientId", client.id, "reason", reason, "error", shorten(r.err.Error())}
		if remedy, ok := closeRemedies[reason]; ok {
			attrs = append(attrs, "remedy", remedy)
		}
		s.options.Logger.Warn("closed a connection", append(attrs, "times", n)...)
	}
}

// noteResponse logs a response to a client if it is a refusal. resp is nil if a FrameWriter has
// made it. Only the responses of administrative requests, which are rare, are searched for codes
// that Request.ErrorCode does not have.
func (s *Server) noteResponse(r *Request, resp kmsg.Response) {
	code, message := r.ErrorCode, ""
	if codeRemedies[code] == "" && !r.API.Forwarded || r.API.Private || fromNode(r) {
		return
	}
	if resp != nil {
		if found, text := protocol.FindError(resp, func(code int16) bool { return codeRemedies[code] != "" }); found != 0 {
			code, message = found, text
		}
	}
	if codeRemedies[code] == "" {
		return
	}
	name, client := kerr.TypedErrorForCode(code).Message, clientOf(r.Header)
	n := s.hints.due(name, client)
	if n == 0 {
		return
	}
	if code == kerr.InvalidRecord.Code {
		message = "" // it may quote a record
	}
	level := slog.LevelInfo // most are mistakes of a client, which gets the message
	if code == kerr.PolicyViolation.Code {
		level = slog.LevelWarn
	}
	s.options.Logger.Log(r.Conn.ctx, level, "refused a request", "listener", r.Conn.listener.Name, "host", r.Conn.host,
		"clientId", client.id, "api", r.API.Name, "error", name, "message", shorten(message), "remedy", codeRemedies[code], "times", n)
}

// Note logs that a client has met a limit. attrs are further attributes of the line.
func (s *Server) Note(n Notice, client *auth.Session, attrs ...any) {
	id := shorten(client.ClientID)
	if times := s.hints.due(string(n), hintClient{id: id}); times > 0 {
		who := []any{"listener", client.Listener, "host", client.Host, "clientId", id}
		s.options.Logger.Warn(string(n), slices.Concat(who, attrs, []any{"remedy", noticeRemedies[n], "times", times})...)
	}
}

// Note is [Server.Note] for the request's client.
func (r *Request) Note(n Notice, attrs ...any) { r.Conn.note(n, r.Header, attrs...) }

func (c *Conn) note(n Notice, h protocol.RequestHeader, attrs ...any) {
	c.server.Note(n, &auth.Session{Listener: c.listener.Name, Host: c.host, ClientID: clientOf(h).id}, attrs...)
}

// hintBytes is how much is logged of a text that may repeat what a client has sent.
const hintBytes = 500

func shorten(text string) string { return humanize.Truncate(text, hintBytes) }

// A hintClient is a client id with the API that it has called.
type hintClient struct {
	id  string
	key int16
}

func clientOf(h protocol.RequestHeader) hintClient {
	if h.ClientID == nil {
		return hintClient{key: h.Key}
	}
	return hintClient{shorten(*h.ClientID), h.Key}
}

// hints keep a flood of refusals from flooding the log, and one client from hiding the others.
type hints struct {
	mu    sync.Mutex
	kinds map[string]*hint
}

type hint struct {
	since  time.Time // when the interval began
	logged map[hintClient]bool
	held   int // since the last line
}

// In each interval of hintEvery, a kind has one line for each of up to hintClients clients.
const hintEvery, hintClients = 10 * time.Second, 5

// due returns how often the kind has come since it was last logged, if it is to be logged for the
// client now, else 0. Kinds are constants of this package.
func (h *hints) due(kind string, client hintClient) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.kinds == nil {
		h.kinds = make(map[string]*hint)
	}
	e := h.kinds[kind]
	if e == nil {
		e = &hint{logged: make(map[hintClient]bool)}
		h.kinds[kind] = e
	}
	e.held++
	if now := time.Now(); now.Sub(e.since) >= hintEvery {
		e.since = now
		clear(e.logged)
	}
	if e.logged[client] || len(e.logged) >= hintClients {
		return 0
	}
	n := e.held
	e.logged[client], e.held = true, 0
	return n
}
