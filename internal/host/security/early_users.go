package security

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/metadata/initialusers"
	"ottla/internal/protocol/records"
)

// earlyUsers has the SCRAM credentials that a controller accepts before it has applied the
// committed metadata. Controllers must authenticate each other to elect a leader, and only a leader
// tells them what is committed. So a controller that restarts goes by the metadata in its own
// files, and one of a new cluster by the users with which the cluster is to begin.
type earlyUsers struct {
	stored  atomic.Pointer[metadata.Image] // nil once the applied metadata has caught up with it
	initial atomic.Pointer[[]*records.UserScramCredentialRecord]
}

// credential returns the credential of a user, or nil. applied is the node's current image.
func (e *earlyUsers) credential(applied *metadata.Image, user metadata.ScramUser) *records.UserScramCredentialRecord {
	img := applied
	if stored := e.stored.Load(); stored != nil && (stored.Offset > applied.Offset || applied.MetadataVersion() == 0) {
		img = stored
	} else if stored != nil {
		e.stored.CompareAndSwap(stored, nil)
	}
	initial := e.initial.Load()
	if initial == nil || !initialusers.AcceptedBy(img) {
		return img.ScramCredential(user)
	}
	for _, r := range *initial {
		if r.Name == user.Name && r.Mechanism == user.Mechanism {
			return r
		}
	}
	return nil
}

// acceptsScramFromNodes reports whether a controller listener of this node offers SCRAM.
func acceptsScramFromNodes(c *config.Config) bool {
	return slices.ContainsFunc(c.ControllerListeners(), func(l config.Endpoint) bool {
		return l.UsesSASL() && strings.Contains(c.Listener(l.Name).String("sasl.enabled.mechanisms"), "SCRAM")
	})
}

// AdmitInitialUsers lets the users of ottla.scram.initial.users authenticate at the controller
// listeners while the cluster is new.
func (a *Authenticator) AdmitInitialUsers() error {
	if !acceptsScramFromNodes(a.view.Static) {
		return nil
	}
	initial, err := initialusers.Credentials(a.view.Static)
	a.early.initial.Store(&initial)
	return err
}

// AdmitStoredUsers lets the users in this controller's files authenticate at its listeners: those
// of its metadata, or else those of `kafka-storage format --add-scram`. stored reads the first, and
// bootstrap the records of the second.
func (a *Authenticator) AdmitStoredUsers(stored func() *metadata.Image, bootstrap func() ([][]byte, error)) error {
	if !acceptsScramFromNodes(a.view.Static) {
		return nil
	}
	img := stored()
	if img.MetadataVersion() == 0 {
		values, err := bootstrap()
		if err != nil {
			return err
		}
		delta := metadata.NewDelta(metadata.Empty)
		for _, value := range values {
			m, _, err := records.DecodeMetadata(value)
			if _, isUser := m.(*records.UserScramCredentialRecord); err == nil && isUser {
				err = delta.Replay(m)
			}
			if err != nil {
				return fmt.Errorf("read the bootstrap checkpoint: %w", err)
			}
		}
		img = delta.Apply(img.Offset, img.Epoch)
	}
	a.early.stored.Store(img)
	if !initialusers.AcceptedBy(img) {
		a.warnOfLockout()
	}
	return nil
}

// WarnOfMissingUsers logs the SCRAM logins that cannot succeed in a cluster without users.
func (a *Authenticator) WarnOfMissingUsers() {
	for _, problem := range a.view.Static.MissingInitialUsers() {
		a.logger.Warn("SCRAM has no first user", "warning", problem)
	}
}
