// Package mskiam authenticates to Amazon MSK with an IAM identity. It takes the options of Amazon's
// login module for Java. Source: the README of aws/aws-msk-iam-auth.
//
// Both mechanisms send the Signature Version 4 of a request for kafka-cluster:Connect. AWS_MSK_IAM
// signs the broker's host name. OAUTHBEARER signs only the region.
package mskiam

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/twmb/franz-go/pkg/sasl"
	kafkaaws "github.com/twmb/franz-go/pkg/sasl/aws"

	"ottla/internal/auth/awsconfig"
)

const (
	userAgent = "ottla"
	// credentialsTimeout limits the wait for STS, a metadata service or a credential process.
	credentialsTimeout = 20 * time.Second
)

// LogIn returns the mechanism OAUTHBEARER, with a presigned URL as its token, or else AWS_MSK_IAM.
// It looks for credentials when it is first used, and is safe for concurrent use. It takes over the
// options.
func LogIn(mechanism string, options map[string]string) sasl.Mechanism {
	id := &identity{options: options}
	if byToken := (signedURL{id}); mechanism == byToken.Name() {
		return byToken
	}
	return signedHost{id}
}

type signedHost struct{ *identity }

// Name implements [sasl.Mechanism].
func (signedHost) Name() string { return "AWS_MSK_IAM" }

// Authenticate implements [sasl.Mechanism].
func (m signedHost) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	keys, _, err := m.retrieve(ctx)
	if err != nil {
		return nil, nil, err
	}
	auth := kafkaaws.Auth{AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken, UserAgent: userAgent}
	session, message, err := auth.AsManagedStreamingIAMMechanism().Authenticate(ctx, address)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: set AWS_REGION", err)
	}
	return session, message, nil
}

// An identity has the credentials that the options of a login module select.
type identity struct {
	options map[string]string
	loaded  atomic.Pointer[loadedConfig]
}

type loadedConfig struct {
	awsconfig.Config
	filesVersion string
}

// retrieve returns the current credentials, and the configured region, which may be empty. It reads
// the shared files again when they change, so an agent can rotate the keys in them.
func (id *identity) retrieve(ctx context.Context) (keys aws.Credentials, region string, err error) {
	ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	loaded := id.loaded.Load()
	if version := awsconfig.FilesVersion(); loaded == nil || loaded.filesVersion != version {
		config, err := id.load(ctx)
		if err != nil {
			return aws.Credentials{}, "", err
		}
		loaded = &loadedConfig{config, version}
		id.loaded.Store(loaded)
	}
	if keys, err = loaded.Credentials.Retrieve(ctx); err != nil {
		return aws.Credentials{}, "", fmt.Errorf("get AWS credentials for MSK: %w", err)
	}
	return keys, loaded.Region, nil
}

// load returns the configuration of the profile, with the credentials of the role if there is one.
// Amazon's module falls back to the default credentials if either fails. This does not, because
// the client would get other rights than were asked for.
func (id *identity) load(ctx context.Context) (awsconfig.Config, error) {
	o := id.options
	config, err := awsconfig.Load(ctx, o["awsProfileName"])
	if err != nil || o["awsRoleArn"] == "" {
		return config, err
	}
	if key := o["awsRoleAccessKeyId"]; key != "" {
		config.Credentials = credentials.NewStaticCredentialsProvider(key, o["awsRoleSecretAccessKey"], o["awsRoleSessionToken"])
	}
	config.Credentials = config.Assume(awsconfig.Role{
		ARN: o["awsRoleArn"], ExternalID: o["awsRoleExternalId"], STSRegion: o["awsStsRegion"],
		SessionName: cmp.Or(o["awsRoleSessionName"], userAgent),
	})
	return config, nil
}
