package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ottla-io/ottla/internal/env"
)

// s3 is one bucket.
type s3 struct {
	o         env.ObjectStoreOptions
	client    *minio.Core
	transport *http.Transport
}

func openS3(o env.ObjectStoreOptions) (*s3, error) {
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || len(endpoint.Path) > 1 {
		return nil, errors.New("the S3 endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	options := &minio.Options{Creds: credentialsOf(o), Secure: endpoint.Scheme == "https", Region: o.Region, MaxRetries: 1}
	transport, err := minio.DefaultTransport(options.Secure)
	if err != nil {
		return nil, err
	}
	if options.Transport = transport; options.Secure {
		transport.TLSClientConfig.InsecureSkipVerify = o.SkipTLSVerify
	}
	if o.PathStyle != nil {
		if options.BucketLookup = minio.BucketLookupDNS; *o.PathStyle {
			options.BucketLookup = minio.BucketLookupPath
		}
	}
	client, err := minio.NewCore(endpoint.Host, options)
	return &s3{o, client, transport}, err
}

func credentialsOf(o env.ObjectStoreOptions) *credentials.Credentials {
	if o.Credentials != nil {
		return credentials.New(givenCredentials(o.Credentials))
	}
	return credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, &credentials.IAM{}})
}

// givenCredentials is a provider that is asked for every request, so that a file can be rotated.
type givenCredentials func() (env.ObjectCredentials, error)

func (g givenCredentials) IsExpired() bool { return true }

func (g givenCredentials) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return g.Retrieve()
}

func (g givenCredentials) Retrieve() (credentials.Value, error) {
	c, err := g()
	return credentials.Value{
		AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SessionToken: c.SessionToken,
		SignerType: credentials.SignatureV4,
	}, err
}

// put uses one request. A segment is at most 2 GiB, and a killed multipart upload would leave parts
// that no listing of objects shows.
func (s *s3) put(ctx context.Context, key string, body *io.SectionReader) error {
	_, err := s.client.Client.PutObject(ctx, s.o.Bucket, key, body, body.Size(), minio.PutObjectOptions{
		DisableMultipart: true, DisableContentSha256: true, SendContentMd5: s.o.SendMD5, StorageClass: s.o.StorageClass,
	})
	return s3Error(err)
}

func (s *s3) open(ctx context.Context, key string, offset, length int64) (io.ReadCloser, int64, error) {
	var o minio.GetObjectOptions
	if length >= 0 {
		if err := o.SetRange(offset, offset+length-1); err != nil {
			return nil, 0, err
		}
	}
	r, info, _, err := s.client.GetObject(ctx, s.o.Bucket, key, o)
	return r, info.Size, s3Error(err)
}

func (s *s3) delete(ctx context.Context, key string) error {
	return s3Error(s.client.RemoveObject(ctx, s.o.Bucket, key, minio.RemoveObjectOptions{}))
}

func (s *s3) list(ctx context.Context, prefix string, found func(string)) error {
	for object := range s.client.ListObjectsIter(ctx, s.o.Bucket, minio.ListObjectsOptions{Prefix: prefix}) {
		if object.Err != nil {
			return s3Error(object.Err)
		}
		found(object.Key)
	}
	return ctx.Err()
}

func (s *s3) close() { s.transport.CloseIdleConnections() }

func s3Error(err error) error {
	switch r := minio.ToErrorResponse(err); {
	case r.Code == "NoSuchKey":
		return env.ErrObjectMissing
	case r.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return env.ErrObjectShort
	case r.StatusCode == http.StatusForbidden, r.StatusCode == http.StatusUnauthorized, r.Code == "ExpiredToken":
		return fmt.Errorf("%w: %s: %w", env.ErrStoreDenied, r.Code, err)
	case r.StatusCode == http.StatusTooManyRequests, strings.HasPrefix(r.Code, "SlowDown"):
		return fmt.Errorf("%w: %s: %w", env.ErrStoreThrottled, r.Code, err)
	}
	return err
}
