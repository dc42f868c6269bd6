package s3

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"ottla/internal/auth/awsconfig"
)

// credentialsTimeout limits the wait for STS, a metadata service or a credential process.
const credentialsTimeout = time.Minute

// awsCredentials gives minio-go the credentials that Amazon's SDK finds. It adds two things that
// the SDK lacks:
//
//   - The shared files are read again when they change, so an agent can rotate the keys in them.
//   - If no source is configured and the machine has no role, requests are anonymous.
type awsCredentials struct {
	// minio-go serializes retrievals, and only they use these fields.
	provider     aws.CredentialsProvider
	filesVersion string // of the files that provider was made from
	accessKeyID  string // the last one retrieved

	anonymous atomic.Bool            // the lookup found nothing, and no request has been denied since
	problem   atomic.Pointer[string] // why the credentials are missing or stale; nil if they are not
}

// IsExpired implements [credentials.Provider]. It is always true, because the SDK has the cache.
func (c *awsCredentials) IsExpired() bool { return true }

// Retrieve implements [credentials.Provider].
func (c *awsCredentials) Retrieve() (credentials.Value, error) {
	return c.retrieve(context.Background())
}

// RetrieveWithCredContext implements [credentials.Provider].
func (c *awsCredentials) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	if cc == nil || cc.Context == nil {
		return c.Retrieve()
	}
	return c.retrieve(cc.Context)
}

func (c *awsCredentials) retrieve(ctx context.Context) (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	if version := awsconfig.FilesVersion(); c.provider == nil || version != c.filesVersion {
		config, err := awsconfig.Load(ctx, "")
		if err != nil {
			return credentials.Value{}, err
		}
		c.provider, c.filesVersion = config.Credentials, version
		c.anonymous.Store(false)
	}
	if c.anonymous.Load() { // outside EC2, each lookup would wait for a timeout
		return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
	}
	// After a failed refresh the SDK returns the old keys, and only logs the cause.
	found, err := c.provider.Retrieve(middleware.SetLogger(ctx, logging.LoggerFunc(func(_ logging.Classification, format string, args ...any) {
		c.problem.Store(new(fmt.Sprintf(format, args...)))
	})))
	if err != nil && ctx.Err() == nil && aws.IsCredentialsProvider(c.provider, (*ec2rolecreds.Provider)(nil)) {
		c.problem.Store(new(fmt.Sprintf("no credentials were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the machine a role (%v)", err)))
		c.anonymous.Store(true)
		c.accessKeyID = ""
		return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
	}
	if err != nil {
		return credentials.Value{}, fmt.Errorf("get AWS credentials: %w", err)
	}
	if found.AccessKeyID != c.accessKeyID {
		c.accessKeyID = found.AccessKeyID
		c.problem.Store(nil)
	}
	return credentials.Value{
		AccessKeyID: found.AccessKeyID, SecretAccessKey: found.SecretAccessKey, SessionToken: found.SessionToken,
		SignerType: credentials.SignatureV4,
	}, nil
}

// denied takes the error of a request that the service denied, and adds what is wrong with the
// credentials, if anything. After an anonymous request, the next one looks for credentials again.
func (c *awsCredentials) denied(err error) error {
	c.anonymous.Store(false)
	if problem := c.problem.Load(); problem != nil {
		return fmt.Errorf("%w; %s", err, *problem)
	}
	return err
}
