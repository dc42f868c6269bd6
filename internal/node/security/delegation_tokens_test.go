package security_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/node/security"
	"ottla/test/testnode"
)

// TestTokenOfNoUser: the ACLs about User:admin say nothing about who may make a token for
// Other:admin. So that token must not let anybody in as the user.
func TestTokenOfNoUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{security.TokenSecret: "s"})
		defer b.Close()
		ctx := auth.With(t.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: "eve"}, Host: "10.0.0.1"})
		for kind, want := range map[string]bool{auth.UserType: true, "Other": false} {
			req := &kmsg.CreateDelegationTokenRequest{Version: 3, OwnerPrincipalType: &kind, OwnerPrincipalName: kmsg.StringPtr("admin")}
			made := b.Broker().Forwarder().Forward(ctx, req).(*kmsg.CreateDelegationTokenResponse)
			synctest.Wait()
			if token, in := security.TokenCredential(b.ConsoleUsers().Authenticator(), sasl.SCRAMSHA256)(made.TokenID); in != want {
				t.Errorf("a token for %s:admin (error %d) lets in the user %q", kind, made.ErrorCode, token.Owner)
			}
		}
	})
}

// TestTokensOfManyOwners: everybody who has logged in may ask. The work must not be that of each
// owner in the request times each token.
func TestTokensOfManyOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{security.TokenSecret: "s"})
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
			found = len(b.ConsoleUsers().Authorizer().DescribeTokens(testnode.As(t, "eve"), req).TokenDetails)
		})
		if found != tokens || allocations > tokens*owners/2 {
			t.Errorf("%d of %d tokens are found, with %v allocations", found, tokens, allocations)
		}
	})
}
