package security

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Delegation tokens (KIP-48): who may request them, and whom they authenticate. The controller
// creates them.

const tokenSecret = "delegation.token.secret.key"

// mayUseTokens reports whether the session may ask about tokens: it is known who its client is, and
// not by a token. Source: KafkaApis.allowTokenRequests.
func (a *Authorizer) mayUseTokens(ctx context.Context) bool {
	s := auth.From(ctx)
	return a.view.Static.SecurityProtocol(s.Listener) != "PLAINTEXT" && s.Principal != auth.Anonymous && !s.ByToken
}

// RefuseTokenRequest returns the answer to a request to make, renew or end a token, if the sender
// may not ask for that; else nil. A token for another user needs the right to make tokens for that
// one.
func (a *Authorizer) RefuseTokenRequest(ctx context.Context, req kmsg.Request) kmsg.Response {
	if !a.mayUseTokens(ctx) {
		return protocol.ErrorAnswer(req, kerr.DelegationTokenRequestNotAllowed.Code)
	}
	create, ok := req.(*kmsg.CreateDelegationTokenRequest)
	if !ok || create.OwnerPrincipalName == nil || *create.OwnerPrincipalName == "" || create.OwnerPrincipalType == nil {
		return nil
	}
	owner := auth.Principal{Type: *create.OwnerPrincipalType, Name: *create.OwnerPrincipalName}
	if owner != auth.From(ctx).Principal && !a.Allows(ctx, auth.CreateTokens, auth.User, owner.String()) {
		return protocol.ErrorAnswer(req, kerr.DelegationTokenAuthorizationFailed.Code)
	}
	return nil
}

// DescribeTokens lists the tokens of some owners, or of all, that the client may see: its
// own, those that it may renew, and those that it has the right to describe.
func (a *Authorizer) DescribeTokens(ctx context.Context, req *kmsg.DescribeDelegationTokenRequest) *kmsg.DescribeDelegationTokenResponse {
	resp := req.ResponseKind().(*kmsg.DescribeDelegationTokenResponse)
	resp.TokenDetails = []kmsg.DescribeDelegationTokenResponseTokenDetail{}
	secret := a.view.Config().String(tokenSecret)
	switch {
	case !a.mayUseTokens(ctx):
		resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
		return resp
	case secret == "":
		resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
		return resp
	}
	asker := auth.From(ctx).Principal.String()
	owners := map[string]bool{}
	for _, o := range req.Owners {
		owners[o.PrincipalType+":"+o.PrincipalName] = true
	}
	for t := range a.view.Image().DelegationTokens() {
		wanted := req.Owners == nil || owners[t.Owner]
		if wanted && (t.Owner == asker || t.Requester == asker || slices.Contains(t.Renewers, asker) ||
			a.Allows(ctx, auth.Describe, auth.DelegationToken, t.TokenID) || a.Allows(ctx, auth.DescribeTokens, auth.User, t.Owner)) {
			resp.TokenDetails = append(resp.TokenDetails, tokenDetail(t, secret))
		}
	}
	return resp
}

func tokenDetail(t *records.DelegationTokenRecord, secret string) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	d.PrincipalType, d.PrincipalName, _ = strings.Cut(t.Owner, ":")
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	d.IssueTimestamp, d.ExpiryTimestamp, d.MaxTimestamp = t.IssueTimestamp, t.ExpirationTimestamp, t.MaxTimestamp
	d.TokenID, d.HMAC = t.TokenID, sasl.TokenHMAC(secret, t.TokenID)
	for _, renewer := range t.Renewers {
		r := kmsg.NewDescribeDelegationTokenResponseTokenDetailRenewer()
		r.PrincipalType, r.PrincipalName, _ = strings.Cut(renewer, ":")
		d.Renewers = append(d.Renewers, r)
	}
	return d
}

// tokenCredential returns a function that looks up whom a token lets in. Its signature is the
// password.
func (a *Authenticator) tokenCredential(mechanism string) func(id string) (sasl.Token, bool) {
	return func(id string) (sasl.Token, bool) {
		secret, t := a.view.Config().String(tokenSecret), a.view.Image().DelegationToken(id)
		if secret == "" || t == nil {
			return sasl.Token{}, false
		}
		// The ACLs about User:admin did not decide who may have a token for Other:admin.
		owner, isUser := strings.CutPrefix(t.Owner, auth.UserType+":")
		expires := tokenExpiry(t)
		if !isUser || !time.Now().Before(expires) {
			return sasl.Token{}, false
		}
		c, err := sasl.Hash(mechanism, base64.StdEncoding.EncodeToString(sasl.TokenHMAC(secret, id)))
		if err != nil {
			a.logger.Error("authentication by a delegation token failed: there is no random salt", "error", err)
			return sasl.Token{}, false
		}
		return sasl.Token{ScramCredential: c, Owner: owner, Groups: a.tokenGroups(id), Expires: expires}, true
	}
}
