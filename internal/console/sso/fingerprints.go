package sso

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"slices"
)

// A cookie may have 4 KiB, and so may all headers of a response that passes nginx. The names of a
// few hundred groups do not fit, so a session has a fingerprint of each. It is keyed: a user who
// can create groups cannot search for a name that passes for another.

const (
	// fingerprintBytes gives a user with maxGroups a chance of 1 in 7×10¹¹ to pass for a member of
	// some other group.
	fingerprintBytes = 6
	// maxGroups makes a cookie of about 3,400 bytes.
	maxGroups = 400
)

func fingerprint(key []byte, group string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(group))
	return mac.Sum(nil)[:fingerprintBytes]
}

func fingerprints(key []byte, groups []string) (all []byte) {
	for _, group := range groups {
		all = append(all, fingerprint(key, group)...)
	}
	return all
}

func hasFingerprint(all, key []byte, group string) bool {
	want := fingerprint(key, group)
	for have := range slices.Chunk(all, fingerprintBytes) {
		if bytes.Equal(have, want) {
			return true
		}
	}
	return false
}
