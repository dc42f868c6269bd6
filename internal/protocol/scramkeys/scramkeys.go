// Package scramkeys has the tagged fields by which a backup reads and restores SCRAM credentials.
//
// Kafka's protocol can do neither. It never returns a credential's keys, and it sets a credential
// from the salted password, which no broker keeps.
package scramkeys

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth/sasl"
	"ottla/internal/protocol"
)

// tag is the number of the tagged field in each struct that has one.
const tag = 10_030

// Request asks for the keys of the credentials. A broker that does not know the field responds
// without them.
func Request(req *kmsg.DescribeUserSCRAMCredentialsRequest) { req.UnknownTags.Set(tag, []byte{1}) }

// Requested reports whether [Request] was called.
func Requested(req *kmsg.DescribeUserSCRAMCredentialsRequest) bool {
	return len(protocol.FindTag(&req.UnknownTags, tag)) > 0
}

// Set adds a credential to the tagged fields of a credential info, or of an upsertion.
func Set(tags *kmsg.Tags, c sasl.ScramCredential) {
	value := kbin.AppendInt32(nil, int32(c.Iterations))
	for _, field := range [][]byte{c.Salt, c.StoredKey, c.ServerKey} {
		value = kbin.AppendBytes(value, field)
	}
	tags.Set(tag, value)
}

// Get returns a copy of the credential that [Set] added. ok is false if there is none, or if it is
// malformed.
func Get(tags *kmsg.Tags) (c sasl.ScramCredential, ok bool) {
	r := kbin.Reader{Src: bytes.Clone(protocol.FindTag(tags, tag))}
	c = sasl.ScramCredential{Iterations: int(r.Int32()), Salt: r.Bytes(), StoredKey: r.Bytes(), ServerKey: r.Bytes()}
	return c, r.Complete() == nil
}

// Upsertion returns the part of an AlterUserScramCredentials request that sets a credential by its
// keys. Its own count of iterations is 0, so a controller that does not know the tagged field
// refuses it. That controller would otherwise accept the empty salted password.
func Upsertion(user string, mechanism int8, c sasl.ScramCredential) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name, u.Mechanism = user, mechanism
	Set(&u.UnknownTags, c)
	return u
}
