// Package awsconfig finds credentials and settings as Amazon's SDK does: in the AWS_* variables,
// the profiles in ~/.aws, and the role of the pod or the machine. S3 and MSK's IAM use it.
package awsconfig

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/smithy-go/logging"
)

// globalRegion selects the global endpoint of STS, whose client needs a region.
const globalRegion = "aws-global"

// A Config is what the AWS_* variables and the profile in ~/.aws say. A zero field is not set.
type Config struct {
	Credentials aws.CredentialsProvider // caches and refreshes; never nil
	Region      string
	S3Endpoint  string
	DualStack   bool
	FIPS        bool

	caBundle string     // path of a PEM file
	sdk      aws.Config // for the client of STS
}

// Load reads the environment and the shared files. It does not retrieve credentials yet. A
// profileName that is not empty overrides AWS_PROFILE and the keys in the environment.
func Load(ctx context.Context, profileName string) (Config, error) {
	env, err := config.NewEnvConfig()
	if err != nil {
		return Config{}, fmt.Errorf("read the AWS environment variables: %w", err)
	}
	// The SDK adds the CA bundle to this pool. Without one, it would trust only the bundle.
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.RootCAs = systemRoots() })
	loaded, err := config.LoadDefaultConfig(ctx, config.WithHTTPClient(client), config.WithLogger(logging.Nop{}),
		config.WithSharedConfigProfile(profileName), config.WithDefaultRegion(globalRegion))
	if err != nil {
		if profileName != "" || !env.Credentials.HasKeys() {
			return Config{}, fmt.Errorf("load the AWS configuration: %w", err)
		}
		// Keys in the environment work without the profile.
		loaded = aws.Config{Credentials: credentials.StaticCredentialsProvider{Value: env.Credentials}}
	}
	var profile config.SharedConfig
	for _, source := range loaded.ConfigSources {
		if shared, ok := source.(config.SharedConfig); ok {
			profile = shared
		}
	}
	return Config{
		Credentials: loaded.Credentials,
		Region:      cmp.Or(env.Region, profile.Region),
		S3Endpoint:  configuredEndpoint(ctx, env, profile),
		DualStack:   cmp.Or(env.UseDualStackEndpoint, profile.UseDualStackEndpoint) == aws.DualStackEndpointStateEnabled,
		FIPS:        cmp.Or(env.UseFIPSEndpoint, profile.UseFIPSEndpoint) == aws.FIPSEndpointStateEnabled,
		caBundle:    cmp.Or(env.CustomCABundle, profile.CustomCABundle),
		sdk:         loaded,
	}, nil
}

// configuredEndpoint returns the endpoint of S3, or "". The SDK leaves this choice to the client of
// each service.
func configuredEndpoint(ctx context.Context, env config.EnvConfig, profile config.SharedConfig) string {
	if aws.ToBool(cmp.Or(env.IgnoreConfiguredEndpoints, profile.IgnoreConfiguredEndpoints)) {
		return ""
	}
	ofEnv, _, _ := env.GetServiceBaseEndpoint(ctx, "S3") // these lookups cannot fail
	ofProfile, _, _ := profile.GetServiceBaseEndpoint(ctx, "S3")
	return cmp.Or(ofEnv, env.BaseEndpoint, ofProfile, profile.BaseEndpoint)
}

// AddCABundle makes t trust the CA bundle, if there is one, in addition to its other roots.
func (c Config) AddCABundle(t *http.Transport) error {
	if c.caBundle == "" {
		return nil
	}
	pem, err := os.ReadFile(c.caBundle)
	if err != nil {
		return fmt.Errorf("read the CA bundle (AWS_CA_BUNDLE or ca_bundle): %w", err)
	}
	t.TLSClientConfig.RootCAs = cmp.Or(t.TLSClientConfig.RootCAs, systemRoots())
	if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
		return fmt.Errorf("the CA bundle %s (AWS_CA_BUNDLE or ca_bundle) has no PEM certificate", c.caBundle)
	}
	return nil
}

// systemRoots returns a copy of the system's root certificates, which may be none.
func systemRoots() *x509.CertPool {
	pool, err := x509.SystemCertPool()
	if err != nil {
		return x509.NewCertPool()
	}
	return pool
}

// FilesVersion returns a text that changes when the shared credentials or config file does.
func FilesVersion() (version string) {
	for _, path := range []string{
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()),
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()),
	} {
		if info, err := os.Stat(path); err == nil {
			version += fmt.Sprintln(path, info.Size(), info.ModTime().UnixNano())
		}
	}
	return version
}
