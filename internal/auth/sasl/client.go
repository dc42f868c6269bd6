package sasl

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// LogInAs returns how a client logs in as a user, by a mechanism with passwords.
func LogInAs(user, password, mechanism string) (sasl.Mechanism, error) {
	switch mechanism {
	case PLAIN:
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case SCRAMSHA256:
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case SCRAMSHA512:
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	}
	return nil, fmt.Errorf("%q is not a SASL mechanism with a password; choose %s, %s or %s", mechanism, PLAIN, SCRAMSHA256, SCRAMSHA512)
}
