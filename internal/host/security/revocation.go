package security

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/auth/sasl"
	"ottla/internal/protocol/records"
)

// WatchCredentials calls changed after each change of the users, the delegation tokens or the
// configuration, until ctx ends.
func (a *Authenticator) WatchCredentials(ctx context.Context, changed func()) error {
	img, newer := a.view.Watch()
	c := a.view.Config()
	for {
		changed()
		for was, wasConfig := img, c; img.SameCredentials(was) && c == wasConfig; {
			select {
			case <-newer:
			case <-ctx.Done():
				return ctx.Err()
			}
			img, newer = a.view.Watch()
			c = a.view.Config() // it is in force before its image is published
		}
	}
}

// revoked implements transport.Logins.Revoked. A new password ends no session, so that passwords
// can be rotated under running clients. Neither does a mechanism that is switched off.
func (o *offer) revoked(mechanism string, who *sasl.Identity) error {
	exists := true
	switch {
	case who.TokenID != "":
		return tokenRevoked(o.authenticator.view.Image().DelegationToken(who.TokenID), who)
	case mechanism == sasl.SCRAMSHA256, mechanism == sasl.SCRAMSHA512:
		_, exists = o.authenticator.scramCredential(mechanism)(who.User)
	case mechanism == sasl.PLAIN:
		if module, offered := o.current().modules[mechanism]; offered {
			_, exists = module.Options["user_"+who.User]
		}
	}
	if !exists {
		return fmt.Errorf("the %s user %s was deleted", mechanism, who.User)
	}
	return nil
}

// tokenRevoked returns an error if a session would outlast its delegation token t, which may be
// nil. The client of a token that was only shortened connects again, and learns the new lifetime.
func tokenRevoked(t *records.DelegationTokenRecord, who *sasl.Identity) error {
	switch {
	case t == nil:
		return fmt.Errorf("the delegation token %s of %s was deleted", who.TokenID, who.User)
	case tokenExpiry(t).Before(who.Expires):
		return fmt.Errorf("the delegation token %s of %s was given an earlier expiry", who.TokenID, who.User)
	}
	return nil
}

func tokenExpiry(t *records.DelegationTokenRecord) time.Time {
	return time.UnixMilli(min(t.ExpirationTimestamp, t.MaxTimestamp))
}
