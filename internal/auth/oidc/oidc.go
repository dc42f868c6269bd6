// Package oidc is the seam between ottla and the tokens of OAUTHBEARER. Package token checks and
// retrieves them. Only package ottla links that, with its libraries for JOSE and OAuth 2.
package oidc

import (
	"errors"

	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// KeyOption is the option of the login module that has the private key for assertions as PEM. It is
// librdkafka's property, and applies if no setting names a file with the key.
const KeyOption = "sasl.oauthbearer.assertion.private.key.pem"

// ErrUnknownGroups refuses a token that is valid, except that its groups cannot be read.
var ErrUnknownGroups = errors.New("its groups are unknown")

// A Library handles tokens. Its methods take Kafka's settings and the options of the login module.
// They ask no issuer yet: an error names a setting that is wrong. Their results are safe for
// concurrent use. Keep them, since they cache tokens and keys.
type Library interface {
	// LogIn returns how to authenticate to brokers.
	LogIn(s config.Scope, options map[string]string) (kafka.Mechanism, error)
	// Check returns how a listener checks tokens. If the settings name no keys, it accepts only
	// unsigned ones.
	Check(s config.Scope, options map[string]string) (sasl.TokenCheck, error)
}

var library Library

var errNotLinked = errors.New("this program has no OAUTHBEARER: run the ottla binary, or import package ottla")

// Register links a library. It must not run concurrently with other functions.
func Register(l Library) { library = l }

// LogIn calls [Library.LogIn].
func LogIn(s config.Scope, options map[string]string) (kafka.Mechanism, error) {
	if library == nil {
		return nil, errNotLinked
	}
	return library.LogIn(s, options)
}

// Check calls [Library.Check].
func Check(s config.Scope, options map[string]string) (sasl.TokenCheck, error) {
	if library == nil {
		return nil, errNotLinked
	}
	return library.Check(s, options)
}
