//go:build slow

package acceptance

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Outcomes of a request, beside the names of error codes.
const (
	closed = "closed"
	silent = "no answer"
	none   = "NONE"
)

var (
	errClosed = errors.New(closed)
	errSilent = errors.New(silent)
)

// A wire is a connection to the broker.
type wire struct {
	t           testing.TB
	conn        net.Conn
	clientID    string
	correlation int32
}

func dial(t testing.TB, addr string) *wire {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &wire{t: t, conn: conn, clientID: "wire"}
}

// write sends b. It ignores that the broker may have closed the connection,
// because read reports that.
func (w *wire) write(b []byte) {
	w.t.Helper()
	if err := w.conn.SetWriteDeadline(time.Now().Add(answerWithin)); err != nil {
		w.t.Fatal(err)
	}
	if _, err := w.conn.Write(b); errors.Is(err, os.ErrDeadlineExceeded) {
		w.t.Fatal(err)
	}
}

// read returns one answer, without its size.
func (w *wire) read() ([]byte, error) {
	w.t.Helper()
	if err := w.conn.SetReadDeadline(time.Now().Add(answerWithin)); err != nil {
		w.t.Fatal(err)
	}
	var size [4]byte
	if _, err := io.ReadFull(w.conn, size[:]); err != nil {
		return nil, readError(err)
	}
	answer := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(w.conn, answer); err != nil {
		return nil, readError(err)
	}
	return answer, nil
}

func readError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errSilent
	}
	return errClosed
}

// raw sends b and returns the outcome.
func (w *wire) raw(b []byte) string {
	w.t.Helper()
	w.write(b)
	answer, err := w.read()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("answer of %d bytes", len(answer))
}

// frame sends a request with the given body and returns the outcome.
func (w *wire) frame(key, version int16, flexible bool, body []byte) string {
	w.t.Helper()
	return w.raw(handMade(key, version, flexible, body))
}

// handMade returns a frame with a valid header and the given body.
func handMade(key, version int16, flexible bool, body []byte) []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 4), uint16(key))
	b = binary.BigEndian.AppendUint16(b, uint16(version))
	b = binary.BigEndian.AppendUint32(b, 77)
	b = append(b, 0, 1, 't')
	if flexible {
		b = append(b, 0)
	}
	b = append(b, body...)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// send sends a request, at the version that is set in it.
func (w *wire) send(req kmsg.Request) {
	w.t.Helper()
	w.correlation++
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(w.clientID)).AppendRequest(nil, req, w.correlation)
	if frame == nil {
		w.t.Fatalf("%s cannot be encoded", kmsg.NameForKey(req.Key()))
	}
	compact := func(s string) []byte { return append(binary.AppendUvarint(nil, uint64(len(s)+1)), s...) }
	for standIn, length := range map[string]int{longStandIn: 40_000, megabytesStandIn: 2 << 20} {
		if before, after, ok := bytes.Cut(frame, compact(standIn)); ok {
			frame = slices.Concat(before, compact(strings.Repeat("x", length)), after)
			binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
		}
	}
	w.write(frame)
}

// kmsg encodes no string that is too long for Kafka. So send replaces these by 40,000 bytes and by
// 2 MiB, in flexible versions.
var longStandIn, megabytesStandIn = strings.Repeat("y", math.MaxInt16), strings.Repeat("z", math.MaxInt16)

// receive reads the answer to req.
func (w *wire) receive(req kmsg.Request) (kmsg.Response, error) {
	w.t.Helper()
	b, err := w.read()
	if err != nil {
		return nil, err
	}
	if got := int32(binary.BigEndian.Uint32(b)); got != w.correlation {
		w.t.Fatalf("answer with correlation id %d to request %d", got, w.correlation)
	}
	b = b[4:]
	resp := req.ResponseKind()
	if resp.IsFlexible() && req.Key() != int16(kmsg.ApiVersions) {
		if b[0] != 0 {
			w.t.Fatalf("answer of %s has %d tagged fields in its header", kmsg.NameForKey(req.Key()), b[0])
		}
		b = b[1:]
	}
	if err := resp.ReadFrom(b); err != nil {
		w.t.Fatalf("answer of %s v%d: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	return resp, nil
}

// try sends a request and returns its answer. The error is errClosed or errSilent.
func (w *wire) try(req kmsg.Request) (kmsg.Response, error) {
	w.t.Helper()
	w.send(req)
	return w.receive(req)
}

// call sends a request, which the broker must answer.
func call[R kmsg.Response](w *wire, req kmsg.Request) R {
	w.t.Helper()
	resp, err := w.try(req)
	if err != nil {
		w.t.Fatalf("%s v%d: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	return resp.(R)
}

// outcome sends a request. It returns the name of the error code that pick finds, closed or silent.
func outcome[R kmsg.Response](w *wire, req kmsg.Request, pick func(R) int16) string {
	w.t.Helper()
	resp, err := w.try(req)
	if err != nil {
		return err.Error()
	}
	return errorName(pick(resp.(R)))
}

// errorName returns Kafka's name of an error code. That of 0 is NONE.
func errorName(code int16) string {
	switch code {
	case 0:
		return none
	case 6:
		return "NOT_LEADER_OR_FOLLOWER" // kerr has its former name
	}
	var e *kerr.Error
	if !errors.As(kerr.ErrorForCode(code), &e) || e.Code != code {
		return fmt.Sprintf("unknown error code %d", code)
	}
	return e.Message
}

// endOffset returns the high watermark of partition 0.
func (w *wire) endOffset(topic string) int64 {
	w.t.Helper()
	p := call[*kmsg.ListOffsetsResponse](w, listOffsetsOf(topic, -1)).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		w.t.Fatalf("ListOffsets of %s: %s", topic, errorName(p.ErrorCode))
	}
	return p.Offset
}

// produce appends records, which the broker must accept, and returns their first offset.
func (w *wire) produce(topic string, records []byte) int64 {
	w.t.Helper()
	p := call[*kmsg.ProduceResponse](w, produceOf(topic, records)).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		w.t.Fatalf("Produce to %s: %s", topic, errorName(p.ErrorCode))
	}
	return p.BaseOffset
}

// createTopics creates topics and waits until each can be written.
func (w *wire) createTopics(topics ...kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic {
	w.t.Helper()
	created := call[*kmsg.CreateTopicsResponse](w, createTopicsOf(topics...)).Topics
	for _, ct := range created {
		if ct.ErrorCode != 0 {
			w.t.Fatalf("CreateTopics %s: %s", ct.Topic, errorName(ct.ErrorCode))
		}
	}
	for _, ct := range created {
		w.awaitLeader(ct.Topic)
	}
	return created
}

// awaitLeader waits until partition 0 has a leader. Apache Kafka answers CreateTopics a moment
// before its broker has the partition.
func (w *wire) awaitLeader(topic string) {
	w.t.Helper()
	for deadline := time.Now().Add(answerWithin); ; {
		code := call[*kmsg.ListOffsetsResponse](w, listOffsetsOf(topic, -1)).Topics[0].Partitions[0].ErrorCode
		if code == 0 {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("%s has no leader yet: %s", topic, errorName(code))
		}
	}
}
