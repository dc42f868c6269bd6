package gssapi

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"

	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// These tests stand in for the KDC. `make kerberos` has a real one, and real clients.

const (
	realm    = "A.TEST"
	service  = "kafka/broker.a.test"
	settings = "[libdefaults]\ndefault_realm = A.TEST\ndns_lookup_kdc = false\n"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// keys returns a keytab with one key. It skips the slow derivation from a password.
func keys(t testing.TB, principal string, version uint8, secret byte) *keytab.Keytab {
	k := keytab.New()
	must(t, k.AddEntry(principal, realm, "", time.Now(), version, etypeID.RC4_HMAC))
	k.Entries[0].Key = types.EncryptionKey{KeyType: etypeID.AES256_CTS_HMAC_SHA1_96, KeyValue: slices.Repeat([]byte{secret}, 32)}
	return k
}

func save(t testing.TB, path string, k *keytab.Keytab) {
	data, err := k.Marshal()
	must(t, err)
	must(t, os.WriteFile(path, data, 0o600))
}

func newAcceptor(t testing.TB) (sasl.Mechanism, config.KerberosLogin) {
	l := config.KerberosLogin{Principal: service, UseKeytab: true, Keytab: filepath.Join(t.TempDir(), "keytab"), InlineKrb5Conf: settings}
	save(t, l.Keytab, keys(t, service, 1, 1))
	c, err := config.Parse(config.Sources{})
	must(t, err)
	rules, err := c.Listener("A").KerberosRules()
	must(t, err)
	m, err := Library{}.Acceptor(l, rules, new(kerberos.Replays))
	must(t, err)
	return m, l
}

// A request describes the first token of alice. The zero value is valid.
type request struct {
	keys           *keytab.Keytab // of the KDC
	realm, claimed string         // in the ticket, and in the authenticator
	issued, clock  time.Duration  // from now; a ticket lasts an hour
	mutual         bool
}

func (r request) token(t testing.TB) (*spnego.KRB5Token, types.EncryptionKey) {
	if r.keys == nil {
		r.keys = keys(t, service, 1, 1)
	}
	entry, alice, from := r.keys.Entries[0], types.NewPrincipalName(1, "alice"), time.Now().UTC().Add(r.issued)
	ticket, key, err := messages.NewTicket(alice, cmp.Or(r.realm, realm), types.PrincipalName{NameString: entry.Principal.Components}, realm,
		types.NewKrbFlags(), r.keys, entry.Key.KeyType, int(entry.KVNO), from, from, from.Add(time.Hour), from.Add(time.Hour))
	must(t, err)
	token, err := spnego.NewKRB5TokenAPREQ(&client.Client{Credentials: credentials.New("alice", realm)}, ticket, key, nil, nil)
	must(t, err)
	a, err := types.NewAuthenticator(cmp.Or(r.claimed, r.realm, realm), alice)
	must(t, err)
	a.CTime = a.CTime.Add(r.clock)
	token.APReq, err = messages.NewAPReq(ticket, key, a)
	must(t, err)
	if r.mutual {
		token.APReq.APOptions = asn1.BitString{Bytes: []byte{0x20, 0, 0, 0}, BitLength: 32}
	}
	return &token, key
}

// authenticate runs an exchange, and returns the user or the error.
func authenticate(t *testing.T, m sasl.Mechanism, token *spnego.KRB5Token, key types.EncryptionKey) string {
	t.Helper()
	message, err := token.Marshal()
	must(t, err)
	e := m()
	response, who, err := e.Step(t.Context(), message)
	if err != nil {
		return err.Error()
	}
	if wantsReply(&token.APReq) {
		var reply spnego.KRB5Token
		must(t, reply.Unmarshal(response))
		_, err := crypto.DecryptEncPart(reply.APRep.EncPart, key, keyusage.AP_REP_ENCPART)
		must(t, err)
		response, who, err = e.Step(t.Context(), nil)
		must(t, err)
	}
	if must(t, asAcceptor.verifyLayer(key, response)); who != nil {
		t.Fatal("the client is in before it has shown the session key")
	}
	choice, err := asInitiator.signLayer(key, 0)
	must(t, err)
	_, who, err = e.Step(t.Context(), choice)
	must(t, err)
	return "user " + who.User
}

func TestAcceptor(t *testing.T) {
	m, _ := newAcceptor(t)
	weak := keytab.New()
	must(t, weak.AddEntry(service, realm, "password", time.Now(), 1, etypeID.RC4_HMAC))
	for _, test := range []struct {
		request
		want string
	}{
		{request{}, "user alice"},
		{request{mutual: true}, "user alice"},
		{request{clock: 4 * time.Minute, issued: -63 * time.Minute}, "user alice"},
		{request{keys: keys(t, "kafka/alias.a.test", 7, 1)}, "user alice"},
		{request{clock: 6 * time.Minute}, "alice@A.TEST: the clock skew is too great"},
		{request{clock: -6 * time.Minute}, "the clock skew is too great"},
		{request{issued: -66 * time.Minute}, "alice@A.TEST: the ticket expired at"},
		{request{issued: 6 * time.Minute}, "the ticket is not valid yet"},
		{request{keys: keys(t, "http/broker.a.test", 1, 2)}, `the ticket is for the service "http/broker.a.test@A.TEST"`},
		{request{keys: keys(t, service, 2, 2)}, "has key version 2 and encryption type 18; the newest version in the keytab is 1"},
		{request{keys: weak}, "the ticket has the encryption type 23"},
		{request{realm: "B.TEST"}, "no rule of sasl.kerberos.principal.to.local.rules applies to alice@B.TEST"},
		{request{realm: "B.TEST", claimed: realm}, "alice@B.TEST: the authenticator does not belong to the ticket"},
	} {
		token, key := test.token(t)
		if got := authenticate(t, m, token, key); !strings.Contains(got, test.want) {
			t.Errorf("%+v: %s, want %q", test.request, got, test.want)
		}
	}
}

func TestReplay(t *testing.T) {
	m, _ := newAcceptor(t)
	token, key := request{}.token(t)
	for i, want := range []string{"user alice", "is a replay", "is a replay"} {
		if i == 2 { // that name is not signed
			token.APReq.Ticket.SName.NameString = []string{"kafka", "alias.a.test"}
		}
		if got := authenticate(t, m, token, key); !strings.Contains(got, want) {
			t.Errorf("use %d: %s, want %q", i+1, got, want)
		}
	}
}

func TestChoiceNeedsTheSessionKey(t *testing.T) {
	_, key := request{}.token(t)
	_, other := request{}.token(t)
	sign := func(r role, key types.EncryptionKey) []byte {
		token, err := r.signLayer(key, 0)
		must(t, err)
		return token
	}
	choice := sign(asInitiator, key)
	rotated := slices.Concat(choice[:6], []byte{0, 12}, choice[8:16], choice[20:], choice[16:20])
	for i, message := range [][]byte{choice, rotated, sign(asInitiator, other), sign(asAcceptor, key), choice[:20], nil} {
		_, who, err := (&exchange{user: "alice", key: key, offered: true}).Step(t.Context(), message)
		if valid := i < 2; (who != nil) != valid || (err == nil) != valid {
			t.Errorf("message %d: %v, %v", i, who, err)
		}
	}
}

func TestNewKeytab(t *testing.T) {
	m, l := newAcceptor(t)
	old, next := keys(t, service, 1, 1), keys(t, service, 2, 2)
	try := func(k *keytab.Keytab, want string) {
		t.Helper()
		token, key := request{keys: k}.token(t)
		if got := authenticate(t, m, token, key); !strings.Contains(got, want) || strings.Contains(got, "\x02\x02") {
			t.Errorf("version %d: %q, want %q", k.Entries[0].KVNO, got, want)
		}
	}
	save(t, l.Keytab, next)
	must(t, os.Truncate(l.Keytab, 70))
	try(old, "user alice")
	try(next, "is cut short")
	save(t, l.Keytab, next)
	try(next, "user alice")
	try(old, "no key of")
}

func TestInline(t *testing.T) {
	m, l := newAcceptor(t)
	shared := keys(t, "alice", 1, 3)
	shared.Entries = append(shared.Entries, keys(t, "bob", 1, 4).Entries...)
	l.Principal, l.Keytab = "alice", l.Keytab+".client"
	save(t, l.Keytab, shared)
	options, err := Library{}.Inline(l)
	must(t, err)
	must(t, os.Remove(l.Keytab))
	l, err = config.SystemProperties{}.KerberosLogin(options, "")
	must(t, err)
	made, err := Library{}.Initiator(l)
	must(t, err)
	l.Principal = "bob"
	if _, err := load(l); !strings.Contains(fmt.Sprint(err), "has no key of bob@A.TEST") {
		t.Errorf("another principal's key: %v", err)
	}

	i := made.(*initiator)
	i.Fetch = func(string) (ticket, time.Time, error) {
		token, key := request{}.token(t)
		return ticket{token.APReq.Ticket, key, credentials.New("alice", realm)}, time.Now().Add(time.Hour), nil
	}
	for range 2 { // one ticket serves many connections
		session, message, err := i.Authenticate(t.Context(), "broker.a.test:9092")
		must(t, err)
		e := m()
		offer, _, err := e.Step(t.Context(), message)
		must(t, err)
		done, choice, err := session.Challenge(offer)
		must(t, err)
		if _, who, err := e.Step(t.Context(), choice); err != nil || !done || who.User != "alice" {
			t.Errorf("%+v, %v", who, err)
		}
	}
}

func TestPermittedEnctypes(t *testing.T) {
	for list, want := range map[string][]int32{
		"": aes, "DEFAULT -aes-sha1": {20, 19}, "aes256-cts,camellia256-cts-cmac, rc4-hmac": {18, 0}, "aes -aes128-cts-hmac-sha1-96": {18, 20, 19},
	} {
		if got := permitted(list, false); !slices.Equal(got, want) {
			t.Errorf("%q: %v, want %v", list, got, want)
		}
	}
}

// FuzzAcceptor: no token gets a stranger in, or ends the process.
func FuzzAcceptor(f *testing.F) {
	m, _ := newAcceptor(f)
	token, _ := request{mutual: true}.token(f)
	message, err := token.Marshal()
	must(f, err)
	f.Add(message)
	f.Fuzz(func(t *testing.T, message []byte) {
		e := m()
		for range 3 {
			if _, who, err := e.Step(t.Context(), message); who != nil {
				t.Fatalf("%+v has authenticated", who)
			} else if err != nil {
				return
			}
		}
	})
}

// FuzzSettings: a mirror's client chooses the keytab and the krb5.conf that a broker reads.
func FuzzSettings(f *testing.F) {
	_, l := newAcceptor(f)
	options, err := Library{}.Inline(l)
	must(f, err)
	f.Add(options[config.InlineKeytabOption], settings+"clockskew = 1d2h\npermitted_enctypes = aes\n[realms]\nA.TEST = {\nkdc = [::1]\n}\n")
	f.Fuzz(func(_ *testing.T, keytab, conf string) {
		_, _ = load(config.KerberosLogin{Principal: service, UseKeytab: true, InlineKeytab: keytab + "\n", InlineKrb5Conf: conf + "\n"})
	})
}
