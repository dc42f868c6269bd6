package node_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/node"
	"ottla/test/testnode"
)

// beginLogin begins an authentication by a mechanism of the node's sasl.enabled.mechanisms.
func beginLogin(b *node.Node, mechanism string) sasl.Exchange {
	return b.Authenticator().Logins(config.Endpoint{Name: "CLIENTS", SecurityProtocol: "SASL_PLAINTEXT"}).Mechanisms()[mechanism]()
}

// TestMadeUpSalt: a stranger has no other way to the salt of a user who does not exist. Else it
// could compare the two, and know which users do.
func TestMadeUpSalt(t *testing.T) {
	salt := func(b *node.Node, extension string) string {
		answer, _, err := beginLogin(b, sasl.SCRAMSHA256).Step(t.Context(), []byte("n,,n=nobody,r=x"+extension))
		if err != nil {
			t.Fatal(err)
		}
		_, salt, _ := strings.Cut(string(answer), ",s=")
		return salt
	}
	disk, settings := testnode.NewDisk(t), map[string]string{"ottla.cluster.id": "q1Zr9a_tRk2xWb0hK3m7Ag", "sasl.enabled.mechanisms": sasl.SCRAMSHA256}
	var first string
	t.Run("before a restart", func(t *testing.T) { first = salt(testnode.Start(t, disk, settings), "") })
	b := testnode.Start(t, disk, settings)
	if salt(b, "") != first {
		t.Error("a restart changes the salt")
	}
	if salt(b, ",tokenauth=true") == first {
		t.Error("a token of that name has the same salt")
	}
	if salt(testnode.Start(t, testnode.NewDisk(t), settings), "") == first {
		t.Error("the salt follows from the cluster's id")
	}
}

// TestSaltOfNewUser: the users whom ottla makes have salts that look like the made-up ones.
func TestSaltOfNewUser(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr("")))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := admin.New(cl, testnode.Timeout).SetPassword(t.Context(), "alice", "a"); err != nil {
		t.Fatal(err)
	}
	testnode.Dial(t, b).CreateTopic("t", 1) // then the broker knows what came before, too
	for number, mechanism := range metadata.ScramMechanisms {
		r := b.View().Image().ScramCredential(metadata.ScramUser{Name: "alice", Mechanism: number})
		if r == nil {
			t.Fatalf("%s: no credential", mechanism)
		}
		c := sasl.ScramCredential{Salt: r.Salt, StoredKey: r.StoredKey, ServerKey: r.ServerKey, Iterations: int(r.Iterations)}
		if fits := c.Fits(mechanism, "a"); !fits || !regexp.MustCompile(`^[0-9a-z]+$`).Match(c.Salt) {
			t.Errorf("%s: the salt is %q; the password fits: %t", mechanism, c.Salt, fits)
		}
	}
}

// TestMadeUpIterations: a stranger hears how often a password is hashed. Where users have another
// number than the default, so has one who does not exist.
func TestMadeUpIterations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, dial := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"sasl.enabled.mechanisms": sasl.SCRAMSHA512})
		defer b.Close()
		testnode.Ask[*kmsg.AlterUserSCRAMCredentialsResponse](dial(), &kmsg.AlterUserSCRAMCredentialsRequest{
			Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				{Name: "alice", Mechanism: 2, Iterations: 8192, Salt: []byte("salt"), SaltedPassword: make([]byte, 64)},
			},
		})
		synctest.Wait()
		for first, want := range map[string]string{"n=alice,r=x": "8192", "n=nobody,r=x": "8192", "n=nobody,r=x,tokenauth=true": "4096"} {
			if answer, _, err := beginLogin(b, sasl.SCRAMSHA512).Step(t.Context(), []byte("n,,"+first)); !strings.HasSuffix(string(answer), ",i="+want) {
				t.Errorf("%s is answered with %s, %v; want %s iterations", first, answer, err, want)
			}
		}
	})
}
