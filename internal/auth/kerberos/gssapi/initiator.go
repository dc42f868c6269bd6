package gssapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	gss "github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"
	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// An initiator gets each service ticket by a new login, for which it reads its files again. So it
// takes up a new keytab or another kinit, and shares no gokrb5 client, which is not safe for that.
type initiator struct {
	kerberos.Tickets[ticket]
	login config.KerberosLogin
	id    *identity // as it was at first
}

// A ticket is one with its session key and its client.
type ticket struct {
	messages.Ticket
	key    types.EncryptionKey
	client *credentials.Credentials
}

// Initiator implements kerberos.Library.
func (Library) Initiator(l config.KerberosLogin) (kerberos.Initiator, error) {
	id, err := load(l)
	if err != nil {
		return nil, err
	}
	i := &initiator{login: l, id: id}
	i.Fetch = i.fetch
	return i, nil
}

func (*initiator) Name() string { return sasl.GSSAPI }

func (i *initiator) User(rules config.KerberosRules) (string, error) {
	return i.id.user(rules, i.id.name, i.id.realm)
}

func (i *initiator) Authenticate(ctx context.Context, address string) (kafka.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	t, err := i.Get(ctx, host)
	if err != nil {
		return nil, nil, err
	}
	token, err := spnego.NewKRB5TokenAPREQ(&client.Client{Credentials: t.client}, t.Ticket, t.key, []int{gss.ContextFlagInteg, gss.ContextFlagConf}, nil)
	if err != nil {
		return nil, nil, err
	}
	request, err := token.Marshal()
	return session{i, host, t.key}, request, err
}

// A session awaits the broker's offer. Its signature shows that the broker has opened the ticket.
type session struct {
	initiator *initiator
	host      string
	key       types.EncryptionKey
}

func (s session) Challenge(offer []byte) (done bool, choice []byte, err error) {
	if err := asAcceptor.verifyLayer(s.key, offer); err != nil {
		return false, nil, err
	}
	s.initiator.Accepted(s.host)
	choice, err = asInitiator.signLayer(s.key, 0) // the request has asked for no check of the sequence
	return true, choice, err
}

// fetch gets the ticket for the broker at a host.
func (i *initiator) fetch(host string) (t ticket, expires time.Time, err error) {
	defer recoverAs(&err, "the KDC's response")
	id, err := load(i.login)
	if err != nil {
		return t, expires, err
	}
	host = id.canonical(host)
	kdc, t, err := id.logIn()
	if err != nil {
		return t, expires, fmt.Errorf("log in to Kerberos as %s: %w", id, err)
	}
	defer kdc.Destroy() // a referral starts a goroutine
	ask := func(realm string, service ...string) error {
		name := types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: service}
		_, reply, err := kdc.TGSREQGenerateAndExchange(name, realm, t.Ticket, t.key, false)
		if err != nil {
			return fmt.Errorf("get a Kerberos ticket for %s@%s: %w", name.PrincipalNameString(), realm, err)
		}
		t.Ticket, t.key, expires = reply.Ticket, reply.DecryptedEncPart.Key, reply.DecryptedEncPart.EndTime
		return nil
	}
	realm := cmp.Or(id.conf.ResolveRealm(host), id.realm)
	if realm != id.realm {
		err = ask(id.realm, "krbtgt", realm)
	}
	if err == nil {
		err = ask(realm, i.login.Service, host)
	}
	return t, expires, err
}

// logIn returns a client of the KDC, and a ticket-granting ticket.
func (id *identity) logIn() (kdc *client.Client, tgt ticket, err error) {
	tgt.client = credentials.NewFromPrincipalName(id.name, id.realm)
	d := &id.conf.LibDefaults
	if id.cache != nil {
		cached, ok := id.cache.GetEntry(types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+id.realm))
		if !ok || time.Now().After(cached.EndTime) {
			return nil, tgt, errors.New("the ticket cache has no valid ticket; run kinit")
		}
		tgt.key = cached.Key
		return client.NewWithPassword(id.name.PrincipalNameString(), id.realm, "", id.conf), tgt, tgt.Unmarshal(cached.Ticket)
	}
	// The KDC has only the newest keys, and may use any type that the request lists.
	all := id.keys.Entries
	id.keys.Entries, d.DefaultTktEnctypeIDs = nil, nil
	for _, e := range all {
		if e.KVNO == all[0].KVNO && slices.Contains(d.PermittedEnctypeIDs, e.Key.KeyType) {
			id.keys.Entries, d.DefaultTktEnctypeIDs = append(id.keys.Entries, e), append(d.DefaultTktEnctypeIDs, e.Key.KeyType)
		}
	}
	if len(id.keys.Entries) == 0 {
		return nil, tgt, errors.New("the keytab's newest keys have no encryption type that krb5.conf permits; create it again with AES")
	}
	// Active Directory does not negotiate FAST.
	kdc = client.NewWithKeytab(id.name.PrincipalNameString(), id.realm, id.keys, id.conf, client.DisablePAFXFAST(true))
	request, err := messages.NewASReqForTGT(id.realm, id.conf, id.name)
	if err != nil {
		return nil, tgt, err
	}
	reply, err := kdc.ASExchange(id.realm, request, 0)
	tgt.Ticket, tgt.key = reply.Ticket, reply.DecryptedEncPart.Key
	return kdc, tgt, err
}

// canonical returns a host as it stands in its service's principal. As in Java, an address gets
// its name, and a short name its domain unless krb5.conf forbids that.
func (id *identity) canonical(host string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	plain := func(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
	host = plain(host)
	if _, err := netip.ParseAddr(host); err == nil {
		if names, _ := net.DefaultResolver.LookupAddr(ctx, host); len(names) > 0 {
			return plain(names[0])
		}
	} else if !strings.Contains(host, ".") && booleans[strings.ToLower(id.profile.Default("dns_canonicalize_hostname"))] != "false" {
		if name, _ := net.DefaultResolver.LookupCNAME(ctx, host); strings.HasPrefix(plain(name), host+".") {
			return plain(name)
		}
	}
	return host // also if a look-up fails: the KDC then says whether it knows the name
}
