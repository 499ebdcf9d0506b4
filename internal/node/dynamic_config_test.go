package node

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/server"
)

// startingBroker returns the dynamic settings of a broker whose listeners are open but do not serve.
// Its first image, an old snapshot, had no settings.
func startingBroker(t *testing.T) *dynamicConfig {
	t.Helper()
	cfg, err := config.Load("", []byte(`process.roles=broker
node.id=1
controller.quorum.voters=2@127.0.0.1:9093
controller.listener.names=CONTROLLER
listeners=INTERNAL://127.0.0.1:0,CLIENTS://127.0.0.1:0
inter.broker.listener.name=INTERNAL
listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,CLIENTS:PLAINTEXT`))
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{env: real.New(real.Options{Logger: slog.New(slog.DiscardHandler)}), cfg: cfg, addresses: map[string]string{}}
	n.budgets = n.newBudgets()
	n.initSettings()
	n.server = server.New(n.env, server.OptionsFrom(cfg))
	t.Cleanup(func() { n.server.Close(); n.security.Close() })
	if err := n.openSecurity(); err != nil {
		t.Fatal(err)
	}
	if err := n.listen(); err != nil {
		t.Fatal(err)
	}
	n.settings.dynamic.markNoneStored()
	return n.settings.dynamic
}

// breakStore applies a trust store of a listener that cannot be loaded.
func breakStore(d *dynamicConfig, listener string) (closed []string, fault error) {
	stored := map[string]string{config.ListenerKey(listener, "ssl.truststore.password"): "${undeclared:a:b}"}
	closed, _, fault = d.apply(config.Layers{Node: d.n.cfg, Broker: stored}.Resolved(), nil)
	return closed, fault
}

func TestOldImageIsNoFallbackForAStartingListener(t *testing.T) {
	if closed, fault := breakStore(startingBroker(t), "CLIENTS"); fault != nil || !slices.Equal(closed, []string{"CLIENTS"}) {
		t.Errorf("starting: closed %v, fault %v; want CLIENTS closed", closed, fault)
	}
	d := startingBroker(t)
	d.n.server.ServeAll(server.OnBroker)
	if closed, fault := breakStore(d, "CLIENTS"); fault != nil || len(closed) > 0 {
		t.Errorf("serving: closed %v, fault %v; want the previous settings", closed, fault)
	}
}

func TestOnlyACurrentImageStopsABrokersStart(t *testing.T) {
	d := startingBroker(t)
	if closed, fault := breakStore(d, "INTERNAL"); fault != nil || !slices.Equal(closed, []string{"INTERNAL"}) {
		t.Errorf("catching up: closed %v, fault %v; want INTERNAL closed", closed, fault)
	}
	d.caughtUp.Store(true)
	if _, fault := breakStore(d, "INTERNAL"); fault == nil {
		t.Error("a broker that has caught up starts without its inter-broker listener")
	}
}
