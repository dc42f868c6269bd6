package token

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// An issuerKey is one entry of a JSON Web Key Set.
type issuerKey struct {
	id       string
	public   any   // nil if the key is unusable
	unusable error // why it cannot verify signatures
}

// parseKeySet parses a JSON Web Key Set. A key that ottla cannot use does not affect the others
// (RFC 7517, section 5). It stays in the result, to explain why its tokens are refused.
func parseKeySet(text []byte) ([]issuerKey, error) {
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, err
	}
	if set.Keys == nil {
		return nil, errors.New(`it is not a JSON Web Key Set: it has no "keys"`)
	}
	keys := make([]issuerKey, len(set.Keys))
	for i, entry := range set.Keys {
		var members map[string]any
		if keys[i].unusable = json.Unmarshal(entry, &members); keys[i].unusable == nil {
			keys[i].id, _ = members["kid"].(string)
			keys[i].public, keys[i].unusable = publicKey(members)
		}
	}
	return keys, nil
}

// toBase64URL turns any base64 into the unpadded URL form. Kafka's library jose4j takes them all.
var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "")

// publicKey returns the key that the members of a JSON Web Key describe, if it is for signatures.
// It ignores the certificates and thumbprints (x5c, x5t), which add nothing to the key. go-jose
// would refuse the key for a flaw in them.
func publicKey(members map[string]any) (any, error) {
	if use, _ := members["use"].(string); use != "" && use != "sig" {
		return nil, fmt.Errorf("its use is %q, not signatures", use)
	}
	if operations, ok := members["key_ops"].([]any); ok && !slices.Contains(operations, "verify") {
		return nil, errors.New("its key_ops do not include verify")
	}
	if members["d"] != nil || members["k"] != nil {
		return nil, errors.New("its secret is published, so any client can forge tokens with it")
	}
	bare := map[string]any{"kty": members["kty"], "crv": members["crv"]}
	for _, name := range []string{"n", "e", "x", "y"} {
		if number, ok := members[name].(string); ok {
			bare[name] = toBase64URL.Replace(number)
		}
	}
	text, err := json.Marshal(bare)
	if err != nil {
		return nil, err
	}
	var key jose.JSONWebKey
	if err := key.UnmarshalJSON(text); err != nil {
		return nil, err
	}
	if !key.IsPublic() || !key.Valid() {
		return nil, errors.New("it is not a valid public key")
	}
	return key.Key, nil
}

// errNoKey says that a newer key set might verify the token.
var errNoKey = errors.New("the issuer has no key for it")

// verifySignature returns the payload of a token that one of keys has signed. It tries every key
// with the token's key id, since ids need not be unique, and all keys if the token has no id.
func verifySignature(token *jwt.JSONWebToken, keys []issuerKey) ([]byte, error) {
	id := token.Headers[0].KeyID
	var mismatch, unusable error
	for _, key := range keys {
		switch {
		case id != "" && key.id != id:
		case key.unusable != nil:
			unusable = key.unusable
		default:
			var payload json.RawMessage
			if mismatch = token.Claims(key.public, &payload); mismatch == nil {
				return payload, nil
			}
		}
	}
	switch {
	case id == "":
		return nil, fmt.Errorf("%w: it has no key id (kid), and no key verifies its signature", errNoKey)
	case mismatch != nil:
		return nil, mismatch
	case unusable != nil:
		return nil, fmt.Errorf("%w: the key with the id %q cannot be used: %w", errNoKey, id, unusable)
	}
	return nil, fmt.Errorf("%w: no key has the id %q", errNoKey, id)
}
