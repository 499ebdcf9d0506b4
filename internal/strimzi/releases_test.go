package strimzi

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kubeapi"
)

func pemOf(server *httptest.Server) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
}

// newAPI returns the API of a pod in the namespace kafka, and the pauses that it has made.
func newAPI(t *testing.T, handler http.HandlerFunc) (*API, *httptest.Server, *[]time.Duration) {
	server, pauses := httptest.NewTLSServer(handler), new([]time.Duration)
	t.Cleanup(server.Close)
	return &API{
		account: kubeapi.Account{Address: server.Listener.Addr().String(), Dir: writeFiles(t, map[string]string{"token": "token", "namespace": "kafka", "ca.crt": string(pemOf(server))})},
		sleep:   func(d time.Duration) { *pauses = append(*pauses, d) },
	}, server, pauses
}

// These releases mount the same files and set the same variables. Each has its own latest metadata.version.
func TestPodsOfReleases(t *testing.T) {
	secrets := map[string]map[string][]byte{}
	api, server, _ := newAPI(t, func(w http.ResponseWriter, r *http.Request) {
		if data, ok := secrets[strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/kafka/secrets/")]; ok {
			_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
		} else {
			http.NotFound(w, r)
		}
	})
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	secrets["shop-cluster-ca-cert"] = map[string][]byte{"ca.crt": pemOf(server)}
	secrets["shop-pool-0"] = map[string][]byte{
		"shop-pool-0.crt": pemOf(server), "shop-pool-0.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}
	t.Setenv("HOSTNAME", "shop-pool-0")
	for release, version := range map[string]string{"1.0.0": "4.2", "1.0.1": "4.2", "1.1.0": "4.3-IV0", "1.2.0": "4.3-IV0"} {
		dir := writeFiles(t, map[string]string{"server.config": "", "cluster.id": "id", "metadata.version": version, "log4j2.properties": ""})
		t.Setenv("KAFKA_CLUSTER_NAME", "")
		if _, err := ReadPod(dir, api); !strings.Contains(fmt.Sprint(err), "KAFKA_CLUSTER_NAME") {
			t.Errorf("%s, without the cluster's name: %v", release, err)
		}
		t.Setenv("KAFKA_CLUSTER_NAME", "shop")
		p, err := ReadPod(dir, api)
		if err != nil {
			t.Fatalf("%s: %v", release, err)
		}
		if security, err := p.agentTLS(); security == nil || security.ClientAuth != tls.RequireAndVerifyClientCert {
			t.Errorf("%s: the agent has no mutual TLS: %v", release, err)
		}
	}
}

func TestTransientFailuresAreRetried(t *testing.T) {
	statuses := []int{http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusOK, http.StatusForbidden}
	api, server, pauses := newAPI(t, func(w http.ResponseWriter, _ *http.Request) {
		if statuses[0] == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "3")
		}
		w.WriteHeader(statuses[0])
		statuses = statuses[1:]
		fmt.Fprint(w, `{"data": {"threads": "4"}}`)
	})
	if value, err := api.lookup(configMap, "tuning", "threads", ""); value != "4" {
		t.Errorf("got %q: %v", value, err)
	}
	if _, err := api.lookup(configMap, "forbidden", "threads", ""); err == nil {
		t.Error("a forbidden object was read")
	}
	if want := []time.Duration{3 * time.Second, 500 * time.Millisecond}; !slices.Equal(*pauses, want) {
		t.Errorf("the pauses are %v, want %v", *pauses, want)
	}
	server.Close()
	*pauses = nil
	for range 2 {
		if _, err := api.lookup(configMap, "other", "threads", ""); err == nil || len(*pauses) != 6 {
			t.Errorf("without a server: %v after the pauses %v", err, *pauses)
		}
	}
}
