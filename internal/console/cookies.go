package console

import (
	"net/http"
	"slices"
	"strings"
	"time"
)

// A cookie is one of the console's, by its name. No script can read it.
type cookie string

const (
	sessionCookie cookie = "ottla-session"
	attemptPrefix cookie = "ottla-sign-in-"
	// signedOutCookie has the console ignore the certificate that a browser keeps presenting, and
	// the provider ask for credentials again.
	signedOutCookie cookie = "ottla-signed-out"
)

// name has a prefix under HTTPS, by which browsers let no sibling domain set the cookie.
func (c cookie) name(r *http.Request) string {
	if senderOf(r).https {
		return "__Host-" + string(c)
	}
	return string(c)
}

func (c cookie) get(r *http.Request) string {
	if found, err := r.Cookie(c.name(r)); err == nil {
		return found.Value
	}
	return ""
}

// set sets the cookie for a time, or with 0 until the browser is closed.
func (c cookie) set(w http.ResponseWriter, r *http.Request, value string, lifetime time.Duration) {
	http.SetCookie(w, &http.Cookie{Name: c.name(r), Value: value, Path: "/", MaxAge: int(lifetime.Seconds()),
		Secure: senderOf(r).https, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

func (c cookie) delete(w http.ResponseWriter, r *http.Request) { c.set(w, r, "", -time.Second) }

// attemptCookie returns the cookie of a sign-in in progress. Each has its own, so that the tabs of
// a browser do not replace one another's.
func attemptCookie(state string) cookie { return attemptPrefix + cookie(state) }

// attemptsBytes bounds the cookies of unfinished sign-ins, about eight of them. With a session they
// stay below the 8 KiB that nginx allows a header.
const attemptsBytes = 3500

// makeRoomForAttempt deletes the cookies of the oldest sign-ins, so that another of some bytes
// fits. Browsers send the oldest first (RFC 6265, 5.4).
func makeRoomForAttempt(w http.ResponseWriter, r *http.Request, bytes int) {
	for _, c := range slices.Backward(r.Cookies()) {
		if state, ok := strings.CutPrefix(c.Name, attemptPrefix.name(r)); ok {
			if bytes += len(c.Name) + len(c.Value); bytes > attemptsBytes {
				attemptCookie(state).delete(w, r)
			}
		}
	}
}
