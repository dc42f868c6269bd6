// Package uuid has Kafka's Uuid: 16 bytes, printed as 22 characters of unpadded URL-safe base64. It
// names topics, log directories, clusters and broker incarnations. Every package may import it.
package uuid

import (
	"encoding/base64"
	"fmt"
	"uuid"
)

// UUID identifies a topic, a log directory, a cluster or a broker incarnation.
// The zero value means "none" on the wire. Source: Kafka's Uuid class.
type UUID [16]byte

// The ids that Kafka reserves; Random never returns one.
var (
	// Zero stands for "no id"; as a directory id it means MIGRATING.
	Zero = UUID{}
	// Metadata is the topic id of __cluster_metadata; as a directory id it means UNASSIGNED.
	Metadata = UUID{15: 1}
	// LostDir is the directory id of a replica whose log directory failed.
	LostDir = UUID{15: 2}
)

// reservedBelow is the number of ids that Kafka reserves, the lowest ones (DirectoryId.reserved).
const reservedBelow = 100

// Random returns a new random id (RFC 4122, version 4). It is never a reserved one, and its text
// does not begin with a dash, so that it can stand on a command line.
func Random() UUID {
	for {
		u := UUID(uuid.NewV4())
		if !u.IsReserved() && u.String()[0] != '-' {
			return u
		}
	}
}

// IsReserved reports whether u is one of the ids that Kafka reserves.
func (u UUID) IsReserved() bool {
	for _, b := range u[:15] {
		if b != 0 {
			return false
		}
	}
	return u[15] < reservedBelow
}

// IsZero reports whether u is the "no id" value.
func (u UUID) IsZero() bool { return u == Zero }

// String returns the 22 characters Kafka prints.
func (u UUID) String() string { return base64.RawURLEncoding.EncodeToString(u[:]) }

// MarshalText returns what String returns, so that JSON and logs show an id as Kafka
// does. It never fails.
func (u UUID) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// Parse reads the 22 characters that String returns.
func Parse(s string) (UUID, error) {
	var u UUID
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) != len(u) {
		return Zero, fmt.Errorf("%q is not a Kafka uuid (22 characters of URL-safe base64)", s)
	}
	copy(u[:], b)
	return u, nil
}
