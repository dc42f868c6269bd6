package sasl

import (
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"strings"
)

// librdkafka before 2.6.1 repeats its own nonce before the one that the server has sent, against
// RFC 5802. Apache Kafka 3.9.1 accepts any nonce that ends in the server's, and Kafka 4 does not.
// The library does not either, so this file verifies such a final message.
//
// That is as safe as the exact nonce: the proof signs the server's first message, whose random
// nonce is new in each exchange. A final message that is replayed fails.

// prefixesNonce reports whether a client's final message has something before the server's nonce.
func (e *scramExchange) prefixesNonce(final string) bool {
	nonce := nonceOf(e.serverFirst)
	prefix, ok := strings.CutSuffix(nonceOf(final), nonce)
	return ok && prefix != "" && nonce != ""
}

// verifyLegacy returns the server's final message, if the client's has a valid proof (RFC 5802,
// section 3).
func (e *scramExchange) verifyLegacy(final string) (serverFinal string, valid bool) {
	first := strings.SplitAfterN(e.clientFirst, ",", 3) // the library has parsed it
	gs2Header, firstBare := first[0]+first[1], first[2]
	withoutProof, encoded, _ := strings.CutLast(final, ",p=")
	proof, err := base64.StdEncoding.DecodeString(encoded)
	authMessage := firstBare + "," + e.serverFirst + "," + withoutProof
	clientKey := sign(e.Mechanism, e.credential.StoredKey, authMessage)
	if err != nil || len(proof) != len(clientKey) || !strings.HasPrefix(final, "c="+base64.StdEncoding.EncodeToString([]byte(gs2Header))+",") {
		return "", false
	}
	subtle.XORBytes(clientKey, clientKey, proof)
	if !hmac.Equal(digest(e.Mechanism, clientKey), e.credential.StoredKey) {
		return "", false
	}
	return "v=" + base64.StdEncoding.EncodeToString(sign(e.Mechanism, e.credential.ServerKey, authMessage)), true
}

// nonceOf returns the attribute r of a message, or "".
func nonceOf(message string) string {
	for field := range strings.SplitSeq(message, ",") {
		if nonce, ok := strings.CutPrefix(field, "r="); ok {
			return nonce
		}
	}
	return ""
}
