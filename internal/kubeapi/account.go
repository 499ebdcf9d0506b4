// Package kubeapi owns a pod's requests to the Kubernetes API: its address, the service account's token, and whom to trust.
//
// Called by strimzi for the config providers, and by the chart's Job.
//
// Never follows a redirect, and has no default address. It is plain HTTP because client-go would add more than 3 MB to the binary.
package kubeapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

const requestTimeout = 10 * time.Second

// Account is a pod's access to the API.
type Account struct {
	Address string // host:port; empty outside a pod
	Dir     string // has the files token, ca.crt and namespace
}

// OfThisPod returns the account that the environment names.
func OfThisPod() Account {
	a := Account{Dir: "/var/run/secrets/kubernetes.io/serviceaccount"}
	if host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"); host != "" && port != "" {
		a.Address = net.JoinHostPort(host, port)
	}
	return a
}

// Check fails outside a pod.
func (a Account) Check() error {
	if a.Address == "" {
		return errors.New("the Kubernetes API has no address; set KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT")
	}
	return nil
}

// Namespace returns the pod's namespace.
func (a Account) Namespace() (string, error) { return a.file("namespace") }

func (a Account) file(name string) (string, error) {
	text, err := config.ReadReferencedFile(filepath.Join(a.Dir, name))
	if err != nil {
		return "", fmt.Errorf("%w; mount the pod's service account token", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// UnreachableError is a request without a response.
type UnreachableError struct{ Cause error }

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("%v; check that the pod can reach and trust the Kubernetes API", e.Cause)
}

func (e *UnreachableError) Unwrap() error { return e.Cause }

// Send makes one request. A body is JSON, and for PATCH a merge patch. Send reads the token each time, because the kubelet replaces it.
func (a Account) Send(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	token, err := a.file("token")
	if err != nil {
		return nil, err
	}
	authority, err := a.file("ca.crt")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority)) // an empty pool trusts no server
	client := http.Client{
		Timeout:       requestTimeout,
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	request, err := http.NewRequestWithContext(ctx, method, "https://"+a.Address+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	} else if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, &UnreachableError{err}
	}
	return response, nil
}
