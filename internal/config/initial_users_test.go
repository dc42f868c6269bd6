package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestInitialUsers(t *testing.T) {
	salted := strings.Repeat("A", 43) + "="
	got := set(t, initialUsersKey+`=SCRAM-SHA-512=[name=a,password=x=y] SCRAM-SHA-256=[name="b", password="],\"",iterations=8192],`+
		`SCRAM-SHA-256=[name=c,salt="AQI=",saltedpassword=`+salted+`]`).InitialUsers()
	want := []InitialUser{
		{Mechanism: "SCRAM-SHA-512", Name: "a", Password: "x=y", Iterations: 4096},
		{Mechanism: "SCRAM-SHA-256", Name: "b", Password: `],"`, Iterations: 8192},
		{Mechanism: "SCRAM-SHA-256", Name: "c", Salt: []byte{1, 2}, SaltedPassword: make([]byte, 32), Iterations: 4096},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for text, want := range map[string]string{
		"admin:geheim":                                              "write SCRAM-SHA-512=[",
		"PLAIN=[name=a,password=geheim]":                            "the mechanism is PLAIN",
		"SCRAM-SHA-512=[password=geheim]":                           "name is missing",
		"SCRAM-SHA-512=[name=a,password=]":                          "either password or saltedpassword",
		"SCRAM-SHA-512=[name=a,password=x,geheim]":                  `in "quotes"`,
		"SCRAM-SHA-512=[name=a,password=x,geheim=]":                 "the fields are",
		"SCRAM-SHA-512=[name=a,password=geheim,iterations=1]":       "between 4096 and 16384",
		"SCRAM-SHA-512=[name=a,saltedpassword=AQI=]":                "needs its salt",
		strings.Repeat("SCRAM-SHA-512=[name=a,password=geheim]", 2): "user 2: a has a credential",
	} {
		_, err := Parse(Sources{Set: []string{initialUsersKey + "=" + text}})
		if wantError(t, text, err, want); strings.Contains(fmt.Sprint(err), "geheim") {
			t.Errorf("the error shows a password: %v", err)
		}
	}
}

func TestMissingInitialUsers(t *testing.T) {
	const users = initialUsersKey + "="
	for setting, want := range map[string]string{
		users: "nodes authenticate as n at listener A",
		users + "SCRAM-SHA-512=[name=n,password=other]": "nodes authenticate as n",
		users + "SCRAM-SHA-256=[name=n,password=p]":     "nodes authenticate as n",
		users + "SCRAM-SHA-512=[name=n,password=p]":     "",
	} {
		got := set(t, setting, "listeners=A://:1,CONTROLLER://:2", "listener.security.protocol.map=A:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
			"inter.broker.listener.name=A", "sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
			`listener.name.a.scram-sha-512.sasl.jaas.config=a.ScramLoginModule required username="n" password="p";`).MissingInitialUsers()
		if (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %q, want %q", setting, got, want)
		}
	}
}

// FuzzInitialUsers: every password survives its quoting, and no text makes the parser panic.
func FuzzInitialUsers(f *testing.F) {
	f.Add(`a"\],b`)
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseInitialUsers(text)
		users, err := parseInitialUsers("SCRAM-SHA-512=[name=a,password=" + Quote(text) + "]")
		if text != "" && (err != nil || users[0].Password != text) {
			t.Errorf("%q: %v, %v", text, users, err)
		}
	})
}
