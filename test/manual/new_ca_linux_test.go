package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/security/certs"
)

const (
	signStep = "ottla init --new-ca sign --clients-trust-both"
	dropStep = "ottla init --new-ca drop"
)

// keepOldKeys writes client files with the administrator's key and a broker's. The steps update what these files trust,
// so that only the node can end their handshakes.
func (n *network) keepOldKeys(broker string) {
	n.t.Helper()
	n.admin(`cp admin.properties old-admin.properties; cp ` + broker + `/node.pem old-node.pem
		printf '%s\n' security.protocol=SSL ssl.keystore.type=PEM ssl.keystore.location=$PWD/old-node.pem \
			ssl.truststore.type=PEM ssl.truststore.location=$PWD/ca.pem >old-node.properties
		sed -n '/^ssl.keystore.certificate.chain/,$ { s/^[a-z.]*=-/-/; s/\\n\\$//; s/^ *//; p }' admin.properties >old-admin.pem`)
}

// tryOldKeys uses both keys at each listener of some hosts that are brokers and controllers. Ottla's tools keep back a
// certificate whose CA the node does not name, so OpenSSL, which sends it anyway, tries too.
func (n *network) tryOldKeys(areValid bool, hosts ...string) {
	n.t.Helper()
	for _, key := range []string{"old-admin", "old-node"} {
		n.admin("grep -v ^bootstrap " + key + ".properties >../try.properties")
		const ask = "ottla cluster cluster-id --command-config ../try.properties "
		greet := "openssl s_client -brief -tls1_2 -verify_return_error -CAfile ca.pem -cert " + key + ".pem </dev/null -connect "
		for _, host := range hosts {
			for _, c := range []struct{ script, acceptance, refusal string }{
				{ask + "--bootstrap-server " + host + ":9092", "Cluster ID", "remote error: tls: certificate required"},
				{ask + "--bootstrap-controller " + host + ":9093", "Cluster ID", "remote error: tls: certificate required"},
				{greet + host + ":9092", "ESTABLISHED", "alert bad certificate"},
				{greet + host + ":9093", "ESTABLISHED", "alert bad certificate"},
			} {
				if areValid {
					n.admin(c.script, c.acceptance)
				} else {
					n.refused(c.script, c.refusal)
				}
			}
			n.refused(ask+"--bootstrap-server "+host+":9094", "SASL") // a key is no login there
		}
	}
}

// TestInitWithANewCA follows the page under traffic, beside a retired broker and a standby's mirror.
func TestInitWithANewCA(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 5)
	n.firstDay()
	n.admin("cp ottla-init.json three.json; ottla init --add kafka-4\n"+n.install("kafka-4")+"; ottla health --wait 80s", "4 of 4 brokers")
	n.admin("ottla init --dir ../standby kafka-5; cd ../standby\n" + n.install("kafka-5"))
	n.admin(`ottla users add mirror --prefix shop. --read-only --file mirror.properties
		ottla mirror create --mirror main --source kafka-1:9094 --source-config mirror.properties --topics shop.orders --groups '' --command-config ../standby/admin.properties`)
	n.keepOldKeys("kafka-4")
	n.tryOldKeys(true, threeHosts...)
	n.admin("mv three.json ottla-init.json; mv old-admin.properties ..")

	n.follow("Trust the new CA", 0, dates)
	n.follow("Trust the new CA", 1)
	n.refused(signStep, `kafka-4 does not trust the new CA. It is a node of the cluster, but ottla-init.json lacks it`)
	n.admin("ssh kafka-4 systemctl stop ottla; ottla cluster unregister --id 4; mv ../old-admin.properties .")
	stop := n.keepNumbering()
	n.follow("Sign with the new CA", 0)
	n.awaitTraffic()
	n.tryOldKeys(true, "kafka-1")
	n.follow("Drop the old CA", 0)
	n.tryOldKeys(false, threeHosts...)
	n.awaitTraffic()
	stop()

	n.admin("echo second-order | ottla console-producer --command-config shop.properties --topic shop.orders")
	n.eventually("ottla console-consumer --command-config ../standby/admin.properties --topic shop.orders --from-beginning --exit-at-end | grep second-order")
	if starts := n.count("Starting node", threeHosts...); starts != 3 {
		t.Errorf("3 nodes have started %d times", starts)
	}
	n.requireUsed(guide("change-the-ca"))
}

// TestInitWithAnInterruptedNewCA stops each step after each host, and tries the next step too early. Then a host is dead for a whole change.
func TestInitWithAnInterruptedNewCA(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 3)
	n.firstDay()
	stop := n.keepNumbering()
	n.changeCAInFits(threeHosts, n.awaitTraffic, func() {})

	n.cutPower("kafka-3")
	both := n.install("kafka-1") + "\n" + n.install("kafka-2")
	n.admin("ottla init --new-ca trust\n" + both)
	n.refused(signStep, "kafka-3 does not respond .* add --skip-host kafka-3")
	n.admin(signStep+" --skip-host kafka-3\n"+both, "skipped kafka-3")
	n.admin(dropStep + " --skip-host kafka-3\n" + both)
	n.admin(dropStep+" --skip-host kafka-3", "Not checked: kafka-3")
	n.awaitTraffic()
	n.boot("kafka-3")
	n.admin("ssh kafka-3 systemctl start ottla")
	n.eventually("ssh kafka-3 ss -ltn | grep :9093")
	n.refused(dropStep, "kafka-3 does not trust the new CA. Run: scp")
	n.admin(n.install("kafka-3")+"; ottla health --wait 80s", "3 of 3 voters; 3 of 3 brokers")
	n.admin(dropStep, "The change is complete")
	n.awaitTraffic()
	stop()
}

// changeCAInFits repeats the current step and tries the next before each host. The caller gives the clients their files in loadFiles.
func (n *network) changeCAInFits(hosts []string, awaitTraffic, loadFiles func()) {
	n.t.Helper()
	n.refused(signStep, "the next one is trust")
	for _, c := range []struct{ step, next, lack string }{
		{"ottla init --new-ca trust", signStep, " does not trust the new CA"},
		{signStep, dropStep, " still has a certificate of the old CA"},
		{dropStep, "", ""},
	} {
		n.admin(c.step)
		for i, host := range hosts {
			if c.next == "" {
				n.admin(c.step, "still trusted by "+strings.Join(hosts[i:], ", ")+`\.`)
			} else {
				n.admin(c.step)
				if out := n.refused(c.next+" --skip-host "+host, host+c.lack); strings.Count(out, c.lack) != len(hosts)-i {
					n.t.Fatalf("the refusal should name %v", hosts[i:])
				}
			}
			n.admin(n.install(host))
			awaitTraffic()
		}
		loadFiles()
	}
	n.admin(dropStep, "The change is complete")
}

// TestInitWithAnExpiredCA begins with nodes that no longer accept each other.
func TestInitWithAnExpiredCA(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 3)
	n.firstDay()
	past := time.Now().Add(-time.Hour)
	expired, err := certs.NewAuthority(past)
	check(t, err)
	put := func(name string, text []byte) {
		check(t, os.WriteFile(filepath.Join(n.root, administrator, "home/ottla-cluster", name), text, 0o600))
	}
	key, err := expired.KeyPEM()
	check(t, err)
	put("ca.key", key)
	put("ca.pem", expired.PEM)
	for _, host := range threeHosts {
		keyStore, err := expired.Issue("ottla-node", past, host)
		check(t, err)
		put(host+"/node.pem", keyStore)
		put(host+"/ca.pem", expired.PEM)
		n.admin(fmt.Sprintf("for file in ca.pem node.pem; do ssh %s tee /etc/ottla/$file <%[1]s/$file >/dev/null; done; ssh %[1]s systemctl restart ottla", host))
	}
	n.admin("rm admin.properties shop.properties")
	n.refused("ottla init", "expired .* --new-ca")
	for _, host := range threeHosts {
		n.eventually("ssh " + host + " ss -ltn | grep :9093")
	}
	for _, step := range []string{"ottla init --new-ca trust", signStep, dropStep} {
		n.admin(step + "\n" + n.installTogether(threeHosts...))
	}
	n.admin("ottla health --wait 80s", "3 of 3 voters; 3 of 3 brokers")
	n.admin("ottla console-consumer --topic shop.orders --from-beginning --exit-at-end", "first-order")
}
