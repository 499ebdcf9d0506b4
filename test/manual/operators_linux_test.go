package manual

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// numbers matches counts, sizes and durations, for output that depends on where the controller has placed the replicas.
const numbers = number + `( -> ` + number + `)?`

const number = `\b\d[\d.,]*( [kMG]?B|m\d+s|m?s|%)?`

// setUpWithOperator starts a cluster from ottla init. Later commands have a person's login, and not the super user's.
func (n *network) setUpWithOperator() {
	const heading = "Give each administrator a login"
	n.admin(n.block("Write the files", 0))
	n.admin(n.installTogether(threeHosts...)+"ottla health --wait 80s", fmt.Sprintf(healthy, 3))
	n.follow(heading, 0)
	n.follow(heading, 1, leader)
	n.login = "operator-1.properties"
}

// withOrders starts a cluster from ottla init, with records in the topic orders.
func withOrders(t *testing.T, hosts int) *network {
	n := newNetwork(t, hosts)
	n.setUpWithOperator()
	n.admin("ottla topics --create --topic orders --replica-assignment 1:2:3,2:3:1,3:1:2,1:3:2")
	n.admin(`for p in 0 1 2 3; do seq 1000 | ottla console-producer --topic orders --partition $p; done`)
	return n
}

// set appends settings to a file. The last line of a key counts.
func set(settings, file string) string {
	return fmt.Sprintf("printf %%s '%s' >>%s", settings, file)
}

func TestPagesOnSettings(t *testing.T) {
	t.Parallel()
	n := withOrders(t, 3)
	n.admin(set(n.block("Monitor a cluster", 0), "$MACHINES/kafka-2/etc/ottla/server.properties"))
	n.followUntilShown("Restart a node", 0)
	n.follow("Restart a node", 1)
	n.eventually(`[ -z "$(` + n.block("Check replication", 0) + `)" ]`)
	n.followUntilShown("Monitor a cluster", 1)
	n.follow("Log every request", 0)
	n.follow("Turn the fsyncs on", 1)
	for line := range strings.Lines(n.block("Turn the fsyncs on", 0)) {
		n.admin("grep -x " + strings.TrimSpace(line) + " kafka-1/server.properties")
	}

	n.follow("Limit a client", 0)
	n.followUntilShown("Limit a client", 1)
	n.follow("Open the web console", 0)
	n.eventually("ottla topics --command-config viewer.properties --list | grep -x orders")

	n.follow("Protect topics", 0)
	n.compare("Protect topics", 1, n.refused(n.block("Protect topics", 1)))
	n.follow("Protect topics", 2)
	n.admin(n.block("Protect topics", 1))
	n.admin(set(n.block("Set rules for new topics", 0), "rules.properties"))
	n.follow("Set rules for new topics", 1)
	n.compare("Set rules for new topics", 2, n.refused(n.block("Set rules for new topics", 2)))
	n.requireUsed(guide("restart", "read-the-log", "durability", "quotas", "protect-topics", "topic-rules"))
}

func TestPagesOnTheClustersSize(t *testing.T) {
	t.Parallel()
	n := withOrders(t, 5)
	n.follow("Start the broker", 0, dates, leader)
	n.follow("Fill the broker", 0, numbers)
	n.follow("Fill the broker", 1, numbers)
	n.follow("Change a replication factor", 0, numbers)
	n.admin("ottla topics --describe --topic orders", "ReplicationFactor: 4")
	n.admin(strings.Replace(n.block("Change a replication factor", 0), "factor 4", "factor 3", 1))
	n.follow("Move a partition", 0)
	n.follow("Move a partition", 1, `brokers? [\d,]+`)

	n.follow("Remove a broker", 0, numbers)
	n.admin("ssh kafka-4 systemctl stop ottla")
	n.follow("Remove a broker", 1)
	n.admin("ottla health --wait 80s", "3 of 3 brokers")

	n.follow("Add a controller", 0)
	n.admin(set(n.block("Add a controller", 1), "kafka-5/server.properties"))
	n.follow("Add a controller", 2)
	n.admin("sed -i 's/^controller.quorum.bootstrap.servers=.*/&,kafka-5:9093/' kafka-[1235]/server.properties")
	n.admin(strings.Replace(n.block("Remove a broker", 0), "brokers 4", "brokers 3", 1))
	voters := regexp.MustCompile(`.*Observer.*`).ReplaceAllString(n.admin(n.block("Remove a controller", 0)), "") // the broker that has left
	n.compare("Remove a controller", 0, voters, numbers, "Leader|Follower")
	id := regexp.MustCompile(`(?m)^3\s+(\S+)`).FindStringSubmatch(voters)[1]
	remove := regexp.MustCompile(`-id \S{22}`).ReplaceAllLiteralString(n.block("Remove a controller", 1), "-id="+id)
	n.compare("Remove a controller", 1, n.admin(remove))
	n.admin("ssh kafka-3 systemctl stop ottla")
	n.saveRollScript()
	n.admin(n.block("Remove a controller", 2))
	n.admin("ottla health --command-config admin.properties | grep -E '^(Healthy|RISK)'", `(?m)^Healthy: controller \d leads 3 of 3 voters; 3 of 3 brokers.*\n\z`)
	n.requireUsed(guide("add-a-broker", "replication-factor", "move-partitions", "remove-a-broker", "add-a-controller", "remove-a-controller"))
}

func TestPagesOnRepairs(t *testing.T) {
	t.Parallel()
	n := withOrders(t, 3)
	n.follow("Rebuild a replica", 0)
	n.admin("ssh kafka-2 grep Logs.are.missing.or.shorter /var/log/ottla.log")
	n.admin("ottla compare-replicas --topic orders")

	n.follow("Stop the old node", 0)
	n.followUntilShown("Stop the old node", 1, "909[24]") // the port of the login
	n.admin(n.block("Stop the old node", 2), `\A(Using.*\n)?\z`)
	n.switchOff("kafka-1")
	n.newDisk("kafka-1")
	n.boot("kafka-1")
	n.follow(onNewDisk, 0, leader)
	n.admin("ottla health", "NOTE: Broker 1 has restarted on new log directories")
	n.follow(onNewDisk, 1)
	n.requireUsed(guide("rebuild-a-replica", "replace-a-disk"), "With your own files")
}

// TestPageOnALostLeader loses the only broker that has all records of a partition.
func TestPageOnALostLeader(t *testing.T) {
	t.Parallel()
	n := withOrders(t, 4)
	n.admin(n.block("Start the broker", 0))
	n.admin("ottla topics --create --topic payments --replica-assignment 4:3 --config min.insync.replicas=1")
	n.admin("ssh kafka-3 systemctl stop ottla; echo paid | ottla console-producer --topic payments")
	n.admin("ssh kafka-4 systemctl stop ottla; ssh kafka-3 systemctl start ottla")
	n.admin("ssh kafka-3 ottla ready /etc/ottla/server.properties --wait 80s")
	n.login = "" // the page shows what only the controllers know
	n.followUntilShown("Bring back a partition without a leader", 0, `since \S+ \(offset \d+\)`)
	n.follow("If a broker is lost for good", 0)
	n.eventually("ottla explain partition payments-0 | grep 'is led by broker 3'")
	n.requireUsed(guide("no-leader"))
}

func TestPagesOnFaultsOfClients(t *testing.T) {
	t.Parallel()
	n := withOrders(t, 3)
	n.background("ottla producer-perf-test --topic orders --record-size 10 --num-records 9999 --throughput 1 --transactional-id billing-1 --transaction-duration-ms 600000")
	const open = "End a transaction that stays open"
	n.followUntilShown(open, 0, `billing-1 \d+ \d+`)
	n.follow(open, 1)
	n.eventually("ottla transactions list | grep billing-1 | grep -v Ongoing")

	n.admin("ottla users add shop --file shop.properties; ottla topics --create --topic shop.invoices --config max.message.bytes=500")
	n.background(`while :; do
		printf '%01000d\n' 1 | ottla console-producer --command-config shop.properties --command-property client.id=billing --topic shop.invoices || sleep 0.2
	done`)
	n.followUntilShown("Find the cause of a problem", 0, dates, numbers)
	n.login = "" // one command goes to a controller
	n.follow("Look closer", 0)
	n.requireUsed(guide("open-transaction", "troubleshooting"))
}

func TestPageOnAFullDisk(t *testing.T) {
	t.Parallel()
	n := withOrders(t, 3)
	n.admin(`while free=$(ssh kafka-2 df --output=avail -m /var/lib/ottla | tail -1); [ $free -gt 130 ]; do
		ssh kafka-2 fallocate -l $((free / 4))M /var/lib/ottla/other.$((free))
	done`)
	n.background("while :; do echo order | ottla console-producer --topic orders --partition 1 || :; sleep 0.2; done")
	n.followUntilShown("Free a full disk", 0, leader, `\d{6,}`)
	n.follow("Free a full disk", 1)
	n.admin("ssh kafka-2 rm '/var/lib/ottla/other.*'; ottla health --wait 80s", "Healthy")
	n.requireUsed(guide("full-disk"))
}
