package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"ottla/internal/objstore/transfer"
)

// abortTimeout limits the cleanup of a failed multipart upload, which can delay a shutdown.
const abortTimeout = 2 * time.Second

// Put implements [objstore.Store]. Each request with data has a signed Content-MD5 header. That
// replaces minio-go's chunked payload signature, which some services do not accept.
func (s *bucketStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	u := upload{client: client, bucket: s.bucket, key: s.prefix + name, data: data, size: size,
		options: minio.PutObjectOptions{ServerSideEncryption: s.encryption, DisableContentSha256: true}}
	switch {
	case size <= transfer.PartBytes:
		return s.explain(u.sendBuffered(ctx))
	case s.usesMultipart(client):
		return s.explain(u.sendMultipart(ctx))
	}
	return s.explain(u.sendStreamed(ctx))
}

// usesMultipart has minio-go's default: every service but Google Cloud Storage.
func (s *bucketStore) usesMultipart(client *minio.Core) bool {
	if s.multipart != nil {
		return *s.multipart
	}
	return !s3utils.IsGoogleEndpoint(*client.EndpointURL())
}

// An upload is one call of Put.
type upload struct {
	client      *minio.Core
	bucket, key string
	data        io.ReaderAt
	size        int64 // bytes
	options     minio.PutObjectOptions
}

// sendBuffered uploads an object of one part in one request.
func (u *upload) sendBuffered(ctx context.Context) error {
	return transfer.SendParts(ctx, u.data, u.size, func(ctx context.Context, p transfer.Part) error {
		_, err := u.client.PutObject(ctx, u.bucket, u.key, bytes.NewReader(p.Data), u.size, contentMD5(p.MD5), "", u.options)
		return err
	})
}

// sendStreamed uploads an object of any size in one request. It reads the data twice.
func (u *upload) sendStreamed(ctx context.Context) error {
	sum, err := transfer.MD5(ctx, u.data, u.size)
	if err != nil {
		return err
	}
	_, err = u.client.PutObject(ctx, u.bucket, u.key, io.NewSectionReader(u.data, 0, u.size), u.size, contentMD5(sum), "", u.options)
	return err
}

// sendMultipart does not use minio-go's own multipart upload. With Content-MD5 that sends one part
// at a time, and it cannot abort an upload whose context was canceled.
func (u *upload) sendMultipart(ctx context.Context) error {
	id, err := u.client.NewMultipartUpload(ctx, u.bucket, u.key, u.options)
	if err != nil {
		return err
	}
	parts := make([]minio.CompletePart, transfer.PartCount(u.size))
	err = transfer.SendParts(ctx, u.data, u.size, func(ctx context.Context, p transfer.Part) error {
		sent, err := u.client.PutObjectPart(ctx, u.bucket, u.key, id, p.Index+1, bytes.NewReader(p.Data), int64(len(p.Data)),
			minio.PutObjectPartOptions{Md5Base64: contentMD5(p.MD5), DisableContentSha256: true})
		parts[p.Index] = minio.CompletePart{PartNumber: sent.PartNumber, ETag: sent.ETag}
		return err
	})
	if err == nil {
		_, err = u.client.CompleteMultipartUpload(ctx, u.bucket, u.key, id, parts, minio.PutObjectOptions{})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = u.client.AbortMultipartUpload(ctx, u.bucket, u.key, id) // else left to a lifecycle rule
	}
	return err
}

func contentMD5(sum [md5.Size]byte) string { return base64.StdEncoding.EncodeToString(sum[:]) }
