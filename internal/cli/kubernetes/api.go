package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/ottla-io/ottla/internal/kubeapi"
)

var errNotFound = errors.New("it does not exist")

// The types below have the fields of Kubernetes' objects that the Job uses. Those that it sends leave out empty fields, so each
// also serves as a merge patch.

type metadata struct {
	Name              string            `json:"name,omitempty"`
	UID               string            `json:"uid,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"` // a patch with it fails if the object has changed since
	Generation        int64             `json:"generation,omitempty"`
	DeletionTimestamp time.Time         `json:"deletionTimestamp,omitzero"` // the end of the grace period
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
}

type secret struct {
	Metadata  metadata          `json:"metadata"`
	Immutable bool              `json:"immutable,omitempty"`
	Data      map[string][]byte `json:"data"`
}

type claim struct {
	Metadata metadata `json:"metadata"`
}

type scale struct {
	Spec struct {
		Replicas int `json:"replicas"`
	} `json:"spec"`
}

type statefulSet struct {
	scale
	Metadata metadata
	Status   struct {
		ObservedGeneration int64
		UpdateRevision     string
	}
}

type deleteOptions struct {
	Preconditions struct {
		UID string `json:"uid"`
	} `json:"preconditions"`
}

type eviction struct {
	APIVersion    string        `json:"apiVersion"`
	Kind          string        `json:"kind"`
	Metadata      metadata      `json:"metadata"`
	DeleteOptions deleteOptions `json:"deleteOptions"`
}

// api is one namespace of the Kubernetes API.
type api struct {
	account   kubeapi.Account
	namespace string
}

func (a api) core(path string) string { return "/api/v1/namespaces/" + a.namespace + "/" + path }
func (a api) apps(path string) string { return "/apis/apps/v1/namespaces/" + a.namespace + "/" + path }

func get[T secret | claim | statefulSet | pod](ctx context.Context, a api, path string) (object T, _ error) {
	text, err := a.request(ctx, http.MethodGet, path, nil)
	if err != nil {
		return object, err
	}
	err = json.Unmarshal(text, &object)
	return object, err
}

func send[T secret | claim | scale | deleteOptions | eviction](ctx context.Context, a api, method, path string, object T) error {
	body, err := json.Marshal(object)
	if err != nil {
		return err
	}
	_, err = a.request(ctx, method, path, body)
	return err
}

func (a api) request(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	response, err := a.account.Send(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusNotFound:
		return nil, fmt.Errorf("%s: %w", path, errNotFound)
	case response.StatusCode >= http.StatusMultipleChoices:
		var status struct{ Message string }
		_ = json.Unmarshal(text, &status) // a proxy's page has no message
		return nil, fmt.Errorf("the Kubernetes API responds to %s %s with %s: %s", method, path, response.Status, status.Message)
	}
	return text, err
}
