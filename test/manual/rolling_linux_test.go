package manual

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/support/thorough"
)

const rolling = "Restart all nodes"

func (n *network) saveRollScript() {
	n.admin("cat >roll.sh <<'END'\n" + n.block(rolling, 0) + "END")
}

// roll appends settings to the three hosts' files, and restarts the nodes with the page's script.
func (n *network) roll(settings string) {
	n.t.Helper()
	for _, host := range threeHosts {
		n.admin(set(settings, host+"/server.properties"))
	}
	n.compare(rolling, 1, n.admin(n.block(rolling, 1)), leader, `\d+ partitions`)
}

// TestPagesOnChangedFiles rolls the settings of three pages out under traffic, on hosts in racks.
func TestPagesOnChangedFiles(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 4)
	n.admin(strings.TrimSpace(n.block("Write the files", 0)) + " --rack kafka-1=zone-a,kafka-2=zone-b,kafka-3=zone-c")
	n.admin(n.installTogether(threeHosts...) + "ottla health --wait 80s; ottla users add shop --file shop.properties")
	n.saveRollScript()
	stop := n.keepNumbering()

	n.admin("cp kafka-2/server.properties good; echo log.retention.hours=never >>kafka-2/server.properties")
	n.refused(n.block(rolling, 1), "(?s)Node 3 is safe.*log.retention.hours")
	if got := fmt.Sprint(n.count("Starting node", "kafka-3"), n.count("Starting node", "kafka-2", "kafka-1")); got != "2 2" {
		t.Fatalf("the first node, and the two others, have started %s times", got)
	}
	n.admin("mv good kafka-2/server.properties; ottla topics --create --topic fragile --replica-assignment 2:3")
	n.admin("sed 's/--timeout 30m/--timeout 1s/' roll.sh >impatient.sh")
	n.refused("sh impatient.sh kafka-2 kafka-1", "Node 2 is not safe to stop")
	n.admin("ottla topics --delete --topic fragile")
	if starts := n.count("Starting node", "kafka-2", "kafka-1"); starts != 2 {
		t.Fatalf("two nodes that were not safe to stop have started %d times", starts)
	}

	const tiering = "Keep old records in an object store"
	rack, selector, _ := strings.Cut(n.block("Spread over zones", 0), "\n")
	n.admin("grep -x " + rack + " kafka-1/server.properties")
	store := strings.NewReplacer("s3://my-bucket/my-cluster", "file:///var/lib/ottla/.tier", "rsm.config.storage.s3.region=eu-west-1\n", "")
	n.roll(selector + n.block("Shorten the timeouts", 0) + store.Replace(n.block(tiering, 0)))
	n.follow(tiering, 1)
	add := n.block("Start the broker", 0)
	n.refused(add, "add --rack kafka-4=RACK")
	n.roll(n.block("Shorten the timeouts", 1))
	n.admin(strings.Replace(add, "--add kafka-4", "--add kafka-4 --rack kafka-4=zone-a", 1), "4 of 4 brokers")
	n.awaitTraffic()
	stop()
	n.requireUsed(guide("rolling-restart", "zones", "fast-failover", "tier-a-topic"))
}

// TestInitWithAnUpgrade upgrades a cluster that the release in OTTLA_EARLIER has set up, and rolls it back, under traffic.
func TestInitWithAnUpgrade(t *testing.T) {
	earlier := os.Getenv("OTTLA_EARLIER")
	if earlier == "" {
		thorough.Lacks(t, "set OTTLA_EARLIER to the binary of an earlier release, as .ci/release manual does")
	}
	t.Parallel()
	n := newNetwork(t, 3)
	install := func(binary string) {
		for _, host := range threeHosts {
			n.admin(fmt.Sprintf("ssh %s mount --bind %s /usr/local/bin/ottla", host, binary))
		}
	}
	install(earlier)
	n.admin(strings.Replace(n.block("Write the files", 0), "ottla", earlier, 1))
	n.admin(n.installTogether(threeHosts...) + "ottla health --wait 80s; ottla users add shop --file shop.properties")
	n.saveRollScript()
	stop := n.keepNumbering()

	install("$OTTLA")
	n.admin(n.block("Upgrade", 0), "Nothing blocks")
	n.refused(strings.Replace(n.block("Upgrade", 0), " --node-certificate", "", 1), "cannot read the cluster")
	n.admin("sh roll.sh kafka-1 kafka-2", "The nodes run different releases")
	n.admin("sh roll.sh kafka-3", `(?m)^Release: \S+ on nodes 1,2,3\.$`)
	n.admin("ottla init") // as the changelog asks
	install(earlier)
	n.roll("")
	n.awaitTraffic()
	stop()
}
