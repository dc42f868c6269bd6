package controller

import (
	"crypto/hmac"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// Delegation tokens (KIP-48) are made, renewed and ended here. The metadata has all of a token but
// its signature, for which each node has the secret. Source: Kafka's DelegationTokenControlManager.

const tokenSecret = "delegation.token.secret.key"

func (t *turn) createDelegationToken(req *kmsg.CreateDelegationTokenRequest) answer {
	resp := req.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
	owner := t.asker
	if req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" && req.OwnerPrincipalType != nil {
		owner = auth.Principal{Type: *req.OwnerPrincipalType, Name: *req.OwnerPrincipalName}
	}
	resp.PrincipalType, resp.PrincipalName = owner.Type, owner.Name
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = t.asker.Type, t.asker.Name
	resp.HMAC = []byte{}
	if err := t.tokensEnabled(); err != nil {
		resp.ErrorCode = err.Code
		return reply(resp)
	}
	r := &records.DelegationTokenRecord{Owner: owner.String(), Requester: t.asker.String(), Renewers: []string{}, TokenID: t.newID().String()}
	for _, renewer := range req.Renewers {
		if renewer.PrincipalType != auth.UserType {
			resp.ErrorCode = kerr.InvalidPrincipalType.Code
			return reply(resp)
		}
		r.Renewers = append(r.Renewers, auth.Principal{Type: renewer.PrincipalType, Name: renewer.PrincipalName}.String())
	}
	if slices.ContainsFunc(append([]string{r.Owner, r.Requester}, r.Renewers...), func(name string) bool { return len(name) > math.MaxInt16 }) {
		resp.ErrorCode = kerr.InvalidRequest.Code // Apache's nodes could not read the record
		return reply(resp)
	}
	r.IssueTimestamp = t.now.UnixMilli()
	r.MaxTimestamp = t.now.Add(lifetime(req.MaxLifetimeMillis, t.config.Duration("delegation.token.max.lifetime.ms"))).UnixMilli()
	r.ExpirationTimestamp = min(r.MaxTimestamp, t.now.Add(t.config.Duration("delegation.token.expiry.time.ms")).UnixMilli())
	if err := t.addToken(r); err != nil {
		resp.ErrorCode, _ = codeOf(err)
		return reply(resp)
	}
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = r.IssueTimestamp, r.ExpirationTimestamp, r.MaxTimestamp
	resp.TokenID, resp.HMAC = r.TokenID, sasl.TokenHMAC(t.config.String(tokenSecret), r.TokenID)
	return reply(resp)
}

// addToken emits a token if it fits into its requester's share of the memory for users. Expired
// tokens make room for it.
func (t *turn) addToken(r *records.DelegationTokenRecord) error {
	pool := metadata.Pool{Kind: capacity.Users}
	if _, limit := t.limitOf(pool); t.image().Used(pool) > limit/2 {
		t.dropExpiredTokens()
	}
	return t.withinShare(capacity.Claim{Principal: r.Requester}, func() { t.emitToken(r) })
}

// lifetime returns a time that was asked for, in milliseconds, or the longest if that is less or
// none was.
func lifetime(millis int64, longest time.Duration) time.Duration {
	if millis <= 0 || millis > longest.Milliseconds() {
		return longest
	}
	return time.Duration(millis) * time.Millisecond
}

func (t *turn) tokensEnabled() *kerr.Error {
	if t.config.String(tokenSecret) == "" {
		return kerr.DelegationTokenAuthDisabled
	}
	if _, ok := records.MetadataRecordVersion(&records.DelegationTokenRecord{}, int16(t.version)); !ok {
		return kerr.UnsupportedVersion
	}
	return nil
}

func (t *turn) renewDelegationToken(req *kmsg.RenewDelegationTokenRequest) answer {
	resp := req.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
	token, err := t.tokenToChange(req.HMAC)
	if err != nil {
		resp.ErrorCode = err.Code
		return reply(resp)
	}
	token.ExpirationTimestamp = min(token.MaxTimestamp, t.now.Add(lifetime(req.RenewTimeMillis, t.config.Duration("delegation.token.expiry.time.ms"))).UnixMilli())
	t.emit(&token)
	resp.ExpiryTimestamp = token.ExpirationTimestamp
	return reply(resp)
}

func (t *turn) expireDelegationToken(req *kmsg.ExpireDelegationTokenRequest) answer {
	resp := req.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
	token, err := t.tokenToChange(req.HMAC)
	if err != nil {
		resp.ErrorCode = err.Code
		return reply(resp)
	}
	if req.ExpiryPeriodMillis < 0 { // at once
		t.emit(&records.RemoveDelegationTokenRecord{TokenID: token.TokenID})
		resp.ExpiryTimestamp = req.ExpiryPeriodMillis
		return reply(resp)
	}
	token.ExpirationTimestamp = min(token.MaxTimestamp, t.now.UnixMilli()+min(req.ExpiryPeriodMillis, token.MaxTimestamp))
	t.emit(&token)
	resp.ExpiryTimestamp = token.ExpirationTimestamp
	return reply(resp)
}

// tokenToChange returns a copy of the token with a signature, if the sender may renew and end it.
func (t *turn) tokenToChange(signature []byte) (records.DelegationTokenRecord, *kerr.Error) {
	if err := t.tokensEnabled(); err != nil {
		return records.DelegationTokenRecord{}, err
	}
	if t.signatures == nil || len(t.signatures) > 2*t.image().DelegationTokenCount() { // most have ended
		t.signatures = map[string][]byte{}
	}
	asker := t.asker.String()
	for token := range t.image().DelegationTokens() {
		switch {
		case !hmac.Equal(t.signatureOf(token.TokenID), signature):
		case tokenExpired(token, t.now):
			return *token, kerr.DelegationTokenExpired
		case token.Owner != asker && !slices.Contains(token.Renewers, asker):
			return *token, kerr.DelegationTokenOwnerMismatch
		default:
			return *token, nil
		}
	}
	return records.DelegationTokenRecord{}, kerr.DelegationTokenNotFound
}

// signatureOf computes the signature of a token only once. Every user can have the controller look
// through all tokens, and heartbeats wait meanwhile.
func (w *world) signatureOf(id string) []byte {
	signature, ok := w.signatures[id]
	if !ok {
		signature = sasl.TokenHMAC(w.config.String(tokenSecret), id)
		w.signatures[id] = signature
	}
	return signature
}

func tokenExpired(token *records.DelegationTokenRecord, now time.Time) bool {
	return token.MaxTimestamp < now.UnixMilli() || token.ExpirationTimestamp < now.UnixMilli()
}

// dropExpiredTokens deletes the tokens that have expired.
func (t *turn) dropExpiredTokens() {
	var expired []string
	for token := range t.image().DelegationTokens() {
		if tokenExpired(token, t.now) {
			expired = append(expired, token.TokenID)
		}
	}
	for _, id := range expired {
		t.emit(&records.RemoveDelegationTokenRecord{TokenID: id})
	}
}
