// Package azure is an [objstore.Store] in a container of Azure Blob Storage. Objects are block
// blobs. Of the product only the ottla command imports it; see [objstore.Register].
package azure

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/url"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"ottla/internal/objstore"
	"ottla/internal/objstore/transfer"
)

type store struct {
	client     *container.Client
	container  string
	prefix     string             // empty, or ends in a slash
	encryption *blob.CPKScopeInfo // nil for the container's default
}

func (s *store) blob(name string) *blockblob.Client {
	return s.client.NewBlockBlobClient(s.prefix + name)
}

// Put implements [objstore.Store]. Each request with data has a Content-MD5 header.
func (s *store) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if size > transfer.PartBytes {
		return s.explain(name, s.putBlocks(ctx, s.blob(name), data, size))
	}
	return s.explain(name, transfer.SendParts(ctx, data, size, func(ctx context.Context, p transfer.Part) error {
		_, err := s.blob(name).Upload(ctx, streaming.NopCloser(bytes.NewReader(p.Data)),
			&blockblob.UploadOptions{TransactionalValidation: blob.TransferValidationTypeMD5(p.MD5[:]), CPKScopeInfo: s.encryption})
		return err
	}))
}

// putBlocks needs no cleanup after a failure: the service expires uncommitted blocks.
func (s *store) putBlocks(ctx context.Context, client *blockblob.Client, data io.ReaderAt, size int64) error {
	upload := rand.Text() // keeps apart the blocks of two uploads to one name
	ids := make([]string, transfer.PartCount(size))
	err := transfer.SendParts(ctx, data, size, func(ctx context.Context, p transfer.Part) error {
		// All block ids of a blob must have the same length.
		ids[p.Index] = base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%s-%06d", upload, p.Index))
		_, err := client.StageBlock(ctx, ids[p.Index], streaming.NopCloser(bytes.NewReader(p.Data)),
			&blockblob.StageBlockOptions{TransactionalValidation: blob.TransferValidationTypeMD5(p.MD5[:]), CPKScopeInfo: s.encryption})
		return err
	})
	if err != nil {
		return err
	}
	_, err = client.CommitBlockList(ctx, ids, &blockblob.CommitBlockListOptions{CPKScopeInfo: s.encryption})
	return err
}

// Get implements [objstore.Store].
func (s *store) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	response, err := s.blob(name).DownloadStream(ctx, &blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: off, Count: n}})
	if err != nil {
		return nil, s.explain(name, err)
	}
	return objstore.Exactly(response.Body, n), nil
}

// List implements [objstore.Store].
func (s *store) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		pages := s.client.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{
			Prefix: new(s.prefix + prefix), Include: container.ListBlobsInclude{Metadata: true},
		})
		for pages.More() {
			page, err := pages.NextPage(ctx)
			if err == nil && page.Segment == nil {
				err = errors.New("the response is not a listing of blobs: check the endpoint")
			}
			if err != nil {
				yield(objstore.Object{}, s.explain(prefix, err))
				return
			}
			for _, item := range page.Segment.BlobItems {
				if value(item.Metadata["hdi_isfolder"]) == "true" || strings.HasSuffix(value(item.Name), "/") { // a directory, or its marker
					continue
				}
				name, properties := strings.TrimPrefix(value(item.Name), s.prefix), value(item.Properties)
				if !yield(objstore.Object{Name: name, Size: value(properties.ContentLength), Modified: value(properties.LastModified)}, nil) {
					return
				}
			}
		}
	}
}

// Delete implements [objstore.Store].
func (s *store) Delete(ctx context.Context, name string) error {
	_, err := s.blob(name).Delete(ctx, nil)
	if bloberror.HasCode(err, bloberror.BlobNotFound) {
		return nil
	}
	return s.explain(name, err)
}

// Versioned implements [objstore.Versioner].
func (s *store) Versioned(ctx context.Context, name string) (bool, error) {
	properties, err := s.blob(name).GetProperties(ctx, nil)
	return value(properties.VersionID) != "", s.explain(name, err)
}

// explain turns the library's error about an object, or nil, into that of an [objstore.Store].
func (s *store) explain(name string, err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		address, _, _ := strings.Cut(failed.URL, "?") // the query may be a SAS token
		return &url.Error{Op: failed.Op, URL: address, Err: failed.Err}
	}
	response, ok := errors.AsType[*azcore.ResponseError](err)
	switch {
	case !ok:
		return err
	case bloberror.HasCode(err, bloberror.BlobNotFound):
		return fmt.Errorf("%s: %w", s.prefix+name, fs.ErrNotExist)
	case bloberror.HasCode(err, bloberror.ContainerNotFound):
		return fmt.Errorf("there is no container %s: create it with Azure's tools, or correct its name", s.container)
	case bloberror.HasCode(err, bloberror.SnapshotsPresent):
		return fmt.Errorf("%s has snapshots, which ottla does not delete: delete them, and exclude the container %s from the tool that takes them", s.prefix+name, s.container)
	}
	// The library's own text is a dump of many lines.
	document := struct{ Message string }{response.RawResponse.Status}
	if body, err := runtime.Payload(response.RawResponse); err == nil {
		_ = xml.Unmarshal(body, &document) // without an error document the status remains
	}
	return fmt.Errorf("%s: %s", cmp.Or(response.ErrorCode, "unexpected response"), strings.Join(strings.Fields(document.Message), " "))
}

// value returns an optional field of a response, or zero.
func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
