package console

import (
	"cmp"
	"net/http"

	"ottla/internal/auth"
)

// catalogPath is the root of the built-in Iceberg REST catalog.
const catalogPath = "/iceberg"

// catalog passes a request on with its visitor's session. Unlike the pages, and like the schema
// registry, the catalog applies ACLs to anonymous clients too.
func catalog(next http.Handler) http.Handler {
	return http.StripPrefix(catalogPath, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		session := &auth.Session{Principal: auth.Anonymous, Host: senderOf(r).address.String(), Listener: "table catalog"}
		session.Principal.Name = cmp.Or(visitOf(r).user, session.Principal.Name)
		next.ServeHTTP(w, r.WithContext(auth.With(r.Context(), session)))
	}))
}
