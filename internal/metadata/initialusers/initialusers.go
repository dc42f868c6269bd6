// Package initialusers has the SCRAM users of ottla.scram.initial.users. The active controller
// stores them in a new cluster, and each node authenticates them until then.
package initialusers

import (
	"fmt"

	"ottla/internal/auth/sasl"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// AcceptedBy reports whether a cluster is still new: it has neither a SCRAM user nor a
// topic. Only such a cluster gets the users of ottla.scram.initial.users, so that the key never
// undoes the deletion of a user or a new password in a cluster with data.
func AcceptedBy(img *metadata.Image) bool {
	for range img.ScramCredentials() {
		return false
	}
	return img.TopicCount() == 0
}

// Credentials hashes the passwords of ottla.scram.initial.users.
func Credentials(c *config.Config) ([]*records.UserScramCredentialRecord, error) {
	var all []*records.UserScramCredentialRecord
	for _, u := range c.InitialUsers() {
		var err error
		if len(u.Salt) == 0 {
			u.Salt, err = sasl.NewSalt()
		}
		if err == nil && u.SaltedPassword == nil {
			u.SaltedPassword, err = sasl.SaltPassword(u.Mechanism, u.Password, u.Salt, u.Iterations)
		}
		if err != nil {
			return nil, fmt.Errorf("hash the password of the initial user %s: %w", u.Name, err)
		}
		keys := sasl.NewScramCredential(u.Mechanism, u.SaltedPassword, u.Salt, u.Iterations)
		for number, name := range metadata.ScramMechanisms {
			if name == u.Mechanism {
				all = append(all, &records.UserScramCredentialRecord{
					Name: u.Name, Mechanism: number, Salt: keys.Salt, StoredKey: keys.StoredKey, ServerKey: keys.ServerKey, Iterations: int32(u.Iterations),
				})
			}
		}
	}
	return all, nil
}
