package manual

import (
	"fmt"
	"strings"
	"testing"
)

// TestInitWithEditedHosts adds a broker after the others' installed files have got an unlimited retention and tiering.
func TestInitWithEditedHosts(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 4)
	n.admin(n.block("Write the files", 0))
	n.admin(n.installTogether(threeHosts...)+"ottla health --wait 80s", fmt.Sprintf(healthy, 3))
	restart := func(hosts ...string) {
		for _, host := range hosts {
			n.switchOff(host)
			n.boot(host)
		}
		n.admin(n.installTogether(hosts...) + "ottla health --wait 80s")
	}
	const edits = `printf '%s\n' log.retention.hours=-1 remote.log.storage.system.enable=true ottla.remote.storage.url=file:///var/lib/ottla/.tier`
	for _, host := range threeHosts {
		n.admin(edits + " | ssh " + host + " tee -a /etc/ottla/server.properties")
	}
	restart(threeHosts...)
	n.admin(`ottla topics --create --topic plain --partitions 4; ottla topics --create --topic tiered --partitions 4 --config remote.storage.enable=true
		ottla init --add kafka-4`)
	refusal := n.refused(n.install("kafka-4"), `(?m)Nothing was changed.*\nlog.retention.ms=-1\nottla.remote.storage.url=.*\nremote.log.storage.system.enable=true$`)
	n.admin("ssh kafka-4 ls -A /var/lib/ottla", `\A\z`)

	n.admin(n.install("kafka-4")+" --different-settings; ottla health --wait 80s",
		`log.retention.ms is "-1" on brokers 1,2,3, and "604800000" on broker 4`, `remote.log.storage.system.enable is "false" on broker 4`)
	n.admin("ottla explain topic plain", `retention.ms=-1 \(for ever\)\n`)
	n.admin("ottla topics --create --topic spread --replica-assignment 1:2:4; ottla explain topic spread", `\(7 days\).*the shortest, on broker 4`)
	n.refused("ottla rebalance --execute", "cannot move the tiered topic tiered to broker 4")
	n.admin(`echo kept | ottla console-producer --topic tiered --partition 0
		echo '{"partitions": [{"topic": "tiered", "partition": 0, "replicas": [4]}]}' >plan.json`)
	const reassign = "ottla reassign-partitions --reassignment-json-file plan.json "
	n.refused(reassign+"--execute --throttle 1000", "cannot move the tiered topic tiered to broker 4")
	n.admin("ottla reassign-partitions --list; ! ottla configs --describe --topic tiered | grep throttled", "No partition reassignments")

	// A user that may not read the settings starts the move, as another tool would.
	n.admin("ottla users add mover --file mover.properties --allow Alter:cluster --allow Describe:topic:tiered")
	n.admin(reassign + "--execute --command-config mover.properties")
	n.refused(reassign+"--verify --wait", "cannot move the tiered topic tiered to broker 4.*--cancel")
	n.admin(reassign + "--cancel")
	n.admin("ottla health --wait 80s; ottla compare-replicas --topic tiered; ottla console-consumer --topic tiered --from-beginning --exit-at-end", "4 equal", "(?m)^kept$")
	n.admin("ottla topics --delete --topic spread")

	// The printed lines let a new machine in, although no other broker runs with its old file.
	n.newMachine("kafka-4")
	n.admin("grep '^[a-z.]*=' >>kafka-4/server.properties <<'END'\n" + refusal + "END")
	n.admin(n.install("kafka-4")+"; ottla health --wait 80s", "4 of 4 brokers")
	n.admin("! ottla health | grep differ")
	n.admin("ottla rebalance --execute", "Done: changed")
	n.admin(reassign+"--execute --wait", "tiered-0 is completed")
}

// TestInitWithUnequalHosts has what the comparison of a new broker's settings must let pass: a first day from the last host to
// the first, other disks and racks, a setting that is being rolled out, and brokers that run without a quorum.
func TestInitWithUnequalHosts(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 5)
	const uncompared = "not compared"
	installCompared := func(host string) {
		t.Helper()
		if out := n.admin(n.install(host)); strings.Contains(out, uncompared) {
			t.Fatalf("no broker has told %s its settings", host)
		}
	}
	n.admin(`ottla init kafka-1 kafka-2 kafka-3 --rack kafka-1=a,kafka-2=b,kafka-3=c; cd ottla-cluster
		echo log.dirs=/var/lib/ottla/a,/var/lib/ottla/b >>kafka-2/server.properties`)
	n.admin(n.install("kafka-3"), uncompared)
	n.admin(n.install("kafka-2") + "\n" + n.install("kafka-1") + "; ottla health --wait 80s")

	// Only kafka-3 runs with the new value, which kafka-4 inherits. Then kafka-1 is replaced with the old one.
	n.admin("echo log.retention.hours=720 >>kafka-3/server.properties\n" + n.install("kafka-3") + "; ssh kafka-3 systemctl restart ottla; ottla health --wait 80s")
	n.admin("ottla init --add kafka-4 --rack kafka-4=a --data-dir /var/lib/ottla/big")
	installCompared("kafka-4")
	replace := func(host string) {
		n.switchOff(host)
		n.admin("rm -r $MACHINES/" + host + "/{etc,work}")
		n.newDisk(host)
		n.boot(host)
	}
	replace("kafka-1")
	installCompared("kafka-1")
	n.admin("ottla health --wait 80s", "3 of 3 voters; 4 of 4 brokers")

	// Without a quorum, the running brokers still tell their settings, so a wrong value is refused and the right one passes.
	n.cutPower("kafka-2", "kafka-3")
	n.admin("ottla init --add kafka-5 --rack kafka-5=b; cp kafka-5/server.properties right; echo log.retention.hours=1 >>kafka-5/server.properties")
	n.refused(n.install("kafka-5"), "log.retention.ms=604800000\n# Another broker has log.retention.ms=2592000000")
	n.admin("mv right kafka-5/server.properties")
	installCompared("kafka-5")
	n.boot("kafka-2")
	n.boot("kafka-3")
	n.admin(n.installTogether("kafka-2", "kafka-3")+"ottla health --wait 80s", "3 of 3 voters; 5 of 5 brokers")
}
