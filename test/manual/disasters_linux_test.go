package manual

import (
	"fmt"
	"strings"
	"testing"
)

// TestPageOnALostQuorum loses two of three combined nodes for good, beside a broker.
func TestPageOnALostQuorum(t *testing.T) {
	t.Parallel()
	const heading = "Recover a lost quorum"
	n := withOrders(t, 4)
	n.admin(n.block("Start the broker", 0))
	n.newMachine("kafka-2")
	n.newMachine("kafka-3")
	n.admin("ssh kafka-1 systemctl stop ottla & ssh kafka-4 systemctl stop ottla; wait")
	n.admin(`ssh kafka-1 'mount -t tmpfs tmpfs /mnt; mkdir /mnt/kafka-4'
		ssh kafka-4 tar -C /var/lib/ottla -c meta.properties __cluster_metadata-0 | ssh kafka-1 tar -C /mnt/kafka-4 -x`)
	n.follow(heading, 0, `node \d|offset \d+`)
	n.follow(heading, 1)
	n.admin("ssh kafka-4 systemctl start ottla")
	n.eventually(`[ "$(` + strings.TrimSpace(n.block(heading, 2)) + ` | awk 'NR > 1 { print $1 }' | xargs)" = "1 4" ]`)
	n.follow(heading, 3)
	n.eventually(`[ -z "$(` + n.block(heading, 4) + `)" ]`)
	n.admin(n.install("kafka-2"))
	n.admin(strings.ReplaceAll(n.block(onNewDisk, 0), "kafka-1", "kafka-3"), "3 of 3 voters; 4 of 4 brokers")
	n.admin("ottla console-consumer --topic orders --from-beginning --exit-at-end | wc -l", `(?m)^4000$`)
	n.requireUsed(guide("lost-quorum"))
}

// TestPageOnSnapshots starts the controller with the newest copy last.
func TestPageOnSnapshots(t *testing.T) {
	t.Parallel()
	n := withOrders(t, 3)
	for _, host := range threeHosts {
		n.admin(fmt.Sprintf(`ottla topics --create --topic before-%s --replica-assignment 3
			ssh %[1]s xfs_freeze -f /var/lib/ottla; cp --sparse=always $MACHINES/%[1]s/{disk,snapshot}; ssh %[1]s xfs_freeze -u /var/lib/ottla`, host))
		n.eventually("ottla health")
	}
	for _, host := range threeHosts {
		n.switchOff(host)
		n.admin("mv $MACHINES/" + host + "/{snapshot,disk}")
		n.boot(host)
	}
	n.admin(n.block(restoring, 0), `^\d{10} \d{20} `)
	n.admin("ssh kafka-1 systemctl start ottla; ssh kafka-2 systemctl start ottla; ssh kafka-1 ottla ready /etc/ottla/server.properties --wait 80s")
	n.admin("ssh kafka-3 systemctl start ottla")
	n.eventually("ssh kafka-3 grep -q lacks.committed.metadata /var/log/ottla.log")
	n.admin("ssh kafka-3 systemctl stop ottla")
	n.follow(restoring, 1)
	n.follow(restoring, 2)
	n.admin("ottla console-consumer --topic orders --from-beginning --exit-at-end | wc -l", `(?m)^4000$`)
	n.requireUsed(guide("restore-snapshots"))
}
