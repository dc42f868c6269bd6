package sasl

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// A TokenCheck returns whose bearer token that is, and until when it is valid. Clients hear nothing
// of why it fails.
type TokenCheck func(ctx context.Context, token string) (*Identity, error)

// OAuthBearer returns the mechanism OAUTHBEARER (RFC 7628, KIP-255).
func OAuthBearer(check TokenCheck) Mechanism {
	return func() Exchange { return &oauthExchange{check: check} }
}

type oauthExchange struct {
	check  TokenCheck
	denied error // said in the first answer; the client has to agree before the login ends
}

// The first message of a client, and the one that it must send after a refusal. Source: Kafka's
// OAuthBearerClientInitialResponse.
var (
	oauthFirst = regexp.MustCompile("^n,(?:a=((?:[^=,]|=2C|=3D)+))?,\x01((?:[A-Za-z]+=[\x21-\x7e \t\r\n]+\x01)*)\x01$")
	oauthToken = regexp.MustCompile(`^(?i:bearer) +([-_.a-zA-Z0-9]+)$`)
)

const oauthAgreed = "\x01"

// invalidToken is what a client is told of a token that is not taken. Source: RFC 7628, 3.2.2.
const invalidToken = `{"status":"invalid_token"}`

// Step implements [Exchange].
func (e *oauthExchange) Step(ctx context.Context, message []byte) ([]byte, *Identity, error) {
	if e.denied != nil {
		if string(message) != oauthAgreed {
			return nil, nil, &DeniedError{Told: "Received unexpected response after error", Why: e.denied.Error()}
		}
		return nil, nil, &DeniedError{Told: invalidToken, Why: e.denied.Error()}
	}
	parts := oauthFirst.FindStringSubmatch(string(message))
	if parts == nil {
		return nil, nil, &DeniedError{Told: "Invalid OAUTHBEARER client first message", Why: "the first message is malformed"}
	}
	token := ""
	for pair := range strings.SplitSeq(parts[2], "\x01") {
		if name, value, _ := strings.Cut(pair, "="); name == "auth" {
			if m := oauthToken.FindStringSubmatch(value); m != nil {
				token = m[1]
			}
		}
	}
	if token == "" {
		return nil, nil, &DeniedError{Told: "Invalid OAUTHBEARER client first message: 'auth' not specified", Why: "there is no bearer token"}
	}
	who, err := e.check(ctx, token)
	if err != nil {
		e.denied = fmt.Errorf("the token is not valid: %w", err)
		return []byte(invalidToken), nil, nil
	}
	actAs := strings.NewReplacer("=2C", ",", "=3D", "=").Replace(parts[1])
	if actAs != "" && actAs != who.User {
		return nil, nil, &DeniedError{Why: "the client wants to act for another user",
			Told: fmt.Sprintf("Authentication failed: Client requested an authorization id (%s) that is different from the token's principal name (%s)", actAs, who.User)}
	}
	return nil, who, nil
}
