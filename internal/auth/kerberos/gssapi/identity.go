package gssapi

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	krb5conf "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/types"

	"ottla/internal/auth/kerberos"
	"ottla/internal/config"
)

// An identity is a login whose files have been read.
type identity struct {
	name    types.PrincipalName
	realm   string
	keys    *keytab.Keytab      // the principal's, the newest first; nil with a ticket cache
	cache   *credentials.CCache // nil with a keytab
	profile kerberos.Profile
	conf    *krb5conf.Config // gokrb5 reorders its KDCs, so one goroutine uses it
}

func (id *identity) String() string { return id.name.PrincipalNameString() + "@" + id.realm }

// user returns what rules make of a principal. Without a default realm, that is id's own.
func (id *identity) user(rules config.KerberosRules, name types.PrincipalName, realm string) (string, error) {
	return rules.User(name.NameString, realm, cmp.Or(id.conf.LibDefaults.DefaultRealm, id.realm))
}

// load reads the files of a login.
func load(l config.KerberosLogin) (id *identity, err error) {
	id = &identity{}
	if id.profile, err = kerberos.ReadProfile(l); err != nil {
		return nil, err
	}
	if id.conf, err = convert(id.profile); err != nil {
		return nil, fmt.Errorf("krb5.conf: %w", err)
	}
	id.name, id.realm = types.ParseSPNString(l.Principal)
	id.realm = cmp.Or(id.realm, id.conf.LibDefaults.DefaultRealm)
	switch {
	case !l.UseKeytab:
		err = id.readCache(l)
	case id.realm == "":
		err = fmt.Errorf("the principal %s has no @REALM, and krb5.conf no default_realm", l.Principal)
	default:
		id.keys, err = id.readKeytab(l)
	}
	return id, err
}

// aes has the encryption types whose session keys sign as RFC 4121 says, the preferred one first.
var aes = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
}

// convert returns what gokrb5 needs of a profile. Its defaults are those of Java.
func convert(p kerberos.Profile) (*krb5conf.Config, error) {
	text := "[libdefaults]\ndns_lookup_kdc = true\n"
	for _, name := range []string{"default_realm", "clockskew", "dns_lookup_kdc", "ticket_lifetime", "udp_preference_limit", "allow_weak_crypto"} {
		if value := p.Default(name); value != "" {
			text += name + " = " + cmp.Or(booleans[strings.ToLower(value)], value) + "\n"
		}
	}
	conf, err := krb5conf.NewFromString(text)
	if err != nil {
		return nil, err
	}
	d := &conf.LibDefaults
	d.PermittedEnctypeIDs = permitted(p.Default("permitted_enctypes"), d.AllowWeakCrypto)
	d.DefaultTGSEnctypeIDs = slices.DeleteFunc(slices.Clone(aes), func(t int32) bool { return !slices.Contains(d.PermittedEnctypeIDs, t) })
	if len(d.DefaultTGSEnctypeIDs) == 0 {
		return nil, errors.New("permitted_enctypes has no type of AES, which ottla needs for session keys")
	}
	for _, r := range p {
		switch {
		case r.Section == "domain_realm" && conf.DomainRealm[r.Name] == "":
			conf.DomainRealm[r.Name] = r.Value
		case r.Section == "realms" && r.Name == "kdc":
			addKDC(conf, r.Subsection, r.Value)
		}
	}
	return conf, nil
}

// booleans has the spellings that MIT takes.
var booleans = map[string]string{"on": "true", "yes": "true", "true": "true", "off": "false", "no": "false", "nil": "false", "false": "false"}

func addKDC(conf *krb5conf.Config, realm, address string) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), "88")
	}
	i := slices.IndexFunc(conf.Realms, func(r krb5conf.Realm) bool { return r.Realm == realm })
	if i < 0 {
		i, conf.Realms = len(conf.Realms), append(conf.Realms, krb5conf.Realm{Realm: realm})
	}
	conf.Realms[i].KDC = append(conf.Realms[i].KDC, address)
}

// permitted reads permitted_enctypes: names and families, of which those after a minus are removed.
func permitted(list string, allowWeak bool) (ids []int32) {
	weak := []int32{etypeID.DES3_CBC_SHA1_KD, etypeID.RC4_HMAC}
	families := map[string][]int32{"default": slices.Concat(aes, weak), "aes": aes, "aes-sha1": aes[:2], "aes-sha2": aes[2:], "des3": weak[:1], "rc4": weak[1:]}
	for _, word := range strings.Fields(strings.ReplaceAll(strings.ToLower(cmp.Or(list, "default")), ",", " ")) {
		name := strings.TrimLeft(word, "+-")
		named, ok := families[name]
		if !ok {
			named = []int32{etypeID.EtypeSupported(name)}
		}
		if ids = slices.DeleteFunc(ids, func(t int32) bool { return slices.Contains(named, t) }); word[0] != '-' {
			ids = append(ids, named...)
		}
	}
	return slices.DeleteFunc(ids, func(t int32) bool { return !allowWeak && slices.Contains(weak, t) })
}

// readKeytab returns the keys of id's principal, the newest first.
func (id *identity) readKeytab(l config.KerberosLogin) (keys *keytab.Keytab, err error) {
	path := cmp.Or(l.Keytab, strings.TrimPrefix(id.profile.Default("default_keytab_name"), "FILE:"), "/etc/krb5.keytab")
	var data []byte
	if l.InlineKeytab != "" {
		path = config.InlineKeytabOption
		data, err = base64.StdEncoding.DecodeString(l.InlineKeytab)
	} else {
		data, err = os.ReadFile(path)
	}
	if err != nil {
		return nil, fmt.Errorf("read the keytab: %w", err)
	}
	defer recoverAs(&err, "the keytab "+path)
	keys = keytab.New()
	if keys.Unmarshal(data) != nil { // its error may quote the keys
		return nil, fmt.Errorf("%s is not a keytab, or is cut short; it is a binary file, which `klist -k` lists", path)
	}
	var others []string
	all := keys.Entries
	keys.Entries = nil
	for _, e := range all {
		if name := e.Principal.String(); name != id.String() {
			others = append(others, name)
		} else if len(keys.Entries) > 0 && e.KVNO > keys.Entries[0].KVNO {
			keys.Entries = slices.Insert(keys.Entries, 0, e)
		} else {
			keys.Entries = append(keys.Entries, e)
		}
	}
	if len(keys.Entries) == 0 {
		slices.Sort(others)
		return nil, fmt.Errorf("the keytab %s has no key of %s; its principals are %q", path, id, slices.Compact(others))
	}
	return keys, nil
}

// readCache reads the ticket cache that kinit has filled, and takes its principal.
func (id *identity) readCache(l config.KerberosLogin) (err error) {
	const remedy = "run kinit with KRB5CCNAME=FILE:PATH, or use a keytab"
	name := cmp.Or(l.TicketCache, os.Getenv("KRB5CCNAME"), id.profile.Default("default_ccache_name"), "/tmp/krb5cc_%{uid}")
	path := strings.ReplaceAll(strings.TrimPrefix(name, "FILE:"), "%{uid}", fmt.Sprint(os.Getuid()))
	if kind, _, ok := strings.Cut(path, ":"); ok && len(kind) > 1 { // one letter is a drive
		return fmt.Errorf("the ticket cache %s is not a file; %s", name, remedy)
	}
	defer recoverAs(&err, "the ticket cache "+path)
	if id.cache, err = credentials.LoadCCache(path); err != nil {
		return fmt.Errorf("read the Kerberos ticket cache: %w; %s", err, remedy)
	}
	wanted := id.String()
	if id.name, id.realm = id.cache.GetClientPrincipalName(), id.cache.GetClientRealm(); l.Principal != "" && id.String() != wanted {
		return fmt.Errorf("the ticket cache %s is that of %s, not of %s; %s", path, id, wanted, remedy)
	}
	return nil
}

// Inline implements kerberos.Library. The result has no other principal's keys.
func (Library) Inline(l config.KerberosLogin) (map[string]string, error) {
	if !l.UseKeytab {
		return nil, errors.New(`a broker cannot renew the tickets of a ticket cache; give the login module useKeyTab=true keyTab="FILE" principal="NAME"`)
	}
	id, err := load(l)
	if err != nil {
		return nil, err
	}
	keys, err := id.keys.Marshal()
	return map[string]string{
		"principal": id.String(), "serviceName": l.Service,
		config.InlineKeytabOption: base64.StdEncoding.EncodeToString(keys), config.InlineKrb5ConfOption: id.profile.String(),
	}, err
}
