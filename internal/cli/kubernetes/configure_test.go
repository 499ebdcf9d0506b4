package kubernetes

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/config"
)

var shop = release{"ottla", "shop"}

func settingsOf(t *testing.T, n node) map[string]string {
	t.Helper()
	entries, errs := config.ParseProperties("", n.settings())
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	values := map[string]string{}
	for _, e := range entries {
		if _, isRepeated := values[e.Key]; isRepeated {
			t.Errorf("%s is set twice", e.Key)
		}
		values[e.Key] = e.Value
	}
	return values
}

func TestSettingsOfPods(t *testing.T) {
	const odd = " a\\d+ #é\nnode.id=9"
	external := []string{"a:1", "b:2", "[::1]:3"}
	for name, c := range map[string]struct {
		node node
		want map[string]string // "" stands for no setting
	}{
		"a voter": {node{release: shop, id: 2, zone: "west"}, map[string]string{
			"node.id": "2", "process.roles": "broker,controller", "broker.rack": "west", "controller.quorum.auto.join.enable": "true",
			"controller.quorum.bootstrap.servers": "ottla-0.ottla.shop.svc:9093,ottla-1.ottla.shop.svc:9093,ottla-2.ottla.shop.svc:9093",
			"log.flush.interval.messages":         "1", "min.insync.replicas": "2", "ottla.http.listener": ":9095",
		}},
		"a broker that is leaving, and has lost its outside address": {node{release: shop, id: 3, external: external}, map[string]string{
			"process.roles": "broker", "broker.rack": "", "controller.quorum.auto.join.enable": "", "listeners": "SSL://:9092,CLIENTS://:9094",
		}},
		"an outside address": {node{release: shop, id: 2, external: external}, map[string]string{
			"listeners": "SSL://:9092,CLIENTS://:9094,CONTROLLER://:9093,EXTERNAL://:9096",
			"advertised.listeners": "SSL://ottla-2.ottla.shop.svc:9092,CLIENTS://ottla-2.ottla.shop.svc:9094," +
				"CONTROLLER://ottla-2.ottla.shop.svc:9093,EXTERNAL://[::1]:3",
			"listener.security.protocol.map":                 "SSL:SSL,CONTROLLER:SSL,CLIENTS:SASL_SSL,EXTERNAL:SASL_SSL",
			"listener.name.external.sasl.enabled.mechanisms": "SCRAM-SHA-512",
		}},
		"the user's settings": {node{release: shop, overrides: map[string]string{"min.insync.replicas": "3", "a b": odd}}, map[string]string{
			"min.insync.replicas": "3", "a b": odd, "node.id": "0",
		}},
	} {
		all := settingsOf(t, c.node)
		got := map[string]string{}
		for _, key := range slices.Sorted(maps.Keys(c.want)) {
			got[key] = all[key]
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if _, err := config.Load("server.properties", c.node.settings()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAMisspeltSettingIsRefused(t *testing.T) {
	n := node{release: shop, external: []string{"a:1"}, overrides: map[string]string{
		"log.retention.hours": "1", "rsm.config.storage.s3.region": "west", "listener.name.clients.max.connections": "9", "num.network.threads": "3",
	}}
	if err := n.refuseUnknownSettings(); err != nil {
		t.Error(err)
	}
	n.overrides["log.retention.hour"] = "1"
	if err := n.refuseUnknownSettings(); err == nil || !strings.Contains(err.Error(), "is it log.retention.hours?") {
		t.Error(err)
	}
}
