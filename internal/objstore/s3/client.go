package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"ottla/internal/auth/awsconfig"
	"ottla/internal/objstore/transfer"
)

// maxSilence is how long no byte may move on a connection while somebody waits for it. Only tests
// change it.
var maxSilence = transfer.MaxSilence

// connect returns the store's client, which the first successful call creates. A mistake in the AWS
// configuration therefore fails requests until it is corrected, but does not stop the broker.
func (s *bucketStore) connect(ctx context.Context) (*minio.Core, error) {
	if client := s.client.Load(); client != nil {
		return client, nil
	}
	config, err := awsconfig.Load(ctx, "")
	if err != nil {
		return nil, err
	}
	endpoint, err := s.resolveEndpoint(config)
	if err != nil {
		return nil, err
	}
	transport, err := transfer.NewTransport(maxSilence)
	if err != nil {
		return nil, err
	}
	if endpoint.Scheme == "https" {
		if err := config.AddCABundle(transport); err != nil {
			return nil, err
		}
	}
	region := cmp.Or(s.region, s3utils.GetRegionFromURL(*endpoint))
	if err := checkRegionKnown(ctx, endpoint, region); err != nil {
		return nil, err
	}
	client, err := s.newClient(config, transport, endpoint, cmp.Or(region, config.Region))
	if err != nil {
		return nil, err
	}
	if region == "" && config.Region != "" {
		// AWS_REGION is often the machine's region, and the bucket may be in another.
		if client, err = s.verifyRegion(ctx, config, transport, client); err != nil {
			transport.CloseIdleConnections()
			return nil, errors.Join(s.explain(err), checkRegionKnown(ctx, endpoint, config.Region))
		}
	}
	s.client.CompareAndSwap(nil, client)
	return s.client.Load(), nil
}

func (s *bucketStore) resolveEndpoint(config awsconfig.Config) (*url.URL, error) {
	switch region := cmp.Or(s.region, config.Region); {
	case s.endpoint != nil:
		return s.endpoint, nil
	case config.S3Endpoint != "":
		endpoint, err := parseEndpoint(config.S3Endpoint, s.bucket)
		if err != nil {
			return nil, fmt.Errorf("AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or endpoint_url: %w", err)
		}
		return endpoint, nil
	case !config.FIPS:
		return &url.URL{Scheme: "https", Host: "s3.amazonaws.com"}, nil // minio-go inserts the region
	case region == "":
		return nil, errors.New("a FIPS endpoint needs a region: add region= to the URL")
	case config.DualStack:
		return &url.URL{Scheme: "https", Host: "s3-fips.dualstack." + region + ".amazonaws.com"}, nil
	default:
		return &url.URL{Scheme: "https", Host: "s3-fips." + region + ".amazonaws.com"}, nil
	}
}

// newClient returns a client that signs for region. If that is empty, the client asks the service
// for the bucket's region.
func (s *bucketStore) newClient(config awsconfig.Config, transport *http.Transport, endpoint *url.URL, region string) (*minio.Core, error) {
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: s.signer, Secure: endpoint.Scheme == "https", Transport: transport, Region: region, BucketLookup: s.lookup, MaxRetries: 3, // callers try again later
	})
	if err != nil {
		return nil, err
	}
	// minio-go defaults to dual-stack host names, which IPv4 interface endpoints of a VPC lack.
	client.SetS3EnableDualstack(config.DualStack || strings.Contains(endpoint.Host, "dualstack."))
	return client, nil
}

// verifyRegion returns client if the service accepts its region, and otherwise a client for the
// region that the service names.
func (s *bucketStore) verifyRegion(ctx context.Context, config awsconfig.Config, transport *http.Transport, client *minio.Core) (*minio.Core, error) {
	refusal := s.probe(ctx, client)
	if refusal == nil {
		return client, nil
	}
	// Services report a wrong region with various codes, so any refusal may mean that.
	response := minio.ToErrorResponse(refusal)
	if response.StatusCode == 0 || response.StatusCode >= http.StatusInternalServerError || response.Region == config.Region {
		return nil, refusal
	}
	if err := checkRegionKnown(ctx, client.EndpointURL(), response.Region); err != nil {
		return nil, err
	}
	other, err := s.newClient(config, transport, client.EndpointURL(), response.Region)
	if err != nil {
		return nil, err
	}
	if err = s.probe(ctx, other); err == nil {
		return other, nil
	}
	if response.Region != "" { // the first refusal was only about the region
		return nil, err
	}
	return nil, refusal
}

// probe lists at most one object. Unlike HeadBucket, that needs no permission outside the prefix.
func (s *bucketStore) probe(ctx context.Context, client *minio.Core) error {
	for o := range client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix, Recursive: true, MaxKeys: 1}) {
		return o.Err
	}
	return ctx.Err()
}
