package security

// The tests of package security_test start whole nodes, and look into their security by these.

const TokenSecret = tokenSecret

func (u *ConsoleUsers) IsPassword(user, password string) bool { return u.isPassword(user, password) }
func (u *ConsoleUsers) Authenticator() *Authenticator         { return u.authenticator }
func (u *ConsoleUsers) Authorizer() *Authorizer               { return u.authorizer }

var (
	Mechanism       = (*Authenticator).mechanism
	ScramCredential = (*Authenticator).scramCredential
	TokenCredential = (*Authenticator).tokenCredential
)
