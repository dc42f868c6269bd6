package kerberos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/config"
)

func TestReplays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const skew = 5 * time.Minute
		var r Replays
		admit := func(principal, ciphertext string, made time.Time, want error) {
			t.Helper()
			if err := r.Admit(principal, []byte(ciphertext), made, skew); !errors.Is(err, want) {
				t.Fatalf("%s of %s: %v, want %v", ciphertext, principal, err, want)
			}
		}
		began := time.Now()
		ahead := began.Add(skew)
		admit("alice", "first", began, nil)
		admit("alice", "at the same time", began, nil)
		admit("alice", "by a slower clock", began.Add(-time.Minute), nil)
		admit("alice", "first", began, ErrReplay)
		admit("bob", "by a fast clock", ahead, nil)

		for i := range mostRemembered + 1 {
			admit("flood", fmt.Sprint(i), began.Add(time.Duration(i)*time.Microsecond), nil)
		}
		admit("flood", "0", began, ErrReplay)
		admit("carol", "is not harmed", began.Add(-time.Minute), nil)
		if n := len(r.principals["flood"].sorted); n != mostRemembered {
			t.Errorf("%d authenticators are kept", n)
		}

		time.Sleep(2 * skew)
		admit("bob", "by a fast clock", ahead, ErrReplay)
		if len(r.principals) != 1 {
			t.Errorf("%d principals are kept, want only bob", len(r.principals))
		}
	})
}

func TestTickets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errDown := errors.New("the KDC is down")
		fetches, down := 0, false
		tickets := Tickets[int]{Fetch: func(string) (int, time.Time, error) {
			fetches++
			if time.Sleep(5 * time.Second); down {
				return 0, time.Time{}, errDown
			}
			return fetches, time.Now().Add(10 * time.Hour), nil
		}}
		get := func(why string, want int, wantErr error, wait time.Duration) {
			t.Helper()
			began := time.Now()
			if got, err := tickets.Get(t.Context(), "h"); err == nil && got != want || !errors.Is(err, wantErr) || time.Since(began) != wait {
				t.Fatalf("%s: ticket %d, %v after %s; want %d, %v after %s", why, got, err, time.Since(began), want, wantErr, wait)
			}
			tickets.Accepted("h")
		}
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := tickets.Get(impatient, "h"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		get("the fetch of a caller that has left", 1, nil, 4*time.Second)
		time.Sleep(7 * time.Hour)
		get("not due", 1, nil, 0)
		time.Sleep(2 * time.Hour)
		get("due", 1, nil, 0)
		time.Sleep(time.Minute)
		get("renewed", 2, nil, 0)

		_, _ = tickets.Get(t.Context(), "h") // the broker refuses it
		time.Sleep(time.Second)
		get("suspect", 2, nil, 0)
		time.Sleep(time.Minute)
		get("replaced after a refusal", 3, nil, 0)

		down = true
		time.Sleep(9 * time.Hour)
		get("due without a KDC", 3, nil, 0)
		time.Sleep(2 * time.Hour)
		get("expired without a KDC", 0, errDown, 5*time.Second)
		get("at once again", 0, errDown, 0)
		down = false
		time.Sleep(time.Second)
		get("the KDC is back", 6, nil, 5*time.Second)
	})
}

const krb5Conf = `# comment
includedir DIR/conf.d/

[logging]
 default = FILE:/var/log/krb5libs.log
[libdefaults]
	default_realm = A.TEST ; after a value
	dns_canonicalize_hostname = fallback
	qualify_shortname = ""
	v4_name_convert = {
		host = {
			rcmd = host
		}
	}
	default_realm = LATER.TEST
[realms]
 A.TEST =
 {
  kdc = 127.0.0.2
  auth_to_local = RULE:[1:$1](x)s/x/y/
  auth_to_local_names = {
   kdc = root
  }
 }*
[domain_realm]
 .A.test = A.TEST
`

func TestProfile(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"krb5.conf":          "\ufeff" + strings.NewReplacer("DIR", dir, "\n", "\r\n").Replace(krb5Conf),
		"conf.d/realm":       "[realms]\nA.TEST = {\nkdc = 127.0.0.1:750\n}\n",
		"conf.d/old.rpmsave": "[libdefaults]\ndefault_realm = OLD.TEST\n",
		"cycle":              "include " + dir + "/cycle",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	check := func(l config.KerberosLogin, kdcs ...string) Profile {
		t.Helper()
		p, err := ReadProfile(l)
		var got []string
		for _, r := range p {
			if r.Name == "kdc" {
				got = append(got, r.Value)
			}
		}
		if err != nil || p.Default("default_realm") != "A.TEST" || !slices.Equal(got, kdcs) || !slices.Contains(p, Relation{"domain_realm", "", ".a.test", "A.TEST"}) {
			t.Fatalf("%+v: %v, %v", l, p, err)
		}
		return p
	}
	file := filepath.Join(dir, "krb5.conf")
	p := check(config.KerberosLogin{Krb5Conf: file}, "127.0.0.1:750", "127.0.0.2")
	check(config.KerberosLogin{InlineKrb5Conf: p.String()}, "127.0.0.1:750", "127.0.0.2")
	check(config.KerberosLogin{Krb5Conf: file, Realm: "A.TEST", KDCs: "127.0.0.3:89:127.0.0.4"}, "127.0.0.3:89", "127.0.0.4")

	for want, l := range map[string]config.KerberosLogin{
		"no such file":                         {Krb5Conf: file + ".missing"},
		"include is not possible here":         {Krb5Conf: filepath.Join(dir, "cycle")},
		"line 1: include is not possible here": {InlineKrb5Conf: "include " + file},
		"line 2: expected name = value":        {InlineKrb5Conf: "[libdefaults]\ndefault_realm A.TEST"},
		"line 3: } is missing":                 {InlineKrb5Conf: "[realms]\nA.TEST = {\n[domain_realm]"},
	} {
		if _, err := ReadProfile(l); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v, want %q", l, err, want)
		}
	}
}
