package env

import (
	"errors"
	"io"
	"time"
)

// The causes of a failed ObjectStore request that callers handle differently.
var (
	ErrObjectMissing    = errors.New("the object does not exist")
	ErrObjectShort      = errors.New("the object is shorter than expected")
	ErrStoreDenied      = errors.New("the object store denies access")
	ErrStoreThrottled   = errors.New("the object store throttles requests")
	ErrDamagedInTransit = errors.New("the data was damaged in transit")
	ErrNoCredentials    = errors.New("cannot get credentials for the object store")
)

// ObjectStore holds immutable objects under keys with slashes. Each method calls done once, on any
// goroutine and never inside the call; it may retry a few times. A request that fails may
// have taken effect, in whole or in part.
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
	// AbortUploads discards the parts of interrupted uploads whose keys start with a prefix.
	AbortUploads(prefix string, done func(error))
	// Close cancels the requests in flight.
	Close() error
}

// ObjectStoreOptions name a directory or an S3 bucket.
type ObjectStoreOptions struct {
	UploadBytesPerSecond int64 // of all uploads together; 0 for no limit
	Rand                 Rand  // for the jitter of retries; nil retries at once
	// OnDelay, if set, is called for a failure that does not end its request: the store retries,
	// keeps waiting, or keeps using its current credentials. It runs on any goroutine.
	OnDelay func(ObjectVerb, error)

	Dir string // if set, the fields below are unused

	Bucket, Region string
	Endpoint       string // URL; empty for Amazon S3
	PathStyle      *bool  // nil: as the endpoint suggests
	StorageClass   string
	PartBytes      int64 // a larger object is uploaded in parts of this size; 0 for 25 MiB
	SignPayload    bool  // also over HTTPS
	SkipTLSVerify  bool
	Timeout        time.Duration // of an API call with its retries; 0 for none
	AttemptTimeout time.Duration // of each attempt; 0 for none
	// Credentials is called for each request. If it is nil, they come from the environment, an AWS
	// profile, or the role of the pod or instance.
	Credentials func() (ObjectCredentials, error)
}

// ObjectVerb is the kind of a request to an ObjectStore.
type ObjectVerb string

// The verbs. ObjectSign is the renewal of credentials.
const (
	ObjectPut    ObjectVerb = "put"
	ObjectGet    ObjectVerb = "get"
	ObjectDelete ObjectVerb = "delete"
	ObjectList   ObjectVerb = "list"
	ObjectSign   ObjectVerb = "sign"
)

// ObjectCredentials sign requests to S3.
type ObjectCredentials struct{ AccessKeyID, SecretAccessKey, SessionToken string }
