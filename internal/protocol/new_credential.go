package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// newCredentialTag marks an upsertion of AlterUserScramCredentials that must replace nothing.
const newCredentialTag = 10_031

// SetNewCredential has the controller refuse the upsertion if the user has such a credential. A
// controller that does not know the field replaces it.
func SetNewCredential(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) {
	u.UnknownTags.Set(newCredentialTag, []byte{1})
}

// IsNewCredential reports whether [SetNewCredential] was called.
func IsNewCredential(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) bool {
	return len(FindTag(&u.UnknownTags, newCredentialTag)) > 0
}
