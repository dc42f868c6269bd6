package console

import (
	"net/http"
	"strings"

	"ottla/internal/auth"
)

// catalogPath is the root of the built-in Iceberg REST catalog.
const catalogPath = "/iceberg"

// catalog passes a request on with its visitor's session. Unlike the pages, and like the schema
// registry, the catalog applies ACLs to anonymous clients too.
func catalog(next http.Handler) http.Handler {
	return http.StripPrefix(catalogPath, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		session := &auth.Session{Principal: auth.Anonymous, Host: senderOf(r).address.String(), Listener: "table catalog"}
		if visitor := visitOf(r).session; visitor != nil {
			session.Principal, session.Groups = visitor.Principal, visitor.Groups
		}
		next.ServeHTTP(w, r.WithContext(auth.With(r.Context(), session)))
	}))
}

// refuseVisitor is refuse, but gives the catalog's clients the error format that they parse.
// Source: IcebergErrorResponse of the REST catalog specification.
func refuseVisitor(w http.ResponseWriter, r *http.Request, status int, err error) {
	if !strings.HasPrefix(r.URL.Path, catalogPath+"/") {
		refuse(w, status, err)
		return
	}
	kind := strings.ReplaceAll(http.StatusText(status), " ", "") + "Exception"
	if status == http.StatusUnauthorized {
		kind = "NotAuthorizedException"
	}
	sendNew(w, status, map[string]any{"error": map[string]any{"message": err.Error(), "type": kind, "code": status}})
}
