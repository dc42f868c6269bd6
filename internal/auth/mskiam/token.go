package mskiam

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

type signedURL struct{ *identity }

// Name implements [sasl.Mechanism].
func (signedURL) Name() string { return "OAUTHBEARER" }

// Authenticate implements [sasl.Mechanism].
func (m signedURL) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	keys, configured, err := m.retrieve(ctx)
	if err != nil {
		return nil, nil, err
	}
	region := cmp.Or(regionOf(address), configured)
	if region == "" {
		return nil, nil, fmt.Errorf("cannot determine the region in %q: set AWS_REGION", address)
	}
	token, err := presign(ctx, keys, region)
	if err != nil {
		return nil, nil, fmt.Errorf("sign a token for MSK: %w", err)
	}
	return oauth.Auth{Token: token}.AsMechanism().Authenticate(ctx, address)
}

// regionalHost matches b-1.name.id.c2.kafka.eu-west-1.amazonaws.com, and the names of serverless
// clusters, VPC endpoints and dual-stack endpoints.
var regionalHost = regexp.MustCompile(`\.([a-z]+(?:-[a-z]+)+-\d+)\.(?:vpce\.)?(?:amazonaws\.|api\.aws\b)`)

// regionOf returns the region in a broker's address, or "".
func regionOf(address string) string {
	if match := regionalHost.FindStringSubmatch(strings.ToLower(address)); match != nil {
		return match[1]
	}
	return ""
}

// presign returns a token that is valid for 15 minutes. Nobody requests its URL.
// Source: aws/aws-msk-iam-sasl-signer-go.
func presign(ctx context.Context, keys aws.Credentials, region string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://kafka."+region+".amazonaws.com/?Action=kafka-cluster%3AConnect&X-Amz-Expires=900", nil)
	if err != nil {
		return "", err
	}
	signed, _, err := v4.NewSigner().PresignHTTP(ctx, keys, req, fmt.Sprintf("%x", sha256.Sum256(nil)), "kafka-cluster", region, time.Now())
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString([]byte(signed + "&User-Agent=" + userAgent)), nil
}
