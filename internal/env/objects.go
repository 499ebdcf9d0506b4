package env

import (
	"errors"
	"io"
	"time"
)

// The causes of a failed ObjectStore request that callers handle differently.
var (
	ErrObjectMissing    = errors.New("the object does not exist")
	ErrObjectExists     = errors.New("the object exists already")
	ErrObjectShort      = errors.New("the object is shorter than expected")
	ErrObjectArchived   = errors.New("the object is in an archive storage class; restore it with the provider's tools, and exempt its prefix from the lifecycle rule")
	ErrStoreDenied      = errors.New("the object store denies access")
	ErrStoreThrottled   = errors.New("the object store throttles requests")
	ErrDamagedInTransit = errors.New("the data was damaged in transit")
	ErrNoCredentials    = errors.New("cannot get credentials for the object store")
)

// ObjectStore holds immutable objects, whose keys are paths separated by slashes. Each method
// returns at once, and later calls done once, on any goroutine. The store may retry a request a few
// times before it reports a failure. A request that fails may have taken effect, in whole or in
// part.
type ObjectStore interface {
	// Put stores an object durably. It reads body piece by piece until it calls done.
	Put(key string, body *io.SectionReader, done func(error))
	// PutIfAbsent is Put that fails with ErrObjectExists if the key has an object. The object appears
	// whole or not at all. After a lost response, the existing object can be the caller's own, even
	// within one call: read it to find out.
	PutIfAbsent(key string, body *io.SectionReader, done func(error))
	// ReadAt fills p with the object's bytes from offset on.
	ReadAt(key string, p []byte, offset int64, done func(error))
	// Get returns a whole object, and fails for one that is larger than maxBytes.
	Get(key string, maxBytes int64, done func([]byte, error))
	// Delete removes an object. It is not an error if the object does not exist.
	Delete(key string, done func(error))
	// List returns all keys directly under a prefix that is empty or ends with a slash, sorted. A directory store
	// also returns the subdirectories there, even empty ones.
	List(prefix string, done func([]string, error))
	// ListAfter returns the first limit objects, at any depth, whose keys start with a prefix and sort
	// after the key after, in byte order. Fewer than limit means that there are no more.
	ListAfter(prefix, after string, limit int, done func([]ObjectInfo, error))
	// AbortUploads discards the parts of interrupted uploads whose keys start with a prefix.
	AbortUploads(prefix string, done func(error))
	// Close cancels the requests in flight. A directory waits a few seconds at most until its uploads have ended.
	Close() error
}

// ObjectInfo is an entry of a listing.
type ObjectInfo struct {
	Key  string
	Size int64
}

// ObjectStoreOptions name a directory, or a bucket of S3, Azure Blob Storage or Google Cloud Storage.
type ObjectStoreOptions struct {
	UploadBytesPerSecond int64 // the limit for all uploads together; 0 for none
	Rand                 Rand  // for the jitter of retries; nil retries at once
	// KeepsCPU is for a process that serves no clients. Otherwise an upload yields the CPU to waiting threads.
	KeepsCPU bool
	// OnDelay, if set, is called for a failure that does not end its request: the store retries,
	// keeps waiting, or keeps using its current credentials. It runs on any goroutine.
	OnDelay func(ObjectVerb, error)

	Dir string // the directory that holds the objects; if set, the fields below are unused

	// One of these selects its service in place of S3. Only Bucket, Endpoint, PartBytes and the timeouts apply then.
	Azure *AzureLogin
	GCS   *GCSLogin

	Bucket, Region string
	Endpoint       string // URL; empty for the service's own
	PathStyle      *bool  // nil chooses the addressing style from the endpoint
	StorageClass   string
	PartBytes      int64 // a larger object is uploaded in parts of this size; 0 for 25 MiB
	SignPayload    bool  // sign the body even over HTTPS; over HTTP it is always signed
	SkipTLSVerify  bool
	Timeout        time.Duration // of an API call with its retries; 0 for none
	AttemptTimeout time.Duration // of each attempt; 0 for none
	// Credentials is called for each request. If it is nil, the credentials come from the
	// environment, an AWS profile, or the role of the pod or instance.
	Credentials func() (ObjectCredentials, error)
}

// AzureLogin has at most one of Key, SASToken and ConnectionString. Without any, the process's identity is used.
type AzureLogin struct{ Account, Key, SASToken, ConnectionString string }

// GCSLogin says how requests to Google Cloud Storage are authorized.
type GCSLogin struct {
	IsAnonymous bool
	// Credentials is called for each request, and returns JSON. If it is nil, the application default
	// credentials are used.
	Credentials func() ([]byte, error)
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
