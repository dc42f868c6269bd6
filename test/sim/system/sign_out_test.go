//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"time"
)

func drawSignOut(d *draw) string { return fmt.Sprint("sessions=", 1+d.IntN(3)) }

// signOut ends some "sessions" of the console, each at whichever node is up. Once that is
// acknowledged, every node has to refuse the session, and to accept one that was not ended.
func signOut(r *run, s step) {
	c := r.newClient()
	defer c.close()
	for i := range s.int("sessions") {
		id, began, attempts := fmt.Sprint("session-", c.number, "-", i), time.Now(), i
		err := r.retry("sign out", func() error {
			attempts++
			node := r.machines[attempts%len(r.machines)].node()
			if node == nil {
				return errors.New("the node is down")
			}
			ctx, cancel := context.WithTimeout(r.ctx, requestTimeout)
			defer cancel()
			return node.SignOuts().Add(ctx, id, began, 100*365*24*time.Hour)
		})
		if err != nil {
			return
		}
		r.history.newRegister("the sign-out of "+id, "at all nodes", func(*client) (string, error) {
			for _, m := range r.machines {
				if node := m.node(); node != nil && (!node.SignOuts().Has(id, began) || node.SignOuts().Has(id+"-other", began)) {
					return fmt.Sprint("wrong at node ", m.id), nil
				}
			}
			return "at all nodes", nil
		})
	}
}
