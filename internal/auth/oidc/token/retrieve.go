package token

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"ottla/internal/auth/certs"
	"ottla/internal/auth/oidc"
	"ottla/internal/base/textfile"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
)

// A retriever gets a JSON Web Token anew at each call. Source: Kafka's JwtRetriever.
type retriever func(context.Context) (string, error)

// newRetriever returns how to get an access token: from a file, or from an issuer for a client's
// secret (RFC 6749, 4.4) or an assertion (RFC 7523).
func newRetriever(s config.Scope, options map[string]string) (retriever, error) {
	endpoint, err := url.Parse(s.String("sasl.oauthbearer.token.endpoint.url"))
	if err != nil || endpoint.Scheme != "file" && endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, errors.New("sasl.oauthbearer.token.endpoint.url must say where to get a token: https://… or file:///…")
	}
	if endpoint.Scheme == "file" {
		return fromFile(vfs.PathOfURL(endpoint)), nil
	}
	g := grant{
		request: clientcredentials.Config{
			TokenURL: endpoint.String(), AuthStyle: oauth2.AuthStyleInHeader,
			ClientID:     cmp.Or(s.String("sasl.oauthbearer.client.credentials.client.id"), options["clientId"]),
			ClientSecret: cmp.Or(s.String("sasl.oauthbearer.client.credentials.client.secret"), options["clientSecret"]),
			Scopes:       strings.Fields(cmp.Or(s.String("sasl.oauthbearer.scope"), options["scope"])),
		},
		bearer: strings.HasSuffix(s.String("sasl.oauthbearer.jwt.retriever.class"), ".JwtBearerJwtRetriever"),
	}
	if g.assertion, err = newAssertion(s, options[oidc.KeyOption]); err != nil {
		return nil, err
	}
	switch {
	case g.assertion != nil:
	case g.bearer:
		return nil, errors.New("the JwtBearerJwtRetriever needs sasl.oauthbearer.assertion.file or sasl.oauthbearer.assertion.private.key.file")
	case g.request.ClientID == "" || g.request.ClientSecret == "":
		return nil, errors.New("the token endpoint needs client credentials: set sasl.oauthbearer.client.credentials.client.id and ….client.secret")
	}
	g.client, err = HTTPClient(options)
	return g.retrieve, err
}

// HTTPClient returns the client with which to ask an issuer for tokens or keys. As in Kafka, the
// ssl.* options of the login module say whom it trusts. It keeps no connection open.
func HTTPClient(options map[string]string) (*http.Client, error) {
	store, err := certs.Load(options)
	if err != nil {
		return nil, fmt.Errorf("option of the login module: %w", err)
	}
	return &http.Client{Timeout: patience, Transport: byHost{store}}, nil
}

// byHost is an http.RoundTripper that checks servers as a Store says.
type byHost struct{ store *certs.Store }

func (b byHost) RoundTrip(req *http.Request) (*http.Response, error) {
	once := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: b.store.Client(req.URL.Hostname())}
	return once.RoundTrip(req)
}

// fromFile reads a token that somebody else keeps fresh, as Kubernetes does for a service account.
func fromFile(path string) retriever {
	return func(context.Context) (string, error) {
		text, err := textfile.ReadValue(path)
		token := strings.TrimSpace(text)
		if err == nil && token == "" {
			err = fmt.Errorf("%s is empty", path)
		}
		return token, err
	}
}

// A grant is what an issuer gives a token for.
type grant struct {
	client    *http.Client
	request   clientcredentials.Config
	assertion retriever // nil: the client shows its secret
	bearer    bool      // the assertion is the grant; else it stands in for the secret
}

func (g grant) retrieve(ctx context.Context) (string, error) {
	request := g.request
	if g.assertion != nil {
		assertion, err := g.assertion(ctx)
		if err != nil {
			return "", err
		}
		request.AuthStyle, request.ClientSecret = oauth2.AuthStyleInParams, ""
		request.EndpointParams = url.Values{"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}, "client_assertion": {assertion}}
		if g.bearer {
			request.EndpointParams = url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {assertion}}
		}
	}
	token, err := request.Token(context.WithValue(ctx, oauth2.HTTPClient, g.client))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its body may repeat the request
		return "", fmt.Errorf("the issuer responds with %s %s", refusal.Response.Status, refusal.ErrorCode)
	}
	if err != nil {
		return "", err
	}
	return token.AccessToken, nil
}
