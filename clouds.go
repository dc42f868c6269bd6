package ottla

import (
	"ottla/internal/auth/mskiam"
	"ottla/internal/clientconfig"
	"ottla/internal/objstore"
	"ottla/internal/objstore/s3"
)

// Amazon's SDK is linked here, so that the packages below, and their tests, build without it.
func init() {
	objstore.Register("s3", s3.Open)
	clientconfig.RegisterMSK(mskiam.LogIn)
}
