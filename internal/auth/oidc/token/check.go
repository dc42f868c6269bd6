package token

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/internal/auth"
	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// An expectation says what a token must have. Source: Kafka's keys sasl.oauthbearer.*.
type expectation struct {
	Audience []string // one of them; empty for any
	Issuer   string   // empty for any
	User     string   // the claim that names the user; sub as a rule
	Groups   string   // the claim that lists the user's groups; empty for none
	Skew     time.Duration
}

// Check implements [oidc.Library].
func (Library) Check(s config.Scope, options map[string]string) (sasl.TokenCheck, error) {
	want := expectation{
		Audience: s.List("sasl.oauthbearer.expected.audience"), Issuer: s.String("sasl.oauthbearer.expected.issuer"),
		User: s.String("sasl.oauthbearer.sub.claim.name"), Groups: s.String("ottla.oauthbearer.groups.claim"), Skew: s.Duration("sasl.oauthbearer.clock.skew.seconds"),
	}
	url := s.String("sasl.oauthbearer.jwks.endpoint.url")
	if url == "" {
		want.User = cmp.Or(options["unsecuredValidatorPrincipalClaimName"], want.User)
		return unsignedTokens(want), nil
	}
	client, err := HTTPClient(options)
	if err != nil {
		return nil, err
	}
	return signedTokens(newKeySet(url, s.Duration("sasl.oauthbearer.jwks.endpoint.refresh.ms"), client), want), nil
}

// signatures are the algorithms by which tokens may be signed: none with a secret that both ends
// know, and not "none".
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// signedTokens returns a check of JSON Web Tokens that are signed with one of keys.
func signedTokens(keys *keySet, want expectation) sasl.TokenCheck {
	return func(ctx context.Context, text string) (*sasl.Identity, error) {
		token, err := jwt.ParseSigned(text, signatures)
		if err != nil {
			return nil, err
		}
		if len(token.Headers) != 1 {
			return nil, errors.New("it has several signatures")
		}
		payload, err := keys.verify(ctx, token)
		if err != nil {
			return nil, err
		}
		who, issued, err := want.identity(payload)
		if err == nil && !issued {
			err = errors.New("it does not say when it was issued (iat)")
		}
		return who, err
	}
}

// expiryOf returns when a signed token says that it ends, without checking anything; zero if it is
// none or does not say.
func expiryOf(text string) time.Time {
	var claims jwt.Claims
	if token, err := jwt.ParseSigned(text, signatures); err != nil || token.UnsafeClaimsWithoutVerification(&claims) != nil {
		return time.Time{}
	}
	return claims.Expiry.Time()
}

// identity checks the claims of a token, and returns whose it is. issued reports whether it says
// when it was made.
func (want expectation) identity(payload []byte) (who *sasl.Identity, issued bool, err error) {
	var claims jwt.Claims
	var all map[string]any
	if err := errors.Join(json.Unmarshal(payload, &claims), json.Unmarshal(payload, &all)); err != nil {
		return nil, false, err
	}
	if claims.Expiry == nil {
		return nil, false, errors.New("it does not say when it expires (exp)")
	}
	if err := claims.ValidateWithLeeway(jwt.Expected{Issuer: want.Issuer, AnyAudience: want.Audience}, want.Skew); err != nil {
		return nil, false, err
	}
	user, _ := all[want.User].(string)
	if user == "" {
		return nil, false, fmt.Errorf("it names no user (%s)", want.User)
	}
	who = &sasl.Identity{User: user, Expires: claims.Expiry.Time()}
	if want.Groups != "" {
		if who.Groups, err = auth.GroupsOf(all, want.Groups); err != nil {
			return nil, false, fmt.Errorf("%w: %w", oidc.ErrUnknownGroups, err)
		}
	}
	return who, claims.IssuedAt != nil, nil
}

// unsignedTokens returns a check of tokens that anybody can make. It is what Kafka does with
// OAUTHBEARER if nothing else is configured, and good for trials only.
func unsignedTokens(want expectation) sasl.TokenCheck {
	return func(_ context.Context, text string) (*sasl.Identity, error) {
		token, err := parseUnsigned(text)
		if err != nil {
			return nil, err
		}
		who, _, err := want.identity(token)
		return who, err
	}
}

// parseUnsigned returns the claims of a token with the algorithm none.
func parseUnsigned(text string) ([]byte, error) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 || parts[2] != "" {
		return nil, errors.New("it is not an unsigned token; for signed ones set sasl.oauthbearer.jwks.endpoint.url")
	}
	head, err := base64.RawURLEncoding.DecodeString(parts[0])
	if err != nil {
		return nil, err
	}
	var header struct{ Alg string }
	if err := json.Unmarshal(head, &header); err != nil {
		return nil, err
	}
	if header.Alg != "none" {
		return nil, fmt.Errorf("its algorithm is %q, and there is no signature", header.Alg)
	}
	return base64.RawURLEncoding.DecodeString(parts[1])
}
