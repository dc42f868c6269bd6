// Package disguise changes what a client gets from a broker, so that ottla can stand in for other
// brokers in a test.
package disguise

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// An Edit changes or delays the response to a request.
type Edit func(kmsg.Request, kmsg.Response)

// Edited returns a client's connection whose responses pass through edit. Each write must be a
// whole request.
func Edited(conn net.Conn, edit Edit) net.Conn { return &editedBroker{Conn: conn, edit: edit} }

// Old returns a client's connection to a broker that claims the API versions of Kafka 2.1. Each
// write must be a whole request.
func Old(conn net.Conn) net.Conn { return &oldBroker{Conn: conn} }

// An editedBroker is a connection whose responses pass through an edit.
type editedBroker struct {
	net.Conn
	edit     Edit
	requests sync.Map // by correlation id
	unread   []byte
}

func (c *editedBroker) Write(b []byte) (int, error) {
	req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(b[4:])))
	if req != nil && req.Key() != kmsg.ApiVersions.Int16() { // whose header is irregular
		req.SetVersion(int16(binary.BigEndian.Uint16(b[6:])))
		body := b[14+binary.BigEndian.Uint16(b[12:]):] // behind the client id
		if req.IsFlexible() {
			body = body[1:]
		}
		if err := req.ReadFrom(body); err != nil {
			return 0, err
		}
		c.requests.Store(binary.BigEndian.Uint32(b[8:]), req)
	}
	return c.Conn.Write(b)
}

func (c *editedBroker) Read(b []byte) (_ int, err error) {
	if len(c.unread) == 0 {
		c.unread, err = c.readResponse()
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, err
}

func (c *editedBroker) readResponse() ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(c.Conn, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(c.Conn, frame[4:]); err != nil {
		return nil, err
	}
	sent, ok := c.requests.LoadAndDelete(binary.BigEndian.Uint32(frame[4:]))
	if !ok {
		return frame, nil
	}
	req, head := sent.(kmsg.Request), 8
	if req.IsFlexible() {
		head++
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(frame[head:]); err != nil {
		return nil, err
	}
	c.edit(req, resp)
	frame = resp.AppendTo(frame[:head:head])
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame, nil
}

// An oldBroker is a connection whose responses to ApiVersions have the versions of Kafka 2.1.
type oldBroker struct {
	net.Conn
	requests sync.Map // the versions of those requests, by correlation id
	unread   []byte
}

func (c *oldBroker) Write(b []byte) (int, error) {
	if int16(binary.BigEndian.Uint16(b[4:])) == kmsg.ApiVersions.Int16() {
		c.requests.Store(binary.BigEndian.Uint32(b[8:]), int16(binary.BigEndian.Uint16(b[6:])))
	}
	return c.Conn.Write(b)
}

func (c *oldBroker) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		if err := c.readResponse(); err != nil {
			return 0, err
		}
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *oldBroker) readResponse() error {
	head := make([]byte, 8) // the size and the correlation id
	if _, err := io.ReadFull(c.Conn, head); err != nil {
		return err
	}
	body := make([]byte, binary.BigEndian.Uint32(head)-4)
	if _, err := io.ReadFull(c.Conn, body); err != nil {
		return err
	}
	version, ok := c.requests.LoadAndDelete(binary.BigEndian.Uint32(head[4:]))
	if !ok {
		c.unread = append(head, body...)
		return nil
	}
	resp := &kmsg.ApiVersionsResponse{Version: version.(int16)}
	if err := resp.ReadFrom(body); err != nil {
		return err
	}
	old := kversion.V2_1_0()
	resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return !old.HasKey(k.ApiKey) })
	for i := range resp.ApiKeys {
		resp.ApiKeys[i].MaxVersion, _ = old.LookupMaxKeyVersion(resp.ApiKeys[i].ApiKey)
	}
	c.unread = resp.AppendTo(head)
	binary.BigEndian.PutUint32(c.unread, uint32(len(c.unread)-4))
	return nil
}
