package security

import (
	"ottla/internal/auth/oidc"
	"ottla/internal/auth/oidc/token"
)

func init() { oidc.Register(token.Library{}) }
