// Package relay has the tagged field by which a broker passes a client's Produce request on to the
// leader. The leader then authorizes and charges that client, and not the broker.
package relay

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
)

// tag is that of the field. It has compact strings: the user, its host, listener and client id, and
// then its groups.
const tag = 10180

// Set names the client for which a request is sent. Only a broker that supports the latest level of
// ottla.version may get it: another would write the records with the sender's permissions.
func Set(req *kmsg.ProduceRequest, client *auth.Session) {
	var value []byte
	for _, text := range append([]string{client.Principal.Name, client.Host, client.Listener, client.ClientID}, client.Groups...) {
		value = kbin.AppendCompactString(value, text)
	}
	req.UnknownTags.Set(tag, value)
}

// Client returns what [Set] has added, or nil. It fails for a malformed field.
func Client(req *kmsg.ProduceRequest) (client *auth.Session, err error) {
	req.UnknownTags.Each(func(t uint32, value []byte) {
		if t != tag {
			return
		}
		b := kbin.Reader{Src: value}
		client = &auth.Session{
			Principal: auth.Principal{Type: auth.UserType, Name: b.CompactString()}, Host: b.CompactString(), Listener: b.CompactString(), ClientID: b.CompactString(),
		}
		for b.Ok() && len(b.Src) > 0 {
			client.Groups = append(client.Groups, b.CompactString())
		}
		if !b.Ok() {
			client, err = nil, errors.New("the client of a relayed Produce request is malformed")
		}
	})
	return client, err
}
