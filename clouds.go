package ottla

import (
	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/kerberos/gssapi"
	"ottla/internal/auth/mskiam"
	"ottla/internal/auth/oidc"
	"ottla/internal/auth/oidc/token"
	"ottla/internal/clientconfig"
	"ottla/internal/objstore"
	"ottla/internal/objstore/s3"
)

// Amazon's SDK, gokrb5 and the libraries for tokens are linked here, so that the packages below,
// their tests and package ottlatest build without them.
func init() {
	objstore.Register("s3", s3.Open)
	clientconfig.RegisterMSK(mskiam.LogIn)
	kerberos.Register(gssapi.Library{})
	oidc.Register(token.Library{})
}
