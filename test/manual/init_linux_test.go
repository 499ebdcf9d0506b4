package manual

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const (
	// healthy is the output of health without a finding, which would follow an empty line.
	healthy   = `(?m)^Healthy: controller \d+ leads 3 of 3 voters; %d of %[1]d brokers serving; \d+ partitions?\.\n(.+\n)*\z`
	complete  = "The quorum is complete: 3 of 3"
	onNewDisk = "Start the node on the new disk"
	// dates match what depends on the day and on the build, and leader matches who has won an election.
	dates  = `\d{4}-\d\d-\d\d\b|v\d+\.\d+\.\d+\S*`
	leader = `controller \d leads`
)

// install is the page's command for a host.
func (n *network) install(host string) string {
	line, _, _ := strings.Cut(n.block(onNewDisk, 0), "\n")
	return strings.ReplaceAll(line, "kafka-1", host)
}

func (n *network) installTogether(hosts ...string) (script string) {
	for _, host := range hosts {
		script += "{ " + n.install(host) + "; } & all=\"${all:-} $!\"\n"
	}
	return script + "for job in $all; do wait $job; done\n"
}

// firstDay follows the page up to the application's first record.
func (n *network) firstDay() {
	n.t.Helper()
	start := n.block("Start the hosts", 0)
	printed := n.admin(n.block("Write the files", 0), regexp.QuoteMeta(strings.ReplaceAll("\n"+strings.TrimSpace(start), "\n", "\n  ")))
	n.compare("Write the files", 0, printed, dates)
	printed = n.admin("cd ..\n"+start, "founds the cluster once all other", fmt.Sprintf(healthy, 3))
	n.compare("Start the hosts", 0, printed, dates, leader)
	n.follow("Connect an application", 0)
	n.follow("Connect an application", 1)
}

// keepNumbering writes numbers with acks=all, one at a time, and notes each that was acknowledged.
func (n *network) keepNumbering() (stop func()) {
	n.admin("ottla topics --create --topic shop.numbers --partitions 3; : >acknowledged")
	writer := n.command(n.t.Context(), `for ((i = 1; ; i++)); do
		[ ! -e stop ] || break
		seq ${i}00 ${i}99 | timeout 3 ottla console-producer --command-config shop.properties --topic shop.numbers && seq ${i}00 ${i}99 >>acknowledged
		sleep 0.05
	done >/dev/null 2>&1`)
	check(n.t, writer.Start())
	return func() {
		n.admin("touch stop")
		check(n.t, writer.Wait())
		n.admin(`ottla console-consumer --command-config shop.properties --topic shop.numbers --from-beginning --exit-at-end | sort -u >stored
			echo "$(wc -l <acknowledged) acknowledged, $(sort acknowledged | comm -23 - stored | wc -l) lost"`, `[1-9]\d+ acknowledged, 0 lost`)
	}
}

func (n *network) awaitTraffic() {
	n.t.Helper()
	n.admin(`before=$(wc -l <acknowledged); until [ $(wc -l <acknowledged) -ge $((before + 300)) ]; do sleep 0.1; done`)
}

func (n *network) count(text string, hosts ...string) (count int) {
	for _, host := range hosts {
		count += strings.Count(n.log(host), text)
	}
	return count
}

var threeHosts = []string{"kafka-1", "kafka-2", "kafka-3"}

// TestInitPages runs the pages on three nodes and on access as they are written. Under traffic, it adds a broker and
// renews the certificates without a restart or a warning, and then cuts the power of all hosts.
func TestInitPages(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 4)
	n.firstDay()
	stop := n.keepNumbering()
	n.admin(n.block("Start the broker", 0), "The cluster exists", fmt.Sprintf(healthy, 4))
	n.follow("Add a user", 0)
	n.follow("Check what a user may do", 0)
	n.follow("Remove a user", 0)
	n.followUntilShown("Remove a user", 1)
	n.follow("Renew the certificates", 0, dates)
	for _, host := range threeHosts {
		n.eventually("ssh " + host + " grep -q Reloaded /var/log/ottla.log")
	}
	n.awaitTraffic()
	n.admin("ottla health", fmt.Sprintf(healthy, 4))
	all := append([]string{"kafka-4"}, threeHosts...)
	if starts, warnings := n.count("Starting node", all...), n.count(" WARN ", all...)+n.count(" ERROR ", all...); starts != 4 || warnings > 0 {
		t.Fatalf("4 nodes have started %d times, and logged %d warnings", starts, warnings)
	}

	n.cutPower(all...)
	for _, host := range all {
		n.boot(host)
	}
	n.admin(n.installTogether(all...)+"ottla health --wait 80s", "4 of 4 brokers") // in place of systemd
	n.awaitTraffic()
	stop()
	n.requireUsed(guide("three-nodes", "security", "remove-a-user", "renew-certificates"))
}

// TestInitWithReplacedDisks starts with the case that --initial-controllers loses: only kafka-2 has a topic, and is down when the founder
// returns as a new machine, beside the outdated kafka-3. Then each host's disk is missing, and is replaced.
func TestInitWithReplacedDisks(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 3)
	n.admin(n.block("Write the files", 0))
	n.admin(n.installTogether(threeHosts...)+"ottla health --wait 80s", fmt.Sprintf(healthy, 3))
	n.admin(n.block("Connect an application", 0))
	stop := n.keepNumbering()
	n.awaitTraffic()

	n.cutPower("kafka-3")
	n.admin("ottla topics --create --topic late --replica-assignment 1:2")
	n.cutPower("kafka-1", "kafka-2")
	n.admin("rm -r $MACHINES/kafka-1/etc $MACHINES/kafka-1/work")
	n.newDisk("kafka-1")
	for _, host := range threeHosts {
		n.boot(host)
	}
	n.admin(n.install("kafka-1"), "No answer yet from kafka-2:9093")
	n.admin(n.install("kafka-3"))
	n.eventually("ssh kafka-1 grep -q Joining /var/log/ottla.log")
	n.admin(n.install("kafka-2"))
	n.admin(n.block(onNewDisk, 0), complete, "3 of 3 voters; 3 of 3 brokers")

	for _, host := range []string{"kafka-2", "kafka-3", "kafka-1"} {
		n.awaitTraffic()
		n.cutPower(host)
		n.admin("rm $MACHINES/" + host + "/disk")
		n.boot(host)
		n.refused(n.install(host), "was on a disk at /var/lib/ottla, which is not mounted")
		n.admin("ls -A $MACHINES/"+host+"/lib/ottla", `\A\z`)
		n.switchOff(host)
		n.newDisk(host)
		n.boot(host)
		n.admin(strings.ReplaceAll(n.block(onNewDisk, 0), "kafka-1", host), complete, "3 of 3 voters; 3 of 3 brokers")
	}
	stop()
	n.admin("ottla topics --list", "(?m)^late$")
	if founded := n.count("Initialized cluster metadata", threeHosts...); founded != 1 {
		t.Errorf("the cluster was founded %d times", founded)
	}
}

// TestInitWithAGrownSingleNode makes kafka-1 a new machine after its settings have got further controllers, which are down.
func TestInitWithAGrownSingleNode(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 1)
	n.admin("ottla init kafka-1")
	n.admin("scp -r kafka-1 kafka-1: && ssh kafka-1 sh kafka-1/install.sh --dir node", "1 of 1")
	n.admin("ssh kafka-1 sh kafka-1/install.sh --dir node/", "The node runs")
	n.switchOff("kafka-1")
	n.boot("kafka-1")
	n.admin("ottla init --add kafka-2 kafka-3")
	n.refused(n.install("kafka-1"), "would found an empty cluster")
	n.admin(`printf '%s\n' controller.quorum.bootstrap.servers=kafka-1:9093,kafka-2:9093,kafka-3:9093 controller.quorum.auto.join.enable=true >>kafka-1/server.properties`)
	n.admin(n.install("kafka-1"), "once all other controllers run")
	n.eventually("ssh kafka-1 grep -q Waiting.for.the.other.controllers /var/log/ottla.log")
}
