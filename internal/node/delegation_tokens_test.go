package node_test

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/node"
	"ottla/test/testnode"
)

var withTokens = map[string]string{"delegation.token.secret.key": "s", "sasl.enabled.mechanisms": sasl.SCRAMSHA256}

func logInByToken(t *testing.T, b *node.Node, token *kmsg.CreateDelegationTokenResponse) (*sasl.Identity, error) {
	credentials := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	client, message, err := credentials.AsSha256Mechanism().Authenticate(t.Context(), "")
	server := beginLogin(b, sasl.SCRAMSHA256)
	for err == nil {
		var who *sasl.Identity
		if message, who, err = server.Step(t.Context(), message); who != nil || err != nil {
			return who, err
		}
		_, message, err = client.Challenge(message)
	}
	return nil, err
}

// TestTokenOfNoUser: the ACLs about User:admin say nothing about who may make a token for
// Other:admin. So that token must not let anybody in as the user.
func TestTokenOfNoUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := testnode.StartInBubble(t, testnode.NewDisk(t), withTokens)
		defer b.Close()
		ctx := auth.With(t.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: "eve"}, Host: "10.0.0.1"})
		for kind, want := range map[string]bool{auth.UserType: true, "Other": false} {
			req := &kmsg.CreateDelegationTokenRequest{Version: 3, OwnerPrincipalType: &kind, OwnerPrincipalName: kmsg.StringPtr("admin")}
			made := b.Broker().Forwarder().Forward(ctx, req).(*kmsg.CreateDelegationTokenResponse)
			synctest.Wait()
			if who, err := logInByToken(t, b, made); (who != nil) != want {
				t.Errorf("a token for %s:admin (error %d) lets in %+v: %v", kind, made.ErrorCode, who, err)
			}
		}
	})
}

// TestTokensOfManyOwners: everybody who has logged in may ask. The work must not be that of each
// owner in the request times each token.
func TestTokensOfManyOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := testnode.StartInBubble(t, testnode.NewDisk(t), withTokens)
		defer b.Close()
		const tokens, owners = 20, 1000
		for range tokens {
			b.Broker().Forwarder().Forward(testnode.As(t, "eve"), &kmsg.CreateDelegationTokenRequest{Version: 3})
		}
		synctest.Wait()
		type owner = kmsg.DescribeDelegationTokenRequestOwner
		req := &kmsg.DescribeDelegationTokenRequest{Version: 3}
		req.Owners = slices.Repeat([]owner{{PrincipalType: auth.UserType, PrincipalName: strings.Repeat("x", 100)}}, owners)
		req.Owners = append(req.Owners, owner{PrincipalType: auth.UserType, PrincipalName: "eve"})
		found := 0
		allocations := testing.AllocsPerRun(1, func() {
			found = len(b.Authorizer().DescribeTokens(testnode.As(t, "eve"), req).TokenDetails)
		})
		if found != tokens || allocations > tokens*owners/2 {
			t.Errorf("%d of %d tokens are found, with %v allocations", found, tokens, allocations)
		}
	})
}
