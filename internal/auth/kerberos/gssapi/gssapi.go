// Package gssapi is the SASL mechanism GSSAPI (RFC 4752) for Kerberos 5 (RFC 4121), at both ends of
// a connection. As in Kafka it only authenticates, and offers no security layer. All cryptography
// is gokrb5's, and no other package imports that.
//
//	client                                       broker
//	AP-REQ: a ticket and an authenticator   ──▶
//	                                        ◀──  AP-REP, if the client asks for it
//	nothing, after an AP-REP                ──▶
//	                                        ◀──  the security layers on offer, signed
//	the layer that it chooses, signed       ──▶
package gssapi

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gokrb5/v8/crypto"
	gss "github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Library implements kerberos.Library.
type Library struct{}

// noLayer is the offer and the choice of no security layer, with a buffer size of 0.
var noLayer = []byte{1, 0, 0, 0}

// A role is one end of the exchange, as its signed tokens show it.
type role struct {
	flags byte
	usage uint32
}

var (
	asInitiator = role{0, keyusage.GSSAPI_INITIATOR_SEAL}
	asAcceptor  = role{1, keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// signLayer returns the token in which r offers or chooses no security layer.
func (r role) signLayer(key types.EncryptionKey, sequence uint32) ([]byte, error) {
	cipher, err := crypto.GetEtype(key.KeyType)
	if err != nil {
		return nil, err
	}
	token := gss.WrapToken{Flags: r.flags, EC: uint16(cipher.GetHMACBitLength() / 8), SndSeqNum: uint64(sequence), Payload: noLayer}
	if err := token.SetCheckSum(key, r.usage); err != nil {
		return nil, err
	}
	return token.Marshal()
}

// verifyLayer checks that r has signed a token, which allows no security layer. What follows the
// layer is the name for which a client wants to act. Kafka ignores that.
func (r role) verifyLayer(key types.EncryptionKey, message []byte) error {
	var token gss.WrapToken
	if err := token.Unmarshal(message, r == asAcceptor); err != nil {
		return fmt.Errorf("the choice of a security layer is malformed: %w", err)
	}
	// Windows rotates all that follows the header (RFC 4121, 4.2.5), and gokrb5 does not undo it.
	if body := message[gss.HdrLen:]; token.RRC > 0 && len(body) > 0 {
		n := int(token.RRC) % len(body)
		body = slices.Concat(body[n:], body[:n])
		token.Payload, token.CheckSum = body[:len(token.Payload)], body[len(token.Payload):]
	}
	if ok, _ := token.Verify(key, r.usage); !ok { // its error has the right checksum
		return errors.New("the choice of a security layer is not signed with the session key")
	}
	if len(token.Payload) < len(noLayer) || token.Payload[0]&noLayer[0] == 0 {
		return errors.New("the other side demands a SASL security layer; use TLS instead")
	}
	return nil
}

// recoverAs turns a panic into an error. gokrb5's parsers index past the end of short input.
func recoverAs(err *error, what string) {
	if recover() != nil {
		*err = fmt.Errorf("%s is malformed", what)
	}
}
