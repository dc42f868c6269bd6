package transport

import (
	"context"
	"encoding/binary"
	"io"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth/sasl"
	"ottla/internal/protocol"
)

// twoSteps has the turns of GSSAPI: a token, an offer, and the client's choice.
type twoSteps struct{ offered bool }

func (e *twoSteps) Step(context.Context, []byte) ([]byte, *sasl.Identity, error) {
	if e.offered {
		return nil, &sasl.Identity{User: "alice"}, nil
	}
	e.offered = true
	return []byte("offer"), nil, nil
}

// TestGSSAPIWithoutHandshake: the frame after the offer is the response to the first request.
func TestGSSAPIWithoutHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, logins := start(t, answerAll, nil), byName(0)
		logins.Mechanisms = func() sasl.Mechanisms {
			return sasl.Mechanisms{sasl.GSSAPI: func() sasl.Exchange { return new(twoSteps) }}
		}
		f.listen("b:9094", Listener{Name: "SASL", Kind: protocol.OnBroker, Logins: logins})
		c := f.dialLogins()
		bare := func(text string) []byte {
			return append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
		}
		send(t, c, bare("\x60 and a ticket"))
		offer := make([]byte, len(bare("offer")))
		if _, err := io.ReadFull(c, offer); err != nil || string(offer) != string(bare("offer")) {
			t.Fatalf("%q, %v", offer, err)
		}
		send(t, c, bare("no security layer"))
		if code := ask(t, c, versioned(kmsg.NewPtrMetadataRequest(), 12)); code != 0 {
			t.Errorf("code %d", code)
		}
	})
}
