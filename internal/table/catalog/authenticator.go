package catalog

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"ottla/internal/auth/awsconfig"
)

// An authenticator adds credentials to requests. None holds a lock while it retrieves them, so
// concurrent requests may each do that.
type authenticator interface {
	authenticate(req *http.Request, payload []byte) error
	// rejected reports whether a response's status calls for new credentials. If so, it drops the
	// cached ones.
	rejected(status int) bool
}

func newAuthenticator(c RESTConfig) authenticator {
	switch {
	case c.SigV4Region != "":
		return &sigV4{region: c.SigV4Region, service: c.SigV4Service}
	case c.ClientSecret != "": // An empty id is not sent: Snowflake Horizon refuses any.
		return &clientCredentials{http: c.HTTP, grant: clientcredentials.Config{
			ClientID: c.ClientID, ClientSecret: c.ClientSecret, TokenURL: c.TokenURL, Scopes: strings.Fields(c.Scope),
			AuthStyle: oauth2.AuthStyleInParams, // as in Iceberg's own clients
		}}
	}
	return fixedToken(c.Token)
}

// A fixedToken is empty for a catalog without authentication.
type fixedToken string

func (t fixedToken) authenticate(req *http.Request, _ []byte) error {
	if t != "" {
		req.Header.Set("Authorization", "Bearer "+string(t))
	}
	return nil
}

func (fixedToken) rejected(int) bool { return false }

// clientCredentials is the grant of RFC 6749, 4.4.
type clientCredentials struct {
	http  *http.Client
	grant clientcredentials.Config
	token atomic.Pointer[oauth2.Token]
}

func (c *clientCredentials) authenticate(req *http.Request, _ []byte) (err error) {
	token := c.token.Load()
	if !token.Valid() {
		if token, err = c.retrieve(req.Context()); err != nil {
			return fmt.Errorf("get a token for the catalog: %w", err)
		}
		c.token.Store(token)
	}
	token.SetAuthHeader(req)
	return nil
}

func (c *clientCredentials) retrieve(ctx context.Context) (*oauth2.Token, error) {
	token, err := c.grant.Token(context.WithValue(ctx, oauth2.HTTPClient, c.http))
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return token, err
	}
	// The error leaves out the response's body, which may repeat the secret.
	status := refusal.Response.StatusCode
	if status == http.StatusBadRequest || status == http.StatusUnauthorized {
		return nil, fmt.Errorf("%w: HTTP status %d %.40q: check the client id, secret and scope", ErrRefused, status, refusal.ErrorCode)
	}
	return nil, fmt.Errorf("HTTP status %d", status)
}

func (c *clientCredentials) rejected(status int) bool {
	if status != http.StatusUnauthorized && status != statusTokenExpired {
		return false
	}
	c.token.Store(nil)
	return true
}

type sigV4 struct {
	region, service string
	environment     atomic.Pointer[awsconfig.Config]
}

func (s *sigV4) authenticate(req *http.Request, payload []byte) error {
	credentials, err := s.retrieve(req.Context())
	if err != nil {
		return fmt.Errorf("get AWS credentials for the catalog: %w", err)
	}
	hash := fmt.Sprintf("%x", sha256.Sum256(payload))
	req.Header.Set("X-Amz-Content-Sha256", hash)
	return v4.NewSigner().SignHTTP(req.Context(), credentials, req, hash, s.service, s.region, time.Now())
}

func (s *sigV4) retrieve(ctx context.Context) (aws.Credentials, error) {
	if config := s.environment.Load(); config != nil {
		return config.Credentials.Retrieve(ctx)
	}
	config, err := awsconfig.Load(ctx, "")
	if err != nil {
		return aws.Credentials{}, err
	}
	s.environment.Store(&config)
	return config.Credentials.Retrieve(ctx)
}

// rejected has the shared files read again, in which an agent may have rotated the keys.
func (s *sigV4) rejected(status int) bool {
	return status == http.StatusForbidden && s.environment.Swap(nil) != nil
}
