//go:build kerberos && linux

package kerberos

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ottla/test/testenv"
)

// The KDC serves two realms. The brokers are in the first, which trusts the second.
const (
	realm   = "OTTLA.TEST"
	partner = "PARTNER.TEST"
)

// A kdc is MIT's KDC on the loopback address. Its krb5.conf rules out every look-up in the DNS.
type kdc struct {
	t       *testing.T
	dir     string
	conf    string // the path of krb5.conf
	process *process
}

const krb5Conf = `includedir %[1]s/krb5.conf.d

[libdefaults]
  default_realm = OTTLA.TEST
  dns_lookup_kdc = false
  dns_lookup_realm = false
  dns_uri_lookup = false
  dns_canonicalize_hostname = false
  rdns = false
  qualify_shortname = ""
  clockskew = %[2]d
  permitted_enctypes = %[3]s

[domain_realm]
  localhost = OTTLA.TEST
`

const realmsConf = `[realms]
  OTTLA.TEST = {
    kdc = 127.0.0.1:%[1]d
  }
  PARTNER.TEST = {
    kdc = 127.0.0.1:%[1]d
  }
`

const kdcConf = `[kdcdefaults]
  kdc_listen = 127.0.0.1:%[1]d
  kdc_tcp_listen = 127.0.0.1:%[1]d
[logging]
  default = STDERR
[dbmodules]
  db_module_dir = %[2]s/krb5/plugins/kdb
[realms]
`

const kdcRealm = `  %[1]s = {
    database_name = %[2]s/%[1]s.db
    key_stash_file = %[2]s/%[1]s.stash
    supported_enctypes = %[3]s:normal
    default_principal_flags = +preauth
  }
`

// startKDC starts a KDC whose keys have one encryption type. skew is clockskew, in seconds.
func startKDC(t *testing.T, enctype string, skew int) *kdc {
	ports, err := testenv.FreePorts(1)
	must(t, err)
	k := &kdc{t: t, dir: t.TempDir()}
	k.conf = write(t, k.path("krb5.conf"), fmt.Sprintf(krb5Conf, k.dir, skew, enctype))
	write(t, k.path("krb5.conf.d/realms"), fmt.Sprintf(realmsConf, ports[0]))
	write(t, k.path("kdc.conf"), fmt.Sprintf(kdcConf, ports[0], libraries)+
		fmt.Sprintf(kdcRealm, realm, k.dir, enctype)+fmt.Sprintf(kdcRealm, partner, k.dir, enctype)+
		"[libdefaults]\n  permitted_enctypes = aes256-cts "+enctype+"\n") // the master key is aes256-cts
	for _, r := range []string{realm, partner} {
		succeed(t, k.command("usr/sbin/kdb5_util", "-r", r, "-P", "master", "create", "-s"))
		k.admin(r, "addprinc -pw trust krbtgt/"+realm+"@"+partner)
	}
	for _, principal := range []string{"kafka/localhost@" + realm, "other/localhost@" + realm, "alice@" + realm, "bob@" + realm, "Carol@" + partner} {
		_, r, _ := strings.Cut(principal, "@")
		k.admin(r, "addprinc -randkey "+principal)
		k.admin(r, "ktadd -k "+k.keytab(principal)+" "+principal)
	}
	k.start()
	return k
}

func (k *kdc) start() {
	k.process = start(k.t, k.command("usr/sbin/krb5kdc", "-n", "-r", realm, "-r", partner))
	k.process.awaitLog("commencing operation")
}

func (k *kdc) path(name string) string { return filepath.Join(k.dir, name) }

// keytab returns the path of a principal's keytab.
func (k *kdc) keytab(principal string) string {
	return k.path(principal[:strings.IndexAny(principal+"@", "/@")] + ".keytab")
}

// admin runs a request of kadmin.
func (k *kdc) admin(realm, request string) {
	k.t.Helper()
	succeed(k.t, k.command("usr/sbin/kadmin.local", append([]string{"-r", realm}, strings.Fields(request)...)...))
}

// kinit returns the variable that names a new ticket cache of a principal.
func (k *kdc) kinit(principal string, flags ...string) string {
	k.t.Helper()
	cache := "FILE:" + filepath.Join(k.t.TempDir(), "tickets")
	succeed(k.t, k.command("usr/bin/kinit", append(flags, "-c", cache, "-kt", k.keytab(principal), principal)...))
	return "KRB5CCNAME=" + cache
}

// command returns a command of the unpacked packages, for this KDC.
func (k *kdc) command(program string, args ...string) *exec.Cmd {
	return with(exec.Command(filepath.Join(debian, program), args...), "KRB5_CONFIG="+k.conf, "KRB5_KDC_PROFILE="+k.path("kdc.conf"),
		"LD_LIBRARY_PATH="+libraries, "SASL_PATH="+libraries+"/sasl2")
}

// module returns the login module of a principal, as Kafka's documentation has it.
func (k *kdc) module(principal string) string {
	return fmt.Sprintf(`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="%s" principal="%s";`,
		k.keytab(principal), principal)
}

// properties returns the path of a principal's client properties.
func (k *kdc) properties(principal string) string {
	return write(k.t, k.keytab(principal)+".properties",
		"security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.jaas.config="+k.module(principal)+"\n")
}
