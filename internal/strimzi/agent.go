package strimzi

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path"
	"time"

	"golang.org/x/net/netutil"

	"github.com/ottla-io/ottla/internal/broker/lifecycle"
)

const (
	probeListener    = "127.0.0.1:8080"
	operatorListener = ":8443"
	maxConnections   = 16 // of each listener
)

// BrokerState returns the state of a node's broker; ok is false on a node without one.
type BrokerState func() (state lifecycle.State, ok bool)

// StartAgent serves the pod's probes on loopback, and the broker's state to the operator.
func (p *Pod) StartAgent(state BrokerState) (stop func(), err error) {
	security, err := p.agentTLS()
	if err != nil {
		return nil, err
	}
	probes, err := net.Listen("tcp", probeListener)
	if err != nil {
		return nil, fmt.Errorf("listen for the probes: %w", err)
	}
	operator, err := net.Listen("tcp", operatorListener)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen for the operator: %w", err), probes.Close())
	}
	probes, operator = netutil.LimitListener(probes, maxConnections), netutil.LimitListener(operator, maxConnections)
	if security != nil {
		operator = tls.NewListener(operator, security)
	}
	server := &http.Server{
		Handler: agentHandler(state), ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, MaxHeaderBytes: 16 << 10,
		ErrorLog: slog.NewLogLogger(slog.Default().Handler(), slog.LevelDebug),
	}
	for _, l := range []net.Listener{probes, operator} {
		go func() { _ = server.Serve(l) }() // until Close
	}
	return func() { _ = server.Close() }, nil
}

// agentTLS is nil if the operator runs the cluster without TLS.
func (p *Pod) agentTLS() (*tls.Config, error) {
	name, trusted := p.agent["sslKeyStoreSecretName"], p.agent["sslTrustStoreSecretName"]
	if name == "" {
		if trusted != "" {
			return nil, errors.New("agent.config has sslTrustStoreSecretName, which needs TLS; set sslKeyStoreSecretName")
		}
		return nil, nil
	}
	object := path.Join(p.agent["namespace"], name)
	chain, err := p.api.lookup(secret, object, name+".crt", "")
	if err != nil {
		return nil, err
	}
	key, err := p.api.lookup(secret, object, name+".key", "")
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
	if err != nil {
		return nil, &ObjectError{secret, object, errors.New("it has no matching PEM certificate and key; let the operator renew it")}
	}
	security := &tls.Config{Certificates: []tls.Certificate{pair}}
	if trusted == "" {
		return security, nil
	}
	object = path.Join(p.agent["namespace"], trusted)
	authorities, err := p.api.lookup(secret, object, "*.crt", "\n")
	if err != nil {
		return nil, err
	}
	security.ClientAuth, security.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
	if !security.ClientCAs.AppendCertsFromPEM([]byte(authorities)) {
		return nil, &ObjectError{secret, object, errors.New("it has no PEM certificate; let the operator renew it")}
	}
	return security, nil
}

func agentHandler(brokerState BrokerState) http.Handler {
	ready := func(w http.ResponseWriter, _ *http.Request) {
		// A controller is ready once it listens, so that a pod's readiness never waits for a quorum.
		if state, ok := brokerState(); ok && state < lifecycle.Running {
			http.Error(w, "the broker's state is "+state.String(), http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
	report := func(w http.ResponseWriter, _ *http.Request) {
		state, ok := brokerState()
		if !ok {
			http.Error(w, "this node has no broker", http.StatusNotFound)
			return
		}
		// Ottla recovers its logs before the broker starts. The operator does not restart a broker
		// that reports RECOVERY.
		if state == lifecycle.NotRunning {
			state = lifecycle.Recovery
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"brokerState":%d}`, state)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/alive", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	for _, end := range []string{"", "/{$}"} {
		mux.HandleFunc("GET /v1/ready"+end, ready)
		mux.HandleFunc("GET /v1/broker-state"+end, report)
	}
	return mux
}
