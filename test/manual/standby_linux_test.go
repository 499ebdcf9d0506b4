package manual

import (
	"strings"
	"testing"
)

// TestInitWithAStandby fails over and back between two clusters from ottla init, after a leak, and changes only the application's address.
func TestInitWithAStandby(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 6)
	n.firstDay()
	n.refused("cd ..; ottla init kafka-4 kafka-5 kafka-6", "--add", "--dir")
	const atStandby = "cd ../standby; export OTTLA_COMMAND_CONFIG=$PWD/admin.properties\n"
	n.admin("ottla init --dir ../standby kafka-4 kafka-5 kafka-6")
	n.admin(atStandby + n.installTogether("kafka-4", "kafka-5", "kafka-6") + "ottla health --wait 80s")
	n.writeOrders()
	n.follow("A mirror", 0)
	n.follow("Keep a standby cluster", 0, numbers, `topics?|partitions?`)
	const plan = atStandby + "ottla mirror plan --mirror main || true"
	const alter = atStandby + "ottla mirror alter --mirror main --source-config ../ottla-cluster/"
	n.admin(alter + "first.properties")
	n.admin(plan, `\[trust\] a client that trusts only the source's CA`, `lacks the SCRAM-SHA-512 password of user "shop"`)
	n.admin(alter + "mirror.properties")
	if out := n.admin(plan); strings.Contains(out, "[trust]") || strings.Contains(out, "User:mirror") {
		t.Error("the plan warns of the mirror's own login")
	}

	const page = "Use one client file for both clusters"
	n.follow(page, 0)
	n.admin("ottla topics --list --command-config shop-both.properties --bootstrap-server kafka-4:9094", "shop.orders")
	n.admin(n.block("After a change of the password", 0), "(?s)connections are closed.*connections are closed")
	n.refused("ottla topics --list --command-config shop-both.properties --bootstrap-server kafka-4:9094", "invalid credentials")

	const asShop = " --command-config shop-safe-both.properties --topic shop.orders"
	const read = "ottla console-consumer --from-beginning --exit-at-end --group shop.check" + asShop
	n.admin("echo second-order | ottla console-producer" + asShop)
	n.eventually("ottla console-consumer --command-config ../standby/admin.properties --topic shop.orders --from-beginning --exit-at-end | grep second-order")
	n.eventually("ottla console-consumer --command-config ../standby/admin.properties --topic orders --from-beginning --exit-at-end | grep -x 1000")
	n.cutPower(threeHosts...)
	n.admin(n.block("Fail over", 0), "orders-0 ends at offset 1000", "Topics now writable: 2")
	n.admin("sed -i 's/^bootstrap.servers=.*/bootstrap.servers=kafka-4:9094/' shop-safe-both.properties")
	n.admin("echo third-order | ottla console-producer"+asShop+"\n"+read, "first-order\nsecond-order\nthird-order")
	n.admin(n.blockOf("fail-over", "Put the retention back"), "Topic orders has retention.bytes=-1,retention.ms=604800000")

	for _, host := range threeHosts {
		n.boot(host)
	}
	n.admin(n.installTogether(threeHosts...) + "ottla health --wait 80s; echo left-behind | ottla console-producer --topic orders")
	const back = "Fail back"
	n.admin(n.block(back, 0), "orders-0 keeps offsets 0 to 999, and sets aside offsets 1000 to 1000")
	n.admin(n.block(back, 1), "Created mirror back", "Deleted mirror main")
	n.eventually(strings.TrimSpace(n.block(back, 2)) + " | grep left-behind")
	n.admin(n.block(back, 3), "Partitions: 2 equal, 0 different, 0 not compared")
	n.admin("sed -i 's/^bootstrap.servers=.*/bootstrap.servers=kafka-1:9094/' shop-safe-both.properties")
	n.admin("echo fourth-order | ottla console-producer"+asShop+"\n"+read, `(?m)\Afourth-order$`)
	n.admin(n.block(back, 4), "Created mirror main", "Deleted mirror back")
	n.eventually("ottla mirror describe --command-config ../standby/admin.properties --mirror main | grep '^shop.orders-0 *copying .* 4 *4 *0 '")
	n.expectNoDenial("User:mirror")
	n.requireUsed(guide("mirror-disaster", "fail-over", "fail-back", "standby-logins"), "Check the result")
}

// TestPagesOnACutover mirrors a secured cluster into one from ottla init, with a person's login.
func TestPagesOnACutover(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 4)
	n.setUpWithOperator()
	const atOld = "cd ../old; export OTTLA_COMMAND_CONFIG=$PWD/admin.properties\n"
	n.admin("ottla init --dir ../old kafka-4\n" + atOld + n.install("kafka-4") + `
		ottla health --wait 80s; ottla topics --create --topic orders; seq 1000 | ottla console-producer --topic orders
		ottla consumer-groups --reset-offsets --group billing --topic orders --to-offset 800 --execute
		ottla users add mirror --read-only --client json --file mirror.json --allow 'Read,DescribeConfigs:topic:*' --allow 'Describe:group:*'
		mkdir -p /etc/ottla; cp ca.pem /etc/ottla/source-ca.pem
		sed -n 's/.*"sasl.password": "\(.*\)".*/password=\1/p' mirror.json >/etc/ottla/source.secret
		for i in 1 2 3; do ssh kafka-$i tee /etc/ottla/source-ca.pem <ca.pem; done >/dev/null`)
	n.admin("cat >source.properties <<'END'\n" + n.block("Write the settings", 0) + "END")
	create := strings.Replace(n.block("Start the mirror", 0), "old:9092", "kafka-4:9094", 1)
	n.admin(create, "The checks pass")
	n.admin(strings.Replace(create, " --dry-run", "", 1))
	hasCopied := strings.TrimSpace(n.blockOf("mirroring", "Check the result")) + " | grep '^orders-0 *copying .* 1000 *1000 '"
	n.eventually(hasCopied)
	n.admin(n.block("Check the result", 1), "1 equal")
	n.admin(n.block("Rehearse a cutover", 0), "Topics now writable: 1")
	n.admin("ottla topics --delete --topic orders")
	n.eventually(hasCopied)
	n.eventually(strings.TrimSpace(n.block("Cut over", 0))) // until the source has been quiet for long enough
	n.admin(n.block("Cut over", 1), "Topics now writable: 1")
	n.admin(n.blockOf("cut-over", "Check the result"), "Deleted mirror old")
	n.admin("echo more | ottla console-producer --topic orders; ottla consumer-groups --describe --group billing", `billing +orders +0 +800 +1001`)
	n.requireUsed(guide("mirroring", "mirror-access", "rehearse-a-cutover", "cut-over"))
}
