package token

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/internal/auth/certs"
	"ottla/internal/auth/oidc"
	"ottla/internal/base/textfile"
	"ottla/internal/config"
)

const (
	keyFile      = "sasl.oauthbearer.assertion.private.key.file"
	passphrase   = "sasl.oauthbearer.assertion.private.key.passphrase"
	templateFile = "sasl.oauthbearer.assertion.template.file"
)

// newAssertion returns how to get the token by which a client tells an issuer who it is; nil if the
// settings ask for none. Files are read each time, so that they can be replaced.
func newAssertion(s config.Scope, inlineKey string) (retriever, error) {
	if path := s.String("sasl.oauthbearer.assertion.file"); path != "" {
		return fromFile(path), nil
	}
	if s.String(keyFile) == "" && inlineKey == "" {
		return nil, nil
	}
	_, err := signAssertion(s, inlineKey)
	return func(context.Context) (string, error) { return signAssertion(s, inlineKey) }, err
}

// signAssertion makes an assertion. The template's claims replace those of the settings, and the
// times replace both. Source: KIP-1139.
func signAssertion(s config.Scope, inlineKey string) (string, error) {
	var template struct {
		Header  map[jose.HeaderKey]any
		Payload map[string]any
	}
	if path := s.String(templateFile); path != "" {
		if err := textfile.ReadJSON(path, &template); err != nil {
			return "", fmt.Errorf("%s: %w", templateFile, err)
		}
	}
	key, from := inlineKey, oidc.KeyOption
	if path := s.String(keyFile); path != "" {
		text, err := textfile.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("%s: %w", keyFile, err)
		}
		key, from = text, keyFile
	}
	signer, err := newSigner(s, key, template.Header)
	if err != nil {
		return "", fmt.Errorf("%s: %w", from, err)
	}
	fixed := jwt.Claims{Issuer: s.String("sasl.oauthbearer.assertion.claim.iss"), Subject: s.String("sasl.oauthbearer.assertion.claim.sub")}
	if audience := s.String("sasl.oauthbearer.assertion.claim.aud"); audience != "" {
		fixed.Audience = jwt.Audience{audience}
	}
	now := time.Now()
	fresh := jwt.Claims{
		IssuedAt:  jwt.NewNumericDate(now),
		NotBefore: jwt.NewNumericDate(now.Add(-s.Duration("sasl.oauthbearer.assertion.claim.nbf.seconds"))),
		Expiry:    jwt.NewNumericDate(now.Add(s.Duration("sasl.oauthbearer.assertion.claim.exp.seconds"))),
	}
	if s.Bool("sasl.oauthbearer.assertion.claim.jti.include") {
		fresh.ID = rand.Text()
	}
	return jwt.Signed(signer).Claims(fixed).Claims(template.Payload).Claims(fresh).Serialize()
}

func newSigner(s config.Scope, pem string, header map[jose.HeaderKey]any) (jose.Signer, error) {
	key, err := certs.PrivateKey([]byte(pem), s.String(passphrase), passphrase)
	if err != nil {
		return nil, err
	}
	algorithm := jose.SignatureAlgorithm(strings.ToUpper(s.String("sasl.oauthbearer.assertion.algorithm")))
	delete(header, "alg")
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, (&jose.SignerOptions{ExtraHeaders: header}).WithType("JWT"))
	if err != nil {
		return nil, fmt.Errorf("its key is not for sasl.oauthbearer.assertion.algorithm=%s: %w", algorithm, err)
	}
	return signer, nil
}
