package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/awsauth"
)

// provider adapts a function to the S3 client's credentials.Provider. It always claims to be
// expired, so the client calls the function for every request. Empty credentials leave the request
// unsigned.
type provider func() (env.ObjectCredentials, error)

func (p provider) IsExpired() bool { return true }

func (p provider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return p.Retrieve()
}

func (p provider) Retrieve() (credentials.Value, error) {
	c, err := p()
	if err != nil {
		return credentials.Value{}, fmt.Errorf("%w: %w", env.ErrNoCredentials, err)
	}
	if c.AccessKeyID == "" {
		return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
	}
	return credentials.Value{
		AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SessionToken: c.SessionToken, SignerType: credentials.SignatureV4,
	}, nil
}

const (
	minLookupInterval = time.Second
	maxLookupBackoff  = time.Minute
	// staticLifetime is how often credentials without an expiry are looked up again.
	staticLifetime = 5 * time.Minute
)

// ambientCredentials are the credentials that the process finds by itself: in environment
// variables, an AWS profile or an IAM role. They are renewed in the background after half of their
// lifetime, and stay in use until they expire.
type ambientCredentials struct {
	ctx    context.Context
	report func(env.ObjectVerb, error)
	now    func() time.Time
	rand   env.Rand
	proxy  func(*http.Request) (*url.URL, error) // for requests to STS
	// allowUnsigned lets requests go out unsigned as long as no credentials have ever been found.
	// It is set if the store has a custom endpoint and no environment variable names a source of
	// credentials.
	allowUnsigned bool

	mu       sync.Mutex
	value    credentials.Value
	err      error // the error of the last lookup
	failures int   // consecutive failed lookups
	renewAt  time.Time
	renewing chan struct{} // closed when the lookup in progress ends
}

func newAmbientCredentials(ctx context.Context, o env.ObjectStoreOptions) *ambientCredentials {
	return &ambientCredentials{
		ctx: ctx, report: o.OnDelay, now: time.Now, rand: o.Rand, proxy: http.ProxyFromEnvironment,
		allowUnsigned: o.Endpoint != "" && !awsauth.HasNamedSource(),
	}
}

// get returns the current credentials, and starts their renewal if it is due. It waits for the
// renewal only if there are no valid credentials and requests may not go out unsigned.
func (a *ambientCredentials) get() (env.ObjectCredentials, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.renewing == nil && !a.now().Before(a.renewAt) {
		a.renewing = make(chan struct{})
		go a.renew()
	}
	if renewing := a.renewing; renewing != nil && !a.valid() && !a.sendsUnsigned() {
		a.mu.Unlock()
		<-renewing
		a.mu.Lock()
	}
	if !a.valid() && !a.sendsUnsigned() {
		return env.ObjectCredentials{}, cmp.Or(a.err, errors.New("they have expired"))
	}
	return env.ObjectCredentials{AccessKeyID: a.value.AccessKeyID, SecretAccessKey: a.value.SecretAccessKey, SessionToken: a.value.SessionToken}, nil
}

func (a *ambientCredentials) valid() bool {
	return a.value.AccessKeyID != "" && (a.value.Expiration.IsZero() || a.now().Before(a.value.Expiration))
}

func (a *ambientCredentials) sendsUnsigned() bool {
	return a.allowUnsigned && a.err != nil && a.value.AccessKeyID == ""
}

// whyUnsigned returns the lookup error because of which requests go out unsigned, or nil if they
// are signed. The receiver may be nil.
func (a *ambientCredentials) whyUnsigned() error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.sendsUnsigned() {
		return nil
	}
	return a.err
}

// renew looks the credentials up and sets the time of the next lookup: after a backoff if this one
// failed, or else after half of the new credentials' lifetime.
func (a *ambientCredentials) renew() {
	ctx, cancel := context.WithTimeout(a.ctx, awsauth.LookupTimeout)
	defer cancel()
	value, err := awsauth.LookUp(ctx, a.proxy)
	a.mu.Lock()
	defer a.mu.Unlock()
	wait := staticLifetime
	a.err = err
	if err != nil {
		wait = min(minLookupInterval<<min(a.failures, 10), maxLookupBackoff)
		a.failures++
		if a.valid() {
			a.report(env.ObjectSign, fmt.Errorf("%w: the current ones stay in use: %w", env.ErrNoCredentials, err))
		}
	} else {
		a.value, a.failures = value, 0
		if !value.Expiration.IsZero() {
			wait = max(value.Expiration.Sub(a.now())/2, minLookupInterval)
		}
	}
	a.renewAt = a.now().Add(wait - jitter(a.rand, wait/5))
	close(a.renewing)
	a.renewing = nil
}
