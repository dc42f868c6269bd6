package s3

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// options are the contents of an s3 URL. A zero field was not given.
type options struct {
	bucket     string
	prefix     string // empty, or ends in a slash
	endpoint   *url.URL
	region     string
	lookup     minio.BucketLookupType
	multipart  *bool
	encryption encrypt.ServerSide
}

func parseURL(u *url.URL) (o options, err error) {
	o.bucket = u.Host
	if o.prefix = strings.Trim(u.Path, "/"); o.prefix != "" {
		o.prefix += "/"
	}
	query := u.Query()
	for key := range query {
		switch value := query.Get(key); key {
		case "endpoint":
			if o.endpoint, err = parseEndpoint(value, o.bucket); err != nil {
				return o, err
			}
		case "region":
			o.region = value
		case "style":
			switch value {
			case "host":
				o.lookup = minio.BucketLookupDNS
			case "path":
				o.lookup = minio.BucketLookupPath
			default:
				return o, errors.New("the style is host or path")
			}
		case "multipart":
			if value != "true" && value != "false" {
				return o, errors.New("multipart is true or false")
			}
			o.multipart = new(value == "true")
		case "sse", "sse-kms-key-id":
			if o.encryption, err = parseEncryption(query.Get("sse"), query.Get("sse-kms-key-id")); err != nil {
				return o, err
			}
		default:
			return o, fmt.Errorf("there is no parameter %s, only endpoint, region, style, multipart, sse and sse-kms-key-id", key)
		}
	}
	return o, nil
}

// parseEndpoint parses the address of a service. minio-go cannot send requests below a path, so
// the only path allowed is the bucket's own.
func parseEndpoint(address, bucket string) (*url.URL, error) {
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the endpoint is the address of a service, as https://host:port")
	}
	if path := strings.Trim(u.Path, "/"); path != "" && path != bucket {
		return nil, fmt.Errorf("the endpoint has the path %s, but the S3 client needs a service at the root of its host: use %s://%s, and put a key prefix after the bucket's name", u.Path, u.Scheme, u.Host)
	}
	return u, nil
}

// parseEncryption takes the values of the AWS CLI's options --sse and --sse-kms-key-id.
func parseEncryption(sse, keyID string) (encrypt.ServerSide, error) {
	switch {
	case sse == "aws:kms":
		return encrypt.NewSSEKMS(keyID, nil)
	case keyID != "":
		return nil, errors.New("sse-kms-key-id needs sse=aws:kms")
	case sse == "AES256":
		return encrypt.NewSSE(), nil
	}
	return nil, errors.New("sse is AES256 or aws:kms")
}
