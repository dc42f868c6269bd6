package sso

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/auth"
	"ottla/internal/config"
)

// googleIssuer is the issuer of all Google accounts, of companies and of private persons.
const googleIssuer = "https://accounts.google.com"

// A User has signed in.
type User struct {
	Name   string // of the principal
	Groups []string
}

// A RefusedError says why a user is not signed in, and what to do. The user may see its text.
type RefusedError struct {
	User           string // as the provider names the user; empty if that is not known
	Reason, Remedy string
	// Cause is set if a request to the provider has failed. It is only for the log.
	Cause error
}

func (e *RefusedError) Error() string { return e.Reason + "; " + e.Remedy }

// An admission decides by a provider's claims who may sign in, and under which name.
type admission struct {
	userClaim, userPrefix, groupsClaim string
	lowercase, trustsEmail, google     bool
	domains, groups                    []string // that may sign in; empty for all
}

func newAdmission(c *config.Config) admission {
	const prefix = "ottla.console.oidc."
	return admission{
		userClaim: c.String(prefix + "user.claim"), userPrefix: c.String(prefix + "user.prefix"), groupsClaim: c.String(prefix + "groups.claim"),
		lowercase: c.Bool(prefix + "user.lowercase"), trustsEmail: c.Bool(prefix + "email.trusted"), google: c.String(prefix+"issuer") == googleIssuer,
		domains: c.List(prefix + "allowed.domains"), groups: c.List(prefix + "allowed.groups"),
	}
}

// String returns all that a session's meaning depends on. Without the later settings it is as in
// release 0.11.0, so that sessions outlast an upgrade.
func (a admission) String() string {
	text := fmt.Sprintf("%q %q", a.userClaim, a.userPrefix)
	if a.groupsClaim != "" || a.lowercase || a.trustsEmail || len(a.domains) > 0 {
		text += fmt.Sprintf(" %q %t %t %q %q", a.groupsClaim, a.lowercase, a.trustsEmail, a.domains, a.groups)
	}
	return text
}

// usesEmail reports whether the user's address decides anything.
func (a admission) usesEmail() bool { return a.userClaim == "email" || len(a.domains) > 0 }

// lacks reports whether the claims of an ID token leave a question to the UserInfo endpoint. Okta's
// have neither email_verified nor, as a rule, the groups.
func (a admission) lacks(claims map[string]any) bool {
	if claims[a.userClaim] == nil || a.usesEmail() && (claims["email"] == nil || !a.trustsEmail && verification(claims) == nil) {
		return true
	}
	if a.groupsClaim == "" {
		return false
	}
	groups, err := auth.GroupsOf(claims, a.groupsClaim)
	return groups == nil && err == nil
}

// complete adds the claims of the UserInfo endpoint that an ID token lacks. A verification counts
// only for the address that it came with.
func complete(claims, info map[string]any) {
	own, _ := claims["email"].(string)
	other, _ := info["email"].(string)
	for _, name := range verificationClaims {
		if own == "" {
			delete(claims, name)
		} else if lower(own) != lower(other) {
			delete(info, name)
		}
	}
	for name, value := range info {
		if claims[name] == nil {
			claims[name] = value
		}
	}
}

// verificationClaims say whether the address is verified. Entra ID has only the second, as an
// optional claim: "email domain owner verified".
var verificationClaims = []string{"email_verified", "xms_edov"}

// verification returns the first of the verificationClaims, or nil.
func verification(claims map[string]any) any {
	for _, name := range verificationClaims {
		if claims[name] != nil {
			return claims[name]
		}
	}
	return nil
}

// admit returns the user of verified claims.
func (a admission) admit(claims map[string]any) (User, *RefusedError) {
	name, _ := claims[a.userClaim].(string)
	if name == "" {
		return User{}, missing(a.userClaim, "check ottla.console.oidc.user.claim and ottla.console.oidc.scopes")
	}
	if a.lowercase {
		name = lower(name)
	}
	u := User{Name: a.userPrefix + name}
	refusal := a.checkEmail(claims)
	if refusal == nil {
		u.Groups, refusal = a.checkGroups(claims)
	}
	if refusal == nil && u.Name == auth.Anonymous.Name { // often a super user, for the nodes' own listener
		refusal = &RefusedError{Reason: "the name " + u.Name + " is reserved for clients that have not authenticated", Remedy: "use another account, or set ottla.console.oidc.user.prefix"}
	}
	if refusal != nil {
		refusal.User = u.Name
		return User{}, refusal
	}
	return u, nil
}

func missing(claim, remedy string) *RefusedError {
	return &RefusedError{Reason: "the identity provider sent no claim " + claim, Remedy: remedy}
}

func (a admission) checkEmail(claims map[string]any) *RefusedError {
	if !a.usesEmail() {
		return nil
	}
	address, _ := claims["email"].(string)
	if address == "" {
		return missing("email", "ottla.console.oidc.allowed.domains needs it, so add email to ottla.console.oidc.scopes")
	}
	// Some providers send a string.
	if verified := lower(fmt.Sprint(verification(claims))); !a.trustsEmail && verified != "true" && verified != "1" {
		return &RefusedError{Reason: "the identity provider has not verified the address " + address,
			Remedy: "verify it there; if users cannot choose their addresses, the operator can set ottla.console.oidc.email.trusted=true"}
	}
	var domain string
	if a.google { // a private account can have a verified address at any domain
		domain, _ = claims["hd"].(string)
	} else if at := strings.LastIndexByte(address, '@'); at >= 0 {
		domain = address[at+1:]
	}
	if len(a.domains) > 0 && !slices.ContainsFunc(a.domains, func(allowed string) bool { return lower(allowed) == lower(domain) }) {
		return &RefusedError{Reason: "the account " + address + " is not of a domain that may sign in",
			Remedy: "use your organization's account, or have the operator add its domain to ottla.console.oidc.allowed.domains"}
	}
	return nil
}

func (a admission) checkGroups(claims map[string]any) ([]string, *RefusedError) {
	if a.groupsClaim == "" {
		return nil, nil
	}
	const fewer = "have the provider send only the groups that are assigned to this application"
	groups, err := auth.GroupsOf(claims, a.groupsClaim)
	switch {
	case err != nil:
		return nil, &RefusedError{Reason: err.Error(), Remedy: "check ottla.console.oidc.groups.claim, and " + fewer}
	case len(groups) > maxGroups:
		return nil, &RefusedError{Reason: fmt.Sprintf("the account has %d groups, and a session holds %d", len(groups), maxGroups), Remedy: fewer}
	case len(a.groups) > 0 && groups == nil:
		return nil, missing(a.groupsClaim, "ask to join a group of ottla.console.oidc.allowed.groups; if you are in one, check ottla.console.oidc.groups.claim and ottla.console.oidc.scopes")
	case len(a.groups) > 0 && !slices.ContainsFunc(groups, func(group string) bool { return slices.Contains(a.groups, group) }):
		return nil, &RefusedError{Reason: "the account is in no group that may sign in", Remedy: "ask to join a group of ottla.console.oidc.allowed.groups"}
	}
	return groups, nil
}

// lower changes only A to Z. Unicode's rules would turn the Kelvin sign into k, and so let one
// account pass for another.
func lower(text string) string {
	return strings.Map(func(c rune) rune {
		if 'A' <= c && c <= 'Z' {
			return c + 'a' - 'A'
		}
		return c
	}, text)
}
