package azure

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"ottla/internal/objstore"
	"ottla/internal/objstore/transfer"
)

// Open returns the store at azblob://container/prefix, with the parameters account, endpoint and
// encryption-scope. It sends no request yet. It fails if the URL or an AZURE_* variable is
// malformed, or if neither names a storage account.
func Open(u *url.URL) (objstore.Store, error) {
	if u.Host == "" {
		return nil, fmt.Errorf("%q names no container: azblob://container/prefix?account=name", u)
	}
	query := u.Query()
	for key := range query {
		if key != "account" && key != "endpoint" && key != "encryption-scope" {
			return nil, fmt.Errorf("%q: there is no parameter %s, only account, endpoint and encryption-scope", u, key)
		}
	}
	client, err := newClient(u.Host, query.Get("account"), query.Get("endpoint"))
	if err != nil {
		return nil, fmt.Errorf("%q: %w", u, err)
	}
	s := &store{client: client, container: u.Host}
	if s.prefix = strings.Trim(u.Path, "/"); s.prefix != "" {
		s.prefix += "/"
	}
	if scope := query.Get("encryption-scope"); scope != "" {
		s.encryption = &blob.CPKScopeInfo{EncryptionScope: &scope}
	}
	return s, nil
}

// newClient returns a client of the named container. account and endpoint are from the URL, and may
// be empty. The environment variables are those of the Azure CLI.
func newClient(name, account, endpoint string) (*container.Client, error) {
	transport, err := transfer.NewTransport(transfer.MaxSilence)
	if err != nil {
		return nil, err
	}
	options := &container.ClientOptions{ClientOptions: azcore.ClientOptions{
		Transport: &http.Client{Transport: transport},
		Retry:     policy.RetryOptions{MaxRetries: 2}, // callers try again later
	}}
	if connection := os.Getenv("AZURE_STORAGE_CONNECTION_STRING"); connection != "" {
		if account != "" || endpoint != "" {
			return nil, errors.New("both the URL and AZURE_STORAGE_CONNECTION_STRING name a storage account: remove account= and endpoint=, or unset the variable")
		}
		client, err := container.NewClientFromConnectionString(connection, name, options)
		if err != nil {
			return nil, fmt.Errorf("AZURE_STORAGE_CONNECTION_STRING: %w", err)
		}
		return client, nil
	}
	account = cmp.Or(account, os.Getenv("AZURE_STORAGE_ACCOUNT"))
	address, err := containerURL(name, account, endpoint)
	if err != nil {
		return nil, err
	}
	if key := os.Getenv("AZURE_STORAGE_KEY"); key != "" {
		if account == "" {
			return nil, errNoAccount
		}
		credential, err := container.NewSharedKeyCredential(account, key)
		if err != nil {
			return nil, fmt.Errorf("AZURE_STORAGE_KEY: %w", err)
		}
		return container.NewClientWithSharedKeyCredential(address, credential, options)
	}
	if token := strings.TrimSpace(os.Getenv("AZURE_STORAGE_SAS_TOKEN")); token != "" {
		return container.NewClientWithNoCredential(address+"?"+strings.TrimPrefix(token, "?"), options)
	}
	credential, err := azidentity.NewDefaultAzureCredential(nil)
	if err != nil {
		return nil, fmt.Errorf("get Azure credentials: %w", err)
	}
	return container.NewClient(address, credential, options)
}

var (
	errNoAccount = errors.New("the storage account is missing: add account= to the URL, or set AZURE_STORAGE_ACCOUNT")
	accountName  = regexp.MustCompile(`^[a-z0-9]{3,24}$`)
)

func containerURL(name, account, endpoint string) (string, error) {
	switch {
	case account == "" && endpoint == "":
		return "", errNoAccount
	case account != "" && !accountName.MatchString(account):
		return "", errors.New("the name of a storage account has 3 to 24 lower-case letters and digits")
	case endpoint == "":
		endpoint = "https://" + account + ".blob.core.windows.net"
	case !strings.Contains(endpoint, "://"):
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.RawQuery != "" || u.Scheme != "http" && u.Scheme != "https" {
		return "", errors.New("the endpoint is the address of a storage account, as https://host:port/path")
	}
	return u.JoinPath(name).String(), nil
}
