package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ottla-io/ottla/internal/env"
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
	lookupTimeout     = 10 * time.Second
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

// The variables of the AWS SDK that name a source of credentials.
const (
	webIdentityVariable      = "AWS_WEB_IDENTITY_TOKEN_FILE"
	profileVariable          = "AWS_PROFILE"
	instanceEndpointVariable = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
)

// containerRoleURI returns the URI from which an ECS task or EKS pod gets its credentials, or "".
func containerRoleURI() string {
	return cmp.Or(os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
}

func newAmbientCredentials(ctx context.Context, o env.ObjectStoreOptions) *ambientCredentials {
	namedSource := cmp.Or(os.Getenv(webIdentityVariable), os.Getenv(profileVariable), containerRoleURI(),
		os.Getenv(instanceEndpointVariable))
	return &ambientCredentials{
		ctx: ctx, report: o.OnDelay, now: time.Now, rand: o.Rand, proxy: http.ProxyFromEnvironment,
		allowUnsigned: o.Endpoint != "" && namedSource == "",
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
	ctx, cancel := context.WithTimeout(a.ctx, lookupTimeout)
	defer cancel()
	value, err := lookUpCredentials(ctx, a.proxy)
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

// lookUpCredentials tries the sources in the order of the AWS SDK for Java.
//
// Only a web identity uses the proxy, for HTTPS to STS. The endpoints of a container and an instance
// are local and speak plain HTTP, so a proxy would see the token and the keys, or return its own role.
func lookUpCredentials(ctx context.Context, proxy func(*http.Request) (*url.URL, error)) (credentials.Value, error) {
	transport := &http.Transport{DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: lookupTimeout}
	from := func(source string, p credentials.Provider) (credentials.Value, error) {
		value, err := p.RetrieveWithCredContext(&credentials.CredContext{Client: client, Context: ctx})
		if err != nil || value.AccessKeyID == "" || value.SecretAccessKey == "" {
			return credentials.Value{}, fmt.Errorf("%s: %w", source, cmp.Or(err, errors.New("no access key")))
		}
		return value, nil
	}
	if value, err := from("environment", &credentials.EnvAWS{}); err == nil {
		return value, nil
	}
	if os.Getenv(webIdentityVariable) != "" {
		transport.Proxy = proxy
		return from("web identity role", &credentials.IAM{})
	}
	if value, err := from("AWS profile", readProfile()); err == nil || os.Getenv(profileVariable) != "" {
		return value, err
	}
	switch {
	case containerRoleURI() != "":
		return from("container role", &credentials.IAM{})
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return credentials.Value{}, errors.New("the settings and the environment have none, and AWS_EC2_METADATA_DISABLED is true")
	}
	return from("instance role", &credentials.IAM{Endpoint: strings.TrimSuffix(os.Getenv(instanceEndpointVariable), "/")})
}

// readProfile returns the static keys of a profile in the shared credentials file, if the profile
// has any. It parses the file itself, because the S3 library's reader would also run the profile's
// credential_process, and Ottla never starts another process.
func readProfile() *credentials.Static {
	home, _ := os.UserHomeDir()
	text, _ := os.ReadFile(cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(home, ".aws", "credentials")))
	keys, inProfile := map[string]string{}, false
	for line := range strings.Lines(string(text)) {
		if section, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			name, _, _ := strings.Cut(section, "]")
			inProfile = strings.TrimSpace(name) == cmp.Or(os.Getenv(profileVariable), "default")
		} else if key, value, ok := strings.Cut(line, "="); ok && inProfile {
			keys[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	return &credentials.Static{Value: credentials.Value{
		AccessKeyID: keys["aws_access_key_id"], SecretAccessKey: keys["aws_secret_access_key"], SessionToken: keys["aws_session_token"],
	}}
}
