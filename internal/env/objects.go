package env

import (
	"errors"
	"io"
	"time"
)

// The causes of a failed ObjectStore request that callers tell apart.
var (
	ErrObjectMissing  = errors.New("the object does not exist")
	ErrObjectShort    = errors.New("the object is shorter than expected")
	ErrStoreDenied    = errors.New("the object store denies access")
	ErrStoreThrottled = errors.New("the object store throttles requests")
)

// ObjectStore holds immutable objects under keys with slashes. Each method makes one attempt and
// calls done once, on any goroutine and never inside the call. A request that fails may have taken
// effect, in whole or in part.
type ObjectStore interface {
	// Put stores an object durably. It reads body piece by piece until it calls done.
	Put(key string, body *io.SectionReader, done func(error))
	// ReadAt fills p with the object's bytes from offset on.
	ReadAt(key string, p []byte, offset int64, done func(error))
	// Get returns a whole object, and fails for one that is larger than maxBytes.
	Get(key string, maxBytes int64, done func([]byte, error))
	// Delete removes an object. A missing object is no error.
	Delete(key string, done func(error))
	// List returns all keys directly under a prefix that ends with a slash, sorted.
	List(prefix string, done func([]string, error))
	// Close cancels the requests in flight.
	Close() error
}

// ObjectStoreOptions name a directory or an S3 bucket.
type ObjectStoreOptions struct {
	Dir string // if set, the other fields are unused

	Bucket, Region string
	Endpoint       string // URL; empty for Amazon S3
	PathStyle      *bool  // nil: as the endpoint suggests
	StorageClass   string
	SendMD5        bool
	SkipTLSVerify  bool
	Timeout        time.Duration // of a whole request; 0 for none
	// Credentials is called for each request. If it is nil, they come from the environment or from
	// the role of the pod or instance.
	Credentials func() (ObjectCredentials, error)
}

// ObjectCredentials sign requests to S3.
type ObjectCredentials struct{ AccessKeyID, SecretAccessKey, SessionToken string }
