package s3

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// checkRegionKnown returns an error if minio-go would send the requests for a region to us-east-1.
// It replaces Amazon's host names from a private table, and that is its default. A presigned URL
// shows the host without a request.
func checkRegionKnown(ctx context.Context, endpoint *url.URL, region string) error {
	const fallback = "us-east-1"
	if region == "" || region == fallback || !s3utils.IsAmazonEndpoint(*endpoint) {
		return nil
	}
	client, err := minio.New(endpoint.Host, &minio.Options{Creds: credentials.NewStaticV4("unused", "unused", ""), Region: region})
	if err != nil {
		return err
	}
	client.SetS3EnableDualstack(false)
	u, err := client.PresignedGetObject(ctx, "bucket", "object", time.Minute, nil)
	if err != nil || !strings.HasSuffix(u.Host, "s3."+fallback+".amazonaws.com") {
		return err
	}
	remedy := "check its spelling; for a new region, set endpoint= to an interface endpoint of your VPC (bucket.vpce-….vpce.amazonaws.com)"
	if strings.HasPrefix(region, "eusc-") { // the European Sovereign Cloud has a domain of its own
		remedy = "add endpoint=s3." + region + ".amazonaws.eu to the URL"
	}
	return fmt.Errorf("the S3 client of this release does not know the region %s: %s", region, remedy)
}
