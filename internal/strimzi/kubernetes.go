package strimzi

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kubeapi"
)

const (
	maxObjectBytes = 4 << 20 // Kubernetes limits the data to 1 MiB, before base64

	secret    = "Secret"
	configMap = "ConfigMap"
)

var objectPath = regexp.MustCompile(`^(?:([a-z0-9][a-z0-9-]*)/)?([a-z0-9][a-z0-9.-]*)$`)

// API reads Secrets and ConfigMaps as the pod's service account. It reads each object once, so a
// node that resolves its settings again does not depend on the API server.
type API struct {
	account kubeapi.Account
	sleep   func(time.Duration) // between attempts

	mu sync.Mutex
	// retries counts since the last success. All settings share it, because each would otherwise wait anew.
	retries int
	objects map[string]map[string][]byte // by URL path
}

// InCluster returns the API that the pod's environment names. There is no default address.
func InCluster() *API {
	return &API{account: kubeapi.OfThisPod(), sleep: time.Sleep} //nolint:forbidigo // runs before the node starts, and never in the simulator
}

// RegisterProviders makes Strimzi's two provider classes available to config.providers.
func (a *API) RegisterProviders() {
	config.RegisterProvider("io.strimzi.kafka.KubernetesSecretConfigProvider", a.provider(secret))
	config.RegisterProvider("io.strimzi.kafka.KubernetesConfigMapConfigProvider", a.provider(configMap))
}

func (a *API) provider(kind string) config.ExternalProvider {
	return func(params map[string]string, object, key string) (string, error) {
		separator, given := params["separator"]
		if !given {
			separator = "\n"
		}
		return a.lookup(kind, object, key, separator)
	}
}

// ObjectError is a failure to read a Secret or ConfigMap, or a key of one.
type ObjectError struct {
	kind, object string
	err          error
}

func (e *ObjectError) Error() string { return fmt.Sprintf("read %s %s: %v", e.kind, e.object, e.err) }

// lookup joins the values of the keys that match a glob pattern, in the order of the keys. The
// object is NAMESPACE/NAME, or NAME in the pod's namespace.
func (a *API) lookup(kind, object, pattern, separator string) (string, error) {
	data, err := a.get(kind, object)
	if err != nil {
		return "", &ObjectError{kind, object, err}
	}
	var values []string
	keys := slices.Sorted(maps.Keys(data))
	for _, key := range keys {
		if matches, _ := path.Match(pattern, key); matches { // a malformed pattern matches nothing
			values = append(values, string(data[key]))
		}
	}
	if len(values) == 0 {
		return "", &ObjectError{kind, object, fmt.Errorf("it has no key %s; add the key, or use one of %v", pattern, keys)}
	}
	return strings.Join(values, separator), nil
}

func (a *API) get(kind, object string) (map[string][]byte, error) {
	m := objectPath.FindStringSubmatch(object)
	if m == nil {
		return nil, errors.New("the name is invalid; use NAMESPACE/NAME or NAME")
	}
	if err := a.account.Check(); err != nil {
		return nil, err
	}
	var ownNamespace string
	if m[1] == "" {
		var err error
		if ownNamespace, err = a.account.Namespace(); err != nil {
			return nil, err
		}
	}
	resource := path.Join("/api/v1/namespaces", cmp.Or(m[1], ownNamespace), strings.ToLower(kind)+"s", m[2])
	a.mu.Lock()
	defer a.mu.Unlock()
	if data, cached := a.objects[resource]; cached {
		return data, nil
	}
	body, err := a.requestWithRetries(resource)
	if err != nil {
		return nil, err
	}
	data, err := decodeObject(kind, body)
	if err != nil { // the decoder's message may quote the data
		return nil, fmt.Errorf("the response from %s is no %s; check KUBERNETES_SERVICE_HOST", a.account.Address, kind)
	}
	if a.objects == nil {
		a.objects = map[string]map[string][]byte{}
	}
	a.objects[resource] = data
	return data, nil
}

// transientError is a failure that may pass: the API server is overloaded, restarting or unreachable.
type transientError struct {
	error
	retryAfter time.Duration // what the server has asked for, or 0
}

// requestWithRetries waits 16 s in all, or at most a minute if the server asks for longer pauses.
func (a *API) requestWithRetries(resource string) ([]byte, error) {
	const maxRetries, firstBackoff, maxRetryAfter = 6, 250 * time.Millisecond, 10 * time.Second
	for {
		body, err := a.request(resource)
		if err == nil {
			a.retries = 0
		}
		transient, ok := errors.AsType[transientError](err)
		if !ok || a.retries == maxRetries {
			return body, err
		}
		a.sleep(max(firstBackoff<<a.retries, min(transient.retryAfter, maxRetryAfter)))
		a.retries++
	}
}

func (a *API) request(resource string) ([]byte, error) {
	resp, err := a.account.Send(context.Background(), http.MethodGet, resource, nil)
	if err != nil {
		_, unreachable := errors.AsType[*kubeapi.UnreachableError](err)
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted || !unreachable {
			return nil, err
		}
		return nil, transientError{error: err}
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxObjectBytes))
		if err != nil {
			return nil, transientError{error: err}
		}
		return body, nil
	case http.StatusNotFound:
		return nil, errors.New("it does not exist; create it, or correct its name")
	case http.StatusForbidden:
		return nil, errors.New("access is forbidden; bind a Role that may get it to the pod's service account")
	case http.StatusUnauthorized:
		return nil, errors.New("the Kubernetes API rejects the service account token; recreate the pod")
	}
	err = fmt.Errorf("the Kubernetes API responds with status %d; check the API server", resp.StatusCode)
	if resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= http.StatusInternalServerError {
		seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // 0 if there is none
		return nil, transientError{err, duration.Seconds(int64(seconds))}
	}
	return nil, err
}

// decodeObject returns the data of an object. Kubernetes sends binary values as base64.
func decodeObject(kind string, body []byte) (map[string][]byte, error) {
	if kind == secret {
		var object struct{ Data map[string][]byte }
		err := json.Unmarshal(body, &object)
		return object.Data, err
	}
	var object struct{ Data map[string]string }
	err := json.Unmarshal(body, &object)
	data := map[string][]byte{}
	for key, value := range object.Data {
		data[key] = []byte(value)
	}
	return data, err
}
