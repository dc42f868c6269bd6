package certs

import (
	"crypto"
	"io"
)

// A patientSigner leaves half of the processors to others. To sign is most of the work of a
// handshake, about a millisecond with RSA. When thousands of clients connect at once, as after a
// restart, those that are connected would wait for all of them.
type patientSigner struct {
	crypto.Signer
	turns chan struct{} // has room for as many signatures as are made at a time
}

// Sign implements crypto.Signer.
func (s patientSigner) Sign(rand io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	s.turns <- struct{}{}
	defer func() { <-s.turns }()
	return s.Signer.Sign(rand, digest, opts)
}
