package objectstore

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/ottla-io/ottla/internal/env"
)

// azure is the backend for one container of Azure Blob Storage.
type azure struct {
	httpBackend
	container  *container.Client
	blockBytes int64
}

func openAzure(o env.ObjectStoreOptions, authorities []*x509.Certificate) (a *azure, err error) {
	a = &azure{httpBackend: newHTTPBackend(authorities), blockBytes: cmp.Or(o.PartBytes, defaultPartBytes)}
	a.container, err = a.logIn(o)
	return a, err
}

func (a *azure) put(r request, body *io.SectionReader, ifAbsent bool) error {
	var condition *blob.AccessConditions // for the request that makes the object appear
	if ifAbsent {
		condition = &blob.AccessConditions{ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfNoneMatch: new(azcore.ETagAny)}}
	}
	object := a.container.NewBlockBlobClient(r.key)
	if body.Size() <= a.blockBytes {
		return a.send(r, body, func(ctx context.Context, data io.ReadSeekCloser, checksum blob.TransferValidationType) error {
			_, err := object.Upload(ctx, data, &blockblob.UploadOptions{TransactionalValidation: checksum, AccessConditions: condition})
			return err
		})
	}
	// All writers of a key share its uncommitted blocks, so each upload needs ids of its own, all of one length.
	upload := rand.Text()
	var ids []string
	for i, block := range pieces(body, max(a.blockBytes, body.Size()/blockblob.MaxBlocks+1)) {
		ids = append(ids, base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%.26s-%05d", upload, i)))
		err := a.send(r, block, func(ctx context.Context, data io.ReadSeekCloser, checksum blob.TransferValidationType) error {
			_, err := object.StageBlock(ctx, ids[i], data, &blockblob.StageBlockOptions{TransactionalValidation: checksum})
			return err
		})
		if err != nil {
			return err
		}
	}
	return r.call(func(at attempt) error {
		_, err := object.CommitBlockList(at.ctx, ids, &blockblob.CommitBlockListOptions{AccessConditions: condition})
		return classifyAzure(err)
	})
}

// send uploads an object or one of its blocks, with its MD5.
func (a *azure) send(r request, body *io.SectionReader, call func(context.Context, io.ReadSeekCloser, blob.TransferValidationType) error) error {
	if err := r.pace(body.Size()); err != nil {
		return err
	}
	checksum, err := sum(md5.New(), body)
	if err != nil {
		return err
	}
	return r.call(func(at attempt) error {
		return classifyAzure(call(at.ctx, streaming.NopCloser(at.watch(body)), blob.TransferValidationTypeMD5(checksum)))
	})
}

func (a *azure) open(ctx context.Context, key string, offset, length int64) (io.ReadCloser, int64, error) {
	resp, err := a.container.NewBlobClient(key).DownloadStream(ctx, &blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: offset, Count: max(length, 0)}})
	if err != nil {
		return nil, 0, classifyAzure(err)
	}
	return resp.Body, *cmp.Or(resp.ContentLength, new(int64(-1))), nil
}

func (a *azure) delete(ctx context.Context, key string) error {
	_, err := a.container.NewBlobClient(key).Delete(ctx, nil)
	return classifyAzure(err)
}

func (a *azure) list(ctx context.Context, l listing, found func(env.ObjectInfo) bool) error {
	options := &container.ListBlobsFlatOptions{Prefix: &l.prefix, MaxResults: new(int32(l.pageSize) + 1)}
	if l.after > l.prefix {
		ctx = context.WithValue(ctx, startFrom{}, l.after)
	}
	for pages := a.container.NewListBlobsFlatPager(options); pages.More(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return classifyAzure(err)
		}
		if page.Segment == nil {
			return errors.New("the response is no listing of a container")
		}
		for _, item := range page.Segment.BlobItems {
			if item.Name == nil || item.Properties == nil || item.Properties.ContentLength == nil {
				return errors.New("the listing has an object without a name or a size")
			}
			if l.includes(*item.Name) && !found(env.ObjectInfo{Key: *item.Name, Size: *item.Properties.ContentLength}) {
				return nil
			}
		}
	}
	return nil
}

// startFrom adds the parameter of that name to a listing's first request, from the request's context.
// The SDK's pager drops its own option StartFrom, so each listing would begin at the first key.
type startFrom struct{}

func (startFrom) Do(req *policy.Request) (*http.Response, error) {
	raw := req.Raw()
	if key, ok := raw.Context().Value(startFrom{}).(string); ok && !raw.URL.Query().Has("marker") {
		raw.URL.RawQuery += "&startFrom=" + strings.ReplaceAll(url.QueryEscape(key), "+", "%20")
	}
	return req.Next()
}

// classifyAzure turns an error of the SDK into one of env.ObjectStore, or into one line without a secret.
func classifyAzure(err error) error {
	resp, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok || errors.Is(err, env.ErrNoCredentials) {
		return withoutURL(err)
	}
	r := &refusal{resp.StatusCode, cmp.Or(resp.ErrorCode, "no error code")}
	switch {
	case bloberror.HasCode(err, bloberror.BlobNotFound):
		return env.ErrObjectMissing
	case bloberror.HasCode(err, bloberror.BlobAlreadyExists, bloberror.ConditionNotMet):
		return env.ErrObjectExists
	case bloberror.HasCode(err, bloberror.BlobArchived, bloberror.BlobBeingRehydrated):
		return env.ErrObjectArchived
	case bloberror.HasCode(err, bloberror.ServerBusy):
		return fmt.Errorf("%w: %w", env.ErrStoreThrottled, r)
	case bloberror.HasCode(err, bloberror.MD5Mismatch):
		return fmt.Errorf("%w: %w", env.ErrDamagedInTransit, r)
	}
	return r.classify()
}
