package transport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// logIn logs in to the other node, before anything else is asked on the connection.
func (c *Client) logIn(ctx context.Context) error {
	mechanism, err := c.options.Login()
	if err != nil {
		return err
	}
	hello := kmsg.NewPtrSASLHandshakeRequest()
	hello.Version, hello.Mechanism = 1, mechanism.Name()
	resp, err := c.Call(ctx, hello)
	if err != nil {
		return err
	}
	if r := resp.(*kmsg.SASLHandshakeResponse); r.ErrorCode != 0 {
		return fmt.Errorf("with %s: %w (enabled mechanisms: %v)", mechanism.Name(), kerr.ErrorForCode(r.ErrorCode), r.SupportedMechanisms)
	}
	session, message, err := mechanism.Authenticate(ctx, c.address)
	for done := false; err == nil; {
		var r *kmsg.SASLAuthenticateResponse
		if r, err = c.authenticate(ctx, message); err != nil || done {
			return err
		}
		if r.SessionLifetimeMillis > 0 {
			c.expires = time.Now().Add(time.Duration(r.SessionLifetimeMillis) * time.Millisecond)
		}
		if done, message, err = session.Challenge(r.SASLAuthBytes); done && len(message) == 0 {
			return err
		}
	}
	return err
}

func (c *Client) authenticate(ctx context.Context, message []byte) (*kmsg.SASLAuthenticateResponse, error) {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 2, message
	resp, err := c.Call(ctx, req)
	if err != nil {
		return nil, err
	}
	r := resp.(*kmsg.SASLAuthenticateResponse)
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		if r.ErrorMessage != nil {
			err = errors.New(*r.ErrorMessage)
		}
		return nil, err
	}
	return r, nil
}

// isOld reports whether the login ends soon. The other node ends the connection at the first
// request after that.
func (c *Client) isOld(now time.Time) bool {
	return !c.expires.IsZero() && now.After(c.expires.Add(-c.expires.Sub(c.began)/5))
}

// retire has the connection end once the calls on it have: a new one has taken its place.
func (c *Client) retire() {
	c.mu.Lock()
	c.mu.retired = true
	idle := len(c.mu.calls) == 0
	c.mu.Unlock()
	if idle {
		c.fail(errRetired)
	}
}

var errRetired = errors.New("the SASL session has expired")
