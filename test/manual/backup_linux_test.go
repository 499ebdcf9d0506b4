package manual

import (
	"regexp"
	"strings"
	"testing"
)

// TestPagesOnBackups runs the service with the backup's own login, and restores with a person's.
func TestPagesOnBackups(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 4)
	n.admin("touch $MACHINES/systemd; mkdir -p $MACHINES/mnt/backups; chmod 755 $MACHINES/mnt $MACHINES/mnt/backups; mount --bind $MACHINES/mnt /mnt")
	n.setUpWithOperator()
	n.admin("ssh kafka-3 'mount --bind $MACHINES/mnt /mnt; install -d -o ottla -g ottla /mnt/backups/prod'")
	n.writeOrders()

	n.follow("A backup", 0)
	n.follow("Give it a login", 0)
	n.follow("Set it up", 0, numbers)
	n.follow("Set it up", 1)
	n.eventually("curl -sf kafka-3:9096/metrics | grep ^ottla_backup")
	n.follow("Set it up", 2)
	n.admin(n.blockOf("backup", "Check the result"), `(?m)^orders +1 `)
	n.admin(n.block("Verify a backup", 0), "Compared 1000 records")

	n.admin("ottla topics --create --topic prices --config cleanup.policy=compact\n" + write("prices", `{"key":"tea","value":"2.80"}`))
	const list = "ottla backup list --store file:///mnt/backups/prod --sizes"
	n.eventually(list + " | awk '$1 == \"prices\" && $5 == 1' | grep .")
	at := regexp.MustCompile(`(?m)^prices +1 +\S+ +(\S+)`).FindStringSubmatch(n.admin(list))[1]
	withTime := func(block string) string {
		return regexp.MustCompile(`--at \S+`).ReplaceAllLiteralString(block, "--at "+at)
	}
	n.admin("ottla consumer-groups --reset-offsets --group billing --topic orders --to-latest --execute")
	n.admin(withTime(n.block("Undo an offset reset", 0)), "offset 800 of orders-0")
	n.admin(withTime(n.block("Rewind a compacted topic", 0)), "Restored 1 topic")
	n.admin(withTime(n.block("Rewind a compacted topic", 1)), "Restored 1 topic")
	n.admin("ottla topics --delete --topic orders")
	n.eventually(strings.TrimSpace(n.block("Restore the topic", 0)) + " | grep '^orders.*deleted'")
	n.admin(withTime(n.block("Restore the topic", 1)), "Restored 1 topic")
	n.admin(n.blockOf("restore-a-topic", "Check the result"), `billing +orders +0 +800 +1000`)
	n.admin(withTime(n.blockOf("restore-a-topic", "Put the retention back")), "Set the retention of 1 topic")
	n.expectNoDenial("User:")

	n.admin("ssh kafka-3 systemctl stop ottla-backup; ottla backup run --store file:///mnt/backups/prod --once")
	const atScratch = "cd ../scratch; export OTTLA_COMMAND_CONFIG=$PWD/admin.properties\n"
	newCluster := func() {
		n.admin("rm -rf ../scratch; ottla init --dir ../scratch kafka-4\n" + atScratch + n.install("kafka-4") + "\nottla health --wait 80s")
	}
	newCluster()
	n.admin(n.block("Verify a backup", 1), "Restored 3 topics")
	n.newMachine("kafka-4")
	newCluster()
	n.admin(atScratch+n.block("Rebuild a lost cluster", 0)+"ottla acls --list", "Restored 3 topics", "User:operator-1")
	n.requireUsed(guide("backup", "verify-a-backup", "restore-a-topic", "restore-offsets", "rewind-a-table", "rebuild-a-cluster", "admin-logins"))
}

// writeOrders writes the records and the group's offset of the pages' samples.
func (n *network) writeOrders() {
	n.admin(`ottla topics --create --topic orders; seq 1000 | ottla console-producer --topic orders
		ottla consumer-groups --reset-offsets --group billing --topic orders --to-offset 800 --execute`)
}
