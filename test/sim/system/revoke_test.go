//go:build slow

package system

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	mechanisms "ottla/internal/auth/sasl"
	"ottla/internal/transport"
)

// revokeUser connects a new user to each broker of a cluster with "members", by its password and by
// a delegation token. It deletes the user "after" some time. Each connection must then end, at the
// latest a few seconds after the last fault.
func revokeUser(r *run, s step) {
	c := r.newClient()
	defer c.close()
	const scramSHA256, password = 1, "leaked"
	name, salt := fmt.Sprint("leaver-", c.number), []byte("salt")
	salted, _ := mechanisms.SaltPassword(mechanisms.SCRAMSHA256, password, salt, mechanisms.MinIterations) // the arguments are valid
	created := c.admin(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
		Name: name, Mechanism: scramSHA256, Iterations: mechanisms.MinIterations, Salt: salt, SaltedPassword: salted,
	}}})
	if created.err != nil || created.inDoubt { // a late attempt could create the user again
		return
	}
	byPassword := scram.Auth{User: name, Pass: password}.AsSha256Mechanism()
	byToken, err := c.delegate(byPassword)
	if err != nil {
		return
	}
	conns := map[string]*transport.Client{}
	for _, m := range r.machines[:r.brokers] {
		for how, login := range map[string]sasl.Mechanism{"password": byPassword, "delegation token": byToken} {
			if conn, err := c.stayConnected(login, m); err == nil {
				defer conn.Close()
				conns[fmt.Sprintf("the connection of %s to node %d by its %s", name, m.id, how)] = conn
			}
		}
	}
	r.sleep(s.duration("after"))
	deletion := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: name, Mechanism: scramSHA256}}}
	if c.admin(deletion, kerr.ResourceNotFound).err != nil {
		return
	}
	const limit = 10 * time.Second
	deleted := time.Now()
	for what, conn := range conns {
		for isOpen(conn) && r.sleep(100*time.Millisecond) {
			if min(r.calmFor(), time.Since(deleted)) > limit {
				r.fail("revoked", "%s is open %v after the user's deletion", what, limit)
				return
			}
		}
	}
}

// stayConnected returns a connection to a broker's listener for members. The caller closes it.
func (c *client) stayConnected(login sasl.Mechanism, m *machine) (conn *transport.Client, err error) {
	err = c.retry("authenticate", func() error {
		ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
		defer cancel()
		conn, err = c.dialAs(ctx, login, m)
		return err
	})
	return conn, err
}

func isOpen(conn *transport.Client) bool {
	select {
	case <-conn.Done():
		return false
	default:
		return true
	}
}
