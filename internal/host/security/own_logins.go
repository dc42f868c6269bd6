package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
	"ottla/internal/observe/health"
)

// OwnLogins returns as whom this node authenticates to other nodes, and whether a new connection
// would be refused. It connects to nobody: it goes by the metadata, and takes the other nodes'
// listeners to have the settings that they have here.
func (a *Authenticator) OwnLogins(certs *Certificates) []health.Login {
	c := a.view.Config()
	logins := []health.Login{a.ownLogin(c, certs, c.ControllerListener(), controllerMechanism)}
	if c.IsBroker() {
		logins = append(logins, a.ownLogin(c, certs, c.InterBrokerListenerName(), "sasl.mechanism.inter.broker.protocol"))
	}
	return logins
}

const controllerMechanism = "sasl.mechanism.controller.protocol"

func (a *Authenticator) ownLogin(c *config.Config, certs *Certificates, listener, mechanismKey string) health.Login {
	switch c.SecurityProtocol(listener) {
	case "SASL_PLAINTEXT", "SASL_SSL":
		return a.saslLogin(c, listener, c.String(mechanismKey))
	case "SSL":
		if mode := c.Listener(listener).String("ssl.client.auth"); mode != "none" {
			return health.Login{Listener: listener, User: certs.ownUser(listener)}
		}
	}
	return health.Login{Listener: listener, User: auth.Anonymous.Name}
}

// ownUser returns the user that this node's certificate names, or "" if it names none.
func (s *Certificates) ownUser(listener string) string {
	keeper := s.Keeper(listener)
	if keeper == nil {
		return ""
	}
	store := keeper.Store()
	for _, own := range store.Certificates() {
		if name, err := store.User(tls.ConnectionState{PeerCertificates: []*x509.Certificate{own.Leaf}}); err == nil {
			return name
		}
	}
	return ""
}

var (
	errNoCredential  = errors.New("the cluster has no such SCRAM user")
	errOtherPassword = errors.New("the user's password is not the one in the node's sasl.jaas.config")
	errNotEnabled    = errors.New("sasl.enabled.mechanisms of the listener lacks that mechanism")
)

func (a *Authenticator) saslLogin(c *config.Config, listener, mechanism string) health.Login {
	module, err := c.Login(listener, mechanism)
	l := health.Login{Listener: listener, Mechanism: mechanism, User: module.Options["username"], Failure: err}
	password := module.Options["password"]
	listens := slices.ContainsFunc(c.Listeners(), func(e config.Endpoint) bool { return e.Name == listener })
	switch {
	case err != nil:
	case listens && !slices.Contains(c.Listener(listener).List("sasl.enabled.mechanisms"), mechanism):
		l.Failure = errNotEnabled
	case mechanism == sasl.GSSAPI:
		l.User, l.Failure = a.kerberosUser(c, listener)
	case mechanism == sasl.OAUTHBEARER:
		l.User = "" // the identity provider decides
	case mechanism == sasl.PLAIN:
		if want, listed := module.Options["user_"+l.User]; listens && listed && want != password {
			l.Failure = errOtherPassword
		}
	default:
		l.Failure = a.checkScram(l, password)
	}
	return l
}

// A scramVerdict says whether a password fits a stored key. Hashing it takes milliseconds, too long
// for each health check.
type scramVerdict struct {
	password, storedKey string
	fits                bool
}

func (a *Authenticator) checkScram(l health.Login, password string) error {
	credential, ok := a.scramCredential(l.Mechanism)(l.User)
	if !ok {
		return errNoCredential
	}
	last, _ := a.verdicts.Load(l.Listener)
	v, known := last.(scramVerdict)
	if !known || v.password != password || v.storedKey != string(credential.StoredKey) {
		v = scramVerdict{password, string(credential.StoredKey), credential.Fits(l.Mechanism, password)}
		a.verdicts.Store(l.Listener, v)
	}
	if !v.fits {
		return errOtherPassword
	}
	return nil
}

// warnOfLockout logs the way out if the stored users do not admit this controller. No broker can
// then start, so no command can repair it.
func (a *Authenticator) warnOfLockout() {
	c := a.view.Static
	if c.LoneVoter() || a.LoginAt(c.ControllerListener(), controllerMechanism) == nil || c.String(controllerMechanism) == sasl.GSSAPI {
		return
	}
	if l := a.saslLogin(c, c.ControllerListener(), c.String(controllerMechanism)); l.Failure != nil {
		a.logger.Warn("by its stored metadata, this node cannot authenticate to the controllers; if no quorum forms, "+
			"put the name and password of another super user into sasl.jaas.config of every node", "listener", l.Listener, "user", l.User, "error", l.Failure)
	}
}
