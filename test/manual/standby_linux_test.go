package manual

import "testing"

// TestInitWithAStandby fails over between two clusters from ottla init, after a leak, and changes only the application's address.
func TestInitWithAStandby(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 6)
	n.firstDay()
	n.refused("cd ..; ottla init kafka-4 kafka-5 kafka-6", "--add", "--dir")
	const atStandby = "cd ../standby; export OTTLA_COMMAND_CONFIG=$PWD/admin.properties\n"
	n.admin("ottla init --dir ../standby kafka-4 kafka-5 kafka-6")
	n.admin(atStandby + n.installTogether("kafka-4", "kafka-5", "kafka-6") + "ottla health --wait 80s")
	n.admin(atStandby + "ottla mirror create --mirror main --source kafka-1:9092 --source-config ../ottla-cluster/admin.properties --topics '.*'")
	const plan = atStandby + "ottla mirror plan --mirror main || true"
	n.admin(plan, `\[trust\] a client that trusts only the source's CA`, `lacks the SCRAM-SHA-512 password of user "shop"`)

	const page = "Use one client file for both clusters"
	n.follow(page, 0)
	n.admin("ottla topics --list --command-config shop-both.properties --bootstrap-server kafka-4:9094", "shop.orders")
	n.admin(n.block("After a change of the password", 0), "(?s)connections are closed.*connections are closed")
	n.refused("ottla topics --list --command-config shop-both.properties --bootstrap-server kafka-4:9094", "invalid credentials")

	const asShop = " --command-config shop-safe-both.properties --topic shop.orders"
	const read = "ottla console-consumer --from-beginning --exit-at-end --group shop.check" + asShop
	n.admin("echo second-order | ottla console-producer" + asShop)
	n.eventually("ottla console-consumer --command-config ../standby/admin.properties --topic shop.orders --from-beginning --exit-at-end | grep second-order")
	n.cutPower(threeHosts...)
	n.admin(atStandby + "ottla mirror failover --mirror main")
	n.admin("sed -i 's/^bootstrap.servers=.*/bootstrap.servers=kafka-4:9094/' shop-safe-both.properties")
	n.admin("echo third-order | ottla console-producer"+asShop+"\n"+read, "first-order\nsecond-order\nthird-order")
}
