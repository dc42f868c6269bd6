package gssapi

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	gss "github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"

	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// An acceptor verifies tickets with its keytab, and never asks the KDC.
//
// It does not use gokrb5's VerifyAPREQ. That takes the client's realm from the authenticator, which
// the client writes, and its replay cache goes by the service's name, which is not signed.
type acceptor struct {
	id      *identity
	login   config.KerberosLogin
	rules   config.KerberosRules
	replays *kerberos.Replays
	keys    atomic.Pointer[keytab.Keytab] // the last that could be read
}

// Acceptor implements kerberos.Library.
func (Library) Acceptor(l config.KerberosLogin, rules config.KerberosRules, replays *kerberos.Replays) (sasl.Mechanism, error) {
	id, err := load(l)
	if err != nil {
		return nil, err
	}
	a := &acceptor{id: id, login: l, rules: rules, replays: replays}
	a.keys.Store(id.keys)
	return func() sasl.Exchange { return &exchange{acceptor: a} }, nil
}

// An exchange is the authentication of one client.
type exchange struct {
	*acceptor
	user     string // empty until the AP-REQ is verified
	key      types.EncryptionKey
	sequence uint32
	offered  bool // the security layer
}

// Step implements [sasl.Exchange].
func (e *exchange) Step(_ context.Context, message []byte) (response []byte, who *sasl.Identity, err error) {
	defer recoverAs(&err, "the client's Kerberos token")
	if e.offered {
		if err := asInitiator.verifyLayer(e.key, message); err != nil {
			return nil, nil, err
		}
		return nil, &sasl.Identity{User: e.user}, nil // as in Kafka, the session outlasts its ticket
	}
	if e.user == "" {
		var token spnego.KRB5Token
		if token.Unmarshal(message) != nil || !token.IsAPReq() {
			return nil, nil, errors.New("the client's first token is not a Kerberos AP-REQ")
		}
		if err := e.accept(&token.APReq); err != nil {
			return nil, nil, err
		}
		if wantsReply(&token.APReq) {
			response, err = e.reply(&token.APReq)
			return response, nil, err
		}
	}
	e.offered = true
	response, err = asAcceptor.signLayer(e.key, e.sequence)
	return response, nil, err
}

// accept verifies an AP-REQ (RFC 4120, 3.2.3), and takes its user and its key.
func (e *exchange) accept(req *messages.APReq) error {
	if err := e.decrypt(&req.Ticket); err != nil {
		return err
	}
	ticket, a := &req.Ticket.DecryptedEncPart, &req.Authenticator
	client := ticket.CName.PrincipalNameString() + "@" + ticket.CRealm
	if req.DecryptAuthenticator(ticket.Key) != nil || !a.CName.Equal(ticket.CName) || a.CRealm != ticket.CRealm {
		return fmt.Errorf("%s: the authenticator does not belong to the ticket", client)
	}
	if e.key, e.sequence = ticket.Key, uint32(a.SeqNumber); len(a.SubKey.KeyValue) > 0 {
		e.key = a.SubKey
	}
	err := e.checkUse(req)
	if err == nil {
		e.user, err = e.id.user(e.rules, ticket.CName, ticket.CRealm)
	}
	if err != nil { // the client has the session key, so it may know why
		why := fmt.Sprintf("%s: %v", client, err)
		return &sasl.DeniedError{Told: "Authentication failed: " + why, Why: why}
	}
	return nil
}

// checkUse checks that an authentic ticket and its authenticator may be used now.
func (e *exchange) checkUse(req *messages.APReq) error {
	ticket, a := &req.Ticket.DecryptedEncPart, &req.Authenticator
	now, skew := time.Now(), e.id.conf.LibDefaults.Clockskew
	made := a.CTime.Add(time.Duration(a.Cusec) * time.Microsecond)
	switch {
	case made.Sub(now).Abs() > skew:
		return fmt.Errorf("the clock skew is too great: the client has %s, and this node %s; clockskew of krb5.conf allows %s",
			made.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339), skew)
	case now.Sub(ticket.EndTime) > skew:
		return fmt.Errorf("the ticket expired at %s; the client has to get a new one", ticket.EndTime.UTC().Format(time.RFC3339))
	case ticket.StartTime.Sub(now) > skew || types.IsFlagSet(&ticket.Flags, flags.Invalid):
		return fmt.Errorf("the ticket is not valid yet: it begins at %s, and has to be validated if it is postdated", ticket.StartTime.UTC().Format(time.RFC3339))
	case !slices.Contains(aes, e.key.KeyType):
		return fmt.Errorf("the session key has the encryption type %d; enable AES for %s at the KDC", e.key.KeyType, e.id)
	}
	return e.replays.Admit(ticket.CName.PrincipalNameString()+"@"+ticket.CRealm, req.EncryptedAuthenticator.Cipher, made, skew)
}

// decrypt opens a ticket with a key that is in the keytab now. As in Java, neither the service's
// name nor the key's version has to fit: Active Directory has several names for one key, and its
// tools write wrong versions.
func (a *acceptor) decrypt(t *messages.Ticket) error {
	keys, unread := a.id.readKeytab(a.login)
	if unread == nil {
		a.keys.Store(keys)
	} else { // it may be half written, and clients take a refusal as final
		keys = a.keys.Load()
	}
	if !slices.Contains(a.id.conf.LibDefaults.PermittedEnctypeIDs, t.EncPart.EType) {
		return fmt.Errorf("the ticket has the encryption type %d, which permitted_enctypes or allow_weak_crypto of krb5.conf rules out; enable AES for %s at the KDC", t.EncPart.EType, a.id)
	}
	for _, e := range keys.Entries {
		if e.Key.KeyType == t.EncPart.EType && t.Decrypt(e.Key) == nil {
			return nil
		}
	}
	if service := t.SName.PrincipalNameString() + "@" + t.Realm; service != a.id.String() {
		return fmt.Errorf("the ticket is for the service %.200q, and this listener is %s; check the client's sasl.kerberos.service.name and the host name that it uses", service, a.id)
	}
	return errors.Join(fmt.Errorf("no key of %s opens the ticket, which has key version %d and encryption type %d; the newest version in the keytab is %d",
		a.id, t.EncPart.KVNO, t.EncPart.EType, keys.Entries[0].KVNO), unread)
}

// wantsReply reports whether the client asks for mutual authentication: in its options, or in the
// flags at byte 20 of its checksum (RFC 4121, 4.1.1).
func wantsReply(req *messages.APReq) bool {
	sum := req.Authenticator.Cksum
	return req.APOptions.At(flags.APOptionMutualRequired) == 1 ||
		sum.CksumType == chksumtype.GSSAPI && len(sum.Checksum) >= 24 && binary.LittleEndian.Uint32(sum.Checksum[20:])&gss.ContextFlagMutual != 0
}

// reply returns the AP-REP in its GSS-API frame, which gokrb5 can only read.
func (e *exchange) reply(req *messages.APReq) ([]byte, error) {
	a := &req.Authenticator
	e.sequence = 1 // an AP-REP starts the acceptor's own count
	part, err := asn1.Marshal(messages.EncAPRepPart{CTime: a.CTime, Cusec: a.Cusec, SequenceNumber: int64(e.sequence)})
	if err != nil {
		return nil, err
	}
	sealed, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncAPRepPart), req.Ticket.DecryptedEncPart.Key, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	reply, err := asn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: sealed})
	if err != nil {
		return nil, err
	}
	mechanism, err := asn1.Marshal(gss.OIDKRB5.OID())
	tokenID := []byte{2, 0}
	return asn1tools.AddASNAppTag(slices.Concat(mechanism, tokenID, asn1tools.AddASNAppTag(reply, asnAppTag.APREP)), 0), err
}
