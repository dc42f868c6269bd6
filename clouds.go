package ottla

import (
	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/kerberos/gssapi"
	"ottla/internal/auth/mskiam"
	"ottla/internal/clientconfig"
	"ottla/internal/objstore"
	"ottla/internal/objstore/s3"
)

// Amazon's SDK and gokrb5 are linked here, so that the packages below, and their tests, build
// without them.
func init() {
	objstore.Register("s3", s3.Open)
	clientconfig.RegisterMSK(mskiam.LogIn)
	kerberos.Register(gssapi.Library{})
}
