package strimzi

import (
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/broker/lifecycle"
	"github.com/ottla-io/ottla/internal/kubeapi"
)

func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// The tests in packaging use a real API server; this one also sends what a real one would not.
func TestLookup(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/shop/") {
		case "secrets/ca":
			fmt.Fprint(w, `{"data": {"b.crt": "Qg==", "a.crt": "QQ==", "a.key": "Sw=="}}`)
		case "configmaps/tuning":
			fmt.Fprint(w, `{"data": {"threads": "4"}}`)
		case "secrets/broken":
			fmt.Fprint(w, `{"data": hunter2`)
		case "secrets/moved":
			http.Redirect(w, r, "ca", http.StatusFound)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	account := map[string]string{"token": "token", "namespace": "shop\n", "ca.crt": string(authority)}
	api := &API{account: kubeapi.Account{Address: server.Listener.Addr().String(), Dir: writeFiles(t, account)}}
	for _, c := range []struct{ kind, object, key, value, problem string }{
		{secret, "shop/ca", "*.crt", "A,B", ""},
		{configMap, "tuning", "threads", "4", ""},
		{secret, "ca", "c.crt", "", "no key c.crt"},
		{secret, "other/ca", "a.crt", "", "does not exist"},
		{secret, "shop/../ca", "a.crt", "", "name is invalid"},
		{secret, "broken", "a", "", "is no Secret"},
		{secret, "moved", "a.crt", "", "status 302"},
	} {
		value, err := api.lookup(c.kind, c.object, c.key, ",")
		if value != c.value || (err == nil) != (c.problem == "") || !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%v: got %q, %v", c, value, err)
		}
	}
	account["ca.crt"] = ""
	untrusting := &API{account: kubeapi.Account{Address: api.account.Address, Dir: writeFiles(t, account)}}
	if _, err := untrusting.lookup(secret, "ca", "a.crt", ""); err == nil {
		t.Error("read a Secret from a server that is not trusted")
	}
	server.Close()
	if value, err := api.lookup(secret, "ca", "a.key", ""); value != "K" {
		t.Errorf("without the API server: %q, %v", value, err)
	}
}

func TestReadPod(t *testing.T) {
	valid := map[string]string{"server.config": "", "cluster.id": "id\n", "metadata.version": "4.1-IV1", "agent.config": ""}
	for _, c := range []struct{ file, text, problem string }{
		{"server.config", "metric.reporters=" + jmxReporter + ", com.linkedin.Reporter", "com.linkedin.Reporter"},
		{"server.config", "client.quota.callback.class=io.strimzi.kafka.quotas.StaticQuotaCallback", "spec.kafka.quotas"},
		{"metadata.version", "9.9", "spec.kafka.metadataVersion"},
	} {
		files := maps.Clone(valid)
		files[c.file] = c.text
		if _, err := ReadPod(writeFiles(t, files), nil); !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%v: got %v", c, err)
		}
	}
	valid["server.config"] = "metric.reporters=io.strimzi.kafka.metrics.prometheus.ServerKafkaMetricsReporter\n" +
		"prometheus.metrics.reporter.listener.enable=true"
	if p, err := ReadPod(writeFiles(t, valid), nil); err != nil || p.ClusterID != "id" || len(p.Overrides) != 2 ||
		p.Overrides[0].Value != metricsListener || p.Overrides[1].Key != lagSetting || p.Overrides[1].Value != "0" {
		t.Errorf("got %+v, %v; want the metrics port without consumer lag", p, err)
	}
	valid["server.config"] += "\n" + lagSetting + "=500"
	if p, err := ReadPod(writeFiles(t, valid), nil); err != nil || len(p.Overrides) != 1 {
		t.Errorf("got %+v, %v; want the operator's own bound on consumer lag", p, err)
	}
}

func TestAgentEndpoints(t *testing.T) {
	for _, c := range []struct {
		state    lifecycle.State
		isBroker bool
		ready    int
		report   string
	}{
		{lifecycle.NotRunning, true, 503, `{"brokerState":2}`},
		{lifecycle.Starting, true, 503, `{"brokerState":1}`},
		{lifecycle.Recovery, true, 503, `{"brokerState":2}`},
		{lifecycle.Running, true, 204, `{"brokerState":3}`},
		{lifecycle.NotRunning, false, 204, "this node has no broker\n"},
	} {
		get := func(path string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			agentHandler(func() (lifecycle.State, bool) { return c.state, c.isBroker }).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			return w
		}
		if ready, report := get("/v1/ready/").Code, get("/v1/broker-state").Body.String(); ready != c.ready || report != c.report {
			t.Errorf("%v: got %d, %s", c, ready, report)
		}
	}
}
