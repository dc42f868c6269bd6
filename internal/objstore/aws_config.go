package objstore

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

// An awsConfig is what the AWS_* variables and the profile in ~/.aws say. A zero field is not set.
type awsConfig struct {
	credentials aws.CredentialsProvider // caches and refreshes; never nil
	region      string
	endpoint    string // of S3
	caBundle    string // path of a PEM file
	dualStack   bool
	fips        bool
}

// loadAWSConfig reads the environment and the shared files. It does not retrieve credentials yet.
func loadAWSConfig(ctx context.Context) (awsConfig, error) {
	env, err := config.NewEnvConfig()
	if err != nil {
		return awsConfig{}, fmt.Errorf("read the AWS environment variables: %w", err)
	}
	// The SDK adds the CA bundle to this pool. Without one, it would trust only the bundle.
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.RootCAs = systemRoots() })
	loaded, err := config.LoadDefaultConfig(ctx, config.WithHTTPClient(client), config.WithLogger(logging.Nop{}),
		config.WithDefaultRegion("aws-global")) // STS needs a region
	if err != nil {
		if !env.Credentials.HasKeys() {
			return awsConfig{}, fmt.Errorf("load the AWS configuration: %w", err)
		}
		// Keys in the environment work without the profile, as in release 0.9.0.
		loaded = aws.Config{Credentials: credentials.StaticCredentialsProvider{Value: env.Credentials}}
	}
	var profile config.SharedConfig
	for _, source := range loaded.ConfigSources {
		if shared, ok := source.(config.SharedConfig); ok {
			profile = shared
		}
	}
	return awsConfig{
		credentials: loaded.Credentials,
		region:      cmp.Or(env.Region, profile.Region),
		endpoint:    configuredEndpoint(ctx, env, profile),
		caBundle:    cmp.Or(env.CustomCABundle, profile.CustomCABundle),
		dualStack:   cmp.Or(env.UseDualStackEndpoint, profile.UseDualStackEndpoint) == aws.DualStackEndpointStateEnabled,
		fips:        cmp.Or(env.UseFIPSEndpoint, profile.UseFIPSEndpoint) == aws.FIPSEndpointStateEnabled,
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

// addCABundle makes t trust the CA bundle, if there is one, in addition to its other roots.
func (c awsConfig) addCABundle(t *http.Transport) error {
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

// awsFilesVersion returns a text that changes when the shared credentials or config file does.
func awsFilesVersion() (version string) {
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
