package audit

import (
	"strings"

	"ottla/internal/auth"
)

// The actions of the entries that are not changes.
const (
	SignedIn  = "sign-in"
	SignedOut = "sign-out"
	Refused   = "refuse-sign-in"
)

// IsChange reports whether the entry is a change, and not about a sign-in.
func (e *Entry) IsChange() bool {
	return e.Action != SignedIn && e.Action != SignedOut && e.Action != Refused
}

// SignIn returns the entry of a user who has signed in to the console by a method such as "oidc".
func SignIn(user, address, method string) Entry {
	e := signInEntry(SignedIn, Console, user, address)
	e.Add("method", nil, &method)
	return e
}

// SignOut returns the entry of a user who has signed out of the console.
func SignOut(user, address string) Entry { return signInEntry(SignedOut, Console, user, address) }

// SignInRefused returns the entry of a sign-in that the [Console], the [Registry] or
// [HTTPProduce] has refused.
// user is empty if it is not known. reason must not have a credential.
func SignInRefused(at Type, user, address, method, reason string) Entry {
	e := signInEntry(Refused, at, user, address)
	e.Add("method", nil, &method)
	e.Add("reason", nil, &reason)
	return e
}

// MethodOf returns how an HTTP request with this Authorization header authenticates.
func MethodOf(authorization string) string {
	switch scheme, _, _ := strings.Cut(authorization, " "); strings.ToLower(scheme) {
	case "basic":
		return "password"
	case "bearer":
		return "token"
	}
	return "certificate"
}

func signInEntry(action string, at Type, user, address string) Entry {
	e := New(action, at, "")
	if e.Address = address; user != "" {
		e.Principal = auth.Principal{Type: auth.UserType, Name: user}.String()
	}
	return e
}
