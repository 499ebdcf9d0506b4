package objectstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ottla-io/ottla/internal/env"
)

// s3 is the backend for one S3 bucket.
type s3 struct {
	opts                 env.ObjectStoreOptions
	client               *minio.Core
	transport            *http.Transport
	ambient              *ambientCredentials // nil if the options give credentials
	sendMD5, signPayload bool
	directoryBucket      bool     // one of Amazon's, which list only by prefixes that end with a slash
	keysToAbort          sync.Map // keys whose failed multipart upload could not be aborted
}

func openS3(ctx context.Context, o env.ObjectStoreOptions, authorities []*x509.Certificate) (*s3, error) {
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || len(endpoint.Path) > 1 {
		return nil, errors.New("the S3 endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	options := &minio.Options{Secure: endpoint.Scheme == "https", Region: o.Region, MaxRetries: 1, BucketLookup: bucketLookup(o, endpoint)}
	s := &s3{opts: o, directoryBucket: s3utils.IsS3ExpressBucket(o.Bucket)}
	s.sendMD5 = !s.directoryBucket
	s.signPayload = o.SignPayload || !options.Secure || !s.sendMD5
	source := o.Credentials
	if source == nil {
		s.ambient = newAmbientCredentials(ctx, o)
		source = s.ambient.get
	}
	options.Creds = credentials.New(provider(source))
	if s.transport, err = minio.DefaultTransport(options.Secure); err != nil {
		return nil, err
	}
	s.transport.MaxIdleConnsPerHost = idleConnections
	options.Transport = regionFallback{keepAliveTransport{s.transport}, cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))}
	if options.Secure {
		s.transport.TLSClientConfig.InsecureSkipVerify = o.SkipTLSVerify
		trust(s.transport.TLSClientConfig, authorities)
	}
	if s.client, err = minio.NewCore(endpoint.Host, options); err != nil {
		return nil, err
	}
	// The library would switch to Amazon's dual-stack host names by default. Use them only if the
	// endpoint asks for them, because firewall rules usually list the plain names.
	s.client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack."))
	return s, nil
}

// trust adds authorities to those of the system and of SSL_CERT_FILE.
func trust(c *tls.Config, authorities []*x509.Certificate) {
	for _, authority := range authorities {
		if c.RootCAs == nil {
			system, _ := x509.SystemCertPool() // a machine may have none
			c.RootCAs = cmp.Or(system, x509.NewCertPool())
		}
		c.RootCAs.AddCert(authority)
	}
}

// bucketLookup chooses whether the bucket's name goes into the URL's path or into its host name.
// Like the AWS SDK, it overrides PathStyle=false where the host name cannot work: the endpoint is
// an IP address, or the bucket's name has a dot, which the TLS certificate would not cover.
func bucketLookup(o env.ObjectStoreOptions, endpoint *url.URL) minio.BucketLookupType {
	switch _, parseIPErr := netip.ParseAddr(endpoint.Hostname()); {
	case o.PathStyle == nil:
		return minio.BucketLookupAuto
	case *o.PathStyle, parseIPErr == nil, endpoint.Scheme == "https" && strings.Contains(o.Bucket, "."):
		return minio.BucketLookupPath
	}
	return minio.BucketLookupDNS
}

func (s *s3) open(ctx context.Context, key string, offset, length int64) (io.ReadCloser, int64, error) {
	var getOpts minio.GetObjectOptions
	if length >= 0 {
		if err := getOpts.SetRange(offset, offset+length-1); err != nil {
			return nil, 0, err
		}
	}
	r, info, _, err := s.client.GetObject(ctx, s.opts.Bucket, key, getOpts)
	return r, info.Size, s.classify(err)
}

func (s *s3) delete(ctx context.Context, key string) error {
	return s.classify(s.client.RemoveObject(ctx, s.opts.Bucket, key, minio.RemoveObjectOptions{}))
}

func (s *s3) list(ctx context.Context, l listing, found func(env.ObjectInfo) bool) error {
	if s.directoryBucket && l.isRecursive {
		return fmt.Errorf("%w: a directory bucket does not list its keys in order", errors.ErrUnsupported)
	}
	options := minio.ListObjectsOptions{Prefix: l.prefix, StartAfter: l.after, Recursive: l.isRecursive, MaxKeys: l.pageSize}
	for object := range s.client.ListObjectsIter(ctx, s.opts.Bucket, options) {
		if object.Err != nil {
			return s.classify(object.Err)
		}
		if !found(env.ObjectInfo{Key: object.Key, Size: object.Size}) {
			return nil
		}
	}
	return ctx.Err()
}

func (s *s3) close() { s.transport.CloseIdleConnections() }

// checksumCodes are the error codes with which servers refuse a body that was damaged in transit.
var checksumCodes = []string{"BadDigest", "InvalidDigest", "XAmzContentSHA256Mismatch"}

// classify wraps an S3 error in the matching error of env.ObjectStore, if there is one.
func (s *s3) classify(err error) error {
	switch r := minio.ToErrorResponse(err); {
	case r.Code == "NoSuchKey":
		return env.ErrObjectMissing
	case r.Code == "InvalidObjectState": // with the status 403
		return env.ErrObjectArchived
	case r.StatusCode == http.StatusPreconditionFailed:
		return env.ErrObjectExists
	case r.StatusCode == http.StatusNotImplemented, r.Code == "NotImplemented":
		return fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	case r.Code == "PermanentRedirect", r.Code == "AuthorizationHeaderMalformed":
		return fmt.Errorf("%w (set s3.region to the bucket's region)", err)
	case r.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return env.ErrObjectShort
	case r.StatusCode == http.StatusForbidden, r.StatusCode == http.StatusUnauthorized, r.Code == "ExpiredToken":
		if why := s.ambient.whyUnsigned(); why != nil {
			err = fmt.Errorf("%w (the request was not signed: %s)", err, why.Error())
		}
		return fmt.Errorf("%w: %s: %w", env.ErrStoreDenied, r.Code, err)
	case r.StatusCode == http.StatusTooManyRequests, strings.HasPrefix(r.Code, "SlowDown"):
		return fmt.Errorf("%w: %s: %w", env.ErrStoreThrottled, r.Code, err)
	case slices.Contains(checksumCodes, r.Code):
		return fmt.Errorf("%w: %s: %w", env.ErrDamagedInTransit, r.Code, err)
	}
	return err
}

func (s *s3) transient(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	var r minio.ErrorResponse
	switch {
	case is(env.ErrStoreThrottled), is(env.ErrDamagedInTransit):
		return true
	case isFinal(err):
		return false
	case !errors.As(err, &r): // the connection failed, or the response was garbled
		return true
	}
	return r.StatusCode >= http.StatusInternalServerError && r.StatusCode != http.StatusNotImplemented ||
		r.StatusCode == http.StatusRequestTimeout || slices.Contains([]string{"RequestTimeout", "InternalError", "IncompleteBody", "ConditionalRequestConflict"}, r.Code)
}
