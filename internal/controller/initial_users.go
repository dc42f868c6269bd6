package controller

import (
	"fmt"

	"ottla/internal/metadata/initialusers"
)

// createInitialUsers emits the credentials of ottla.scram.initial.users, if the cluster is new.
func (t *turn) createInitialUsers() error {
	if !initialusers.AcceptedBy(t.image()) {
		return nil
	}
	all, err := initialusers.Credentials(t.config)
	if err != nil {
		return err
	}
	for _, r := range all {
		if err := t.checkScramUser(r.Name, r.Mechanism); err != nil {
			return fmt.Errorf("create the users of ottla.scram.initial.users: %w", err)
		}
		t.emit(r)
	}
	return nil
}
