package manual

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestFirstSteps(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 0)
	headings := []string{"Start a node", "Write and read records", "Look at the files", "Kill the node"}
	script := "trap 'kill $!' EXIT\n"
	for _, heading := range headings { // in one shell, which knows the server's process
		script += n.block(heading, 0) + "echo ===\n"
	}
	outputs := strings.Split(n.admin(script), "===\n")
	// A terminal always reports the killed job. A script does so only if it begins to wait before the process has gone.
	outputs[3] = "Killed\n" + regexp.MustCompile(".*Killed.*").ReplaceAllString(outputs[3], "")
	for i, heading := range headings {
		n.compare(heading, 0, outputs[i], dates, ".*Killed.*", `"topicId":".*"`)
	}
	n.requireUsed(guide("first-steps"), "Build Ottla")
}

func newDevelopersCluster(t *testing.T) *network {
	if _, err := exec.LookPath("jq"); err != nil {
		thorough.Lacks(t, "this test needs jq")
	}
	n := newNetwork(t, 3)
	n.admin(n.block("Write the files", 0))
	n.admin(n.installTogether(threeHosts...) + "ottla health --wait 80s")
	return n
}

// write is a command that writes JSON lines to a topic.
func write(topic string, lines ...string) string {
	return "printf '%s\\n' '" + strings.Join(lines, "' '") + "' | ottla console-producer --json --topic " + topic
}

func TestPagesOnRecords(t *testing.T) {
	t.Parallel()
	n := newDevelopersCluster(t)
	n.admin("ottla topics --create --topic orders --config retention.ms=-1")
	n.admin(write("orders", `{"timestamp":1799150400000,"key":"anna","value":"{\"item\":\"book\"}"}`, `{"timestamp":1799150400001,"key":"ben","value":"{}"}`))
	n.follow("Search a span of time", 0)
	n.admin(n.block("See the last records", 0), `(?s)"anna".*"ben"`)

	// One cluster plays both parts.
	n.admin("ottla topics --create --topic staged")
	n.admin(write("orders", `{"value":"2 lamps"}`, `{"value":"1 desk"}`))
	toItself := strings.NewReplacer("prod.properties", "admin.properties", "staging.properties --topic orders", "admin.properties --topic staged")
	n.compare("Copy records to another cluster", 0, n.admin(toItself.Replace(n.block("Copy records to another cluster", 0))), numbers)
	n.admin("ottla console-consumer --topic staged --from-beginning --exit-at-end", "2 lamps\n1 desk\n")

	n.admin("ottla topics --create --topic customers --partitions 3 --config cleanup.policy=compact")
	n.admin(write("customers --partition 0", `{"key":"anna","value":"1"}`, `{"key":"anna","value":"2"}`))
	n.follow("Give the topic a deadline", 0)
	n.followUntilShown("Write the tombstones", 0)
	n.follow("Write the tombstones", 1)
	n.admin(strings.Replace(n.block("Give the topic a deadline", 0), "lag.ms=86400000", "lag.ms=1000", 1))
	n.followUntilShown("Prove it", 0)
	n.requireUsed(guide("find-records", "copy-records", "erase"))
}

// TestPageOnDeadLetters works with the rights of an application.
func TestPageOnDeadLetters(t *testing.T) {
	t.Parallel()
	n := newDevelopersCluster(t)
	n.admin("ottla users add shop --file shop.properties; ottla topics --create --topic shop.orders; ottla topics --create --topic shop.dead")
	n.admin(write("shop.dead",
		`{"key":"anna","value":"2 lamps","headers":[{"key":"trace","value":"a1"},{"key":"error","value":"no price"}]}`,
		`{"key":"ben","value":"1 desk","headers":[{"key":"error","value":"no price"}]}`))
	asShop := func(heading string, index int, patterns ...string) string {
		return n.admin("OTTLA_COMMAND_CONFIG=shop.properties\n"+n.block(heading, index), patterns...)
	}
	follow := func(heading string, index int) { n.compare(heading, index, asShop(heading, index)) }
	follow("Save the dead letters", 0)
	follow("Save the dead letters", 0) // it has not moved the group
	follow("Send them", 0)
	follow("Send them", 1)
	n.admin(write("shop.dead", `{"value":"later"}`))
	follow("Note what you have sent", 0)
	asShop("Save the dead letters", 0, `(?s)a total of 1 .*"later"`)
	n.requireUsed(guide("dead-letters"))
}

func TestPagesOnApplications(t *testing.T) {
	t.Parallel()
	n := newDevelopersCluster(t)
	n.admin(`ottla topics --create --topic orders --partitions 4; ottla topics --create --topic orders-old --partitions 4
		ottla users add shop --file shop.properties; ottla users add billing --file billing.properties
		ottla acls --add --allow-principal User:shop --operation Write --topic orders
		ottla acls --add --allow-principal User:billing --operation Read --topic orders --group billing`)
	const (
		asShop    = " --command-config shop.properties --command-property client.id=till-1"
		asBilling = " --command-config billing.properties --command-property client.id=biller"
	)
	n.eventually("ottla topics --command-config billing.properties --list | grep -x orders")
	n.admin("seq 1000 | ottla console-producer --topic orders --partition 3" + asShop)
	n.admin(`ottla consumer-groups --reset-offsets --group billing --topic orders:3 --to-offset 900 --execute`)
	n.followUntilShown("Skip a record", 0)
	n.admin(strings.Replace(n.block("Skip a record", 1), " --json", asBilling+" --json", 1))
	n.admin("jq .offset skipped.jsonl", `(?s)\A900\n.*907\n\z`)

	const till = "while :; do echo order; sleep 0.1; done | ottla console-producer --topic orders"
	n.background(till + asShop)
	n.background("ottla console-consumer --topic orders --group billing" + asBilling)
	n.eventually("ottla consumer-groups --describe --group billing --state | grep Stable")
	const ofClients = `, when broker.*|10\.[\d.]+`
	n.followUntilShown("One topic", 0, ofClients, numbers)
	n.followUntilShown("Topics that nobody reads", 0, ofClients, numbers)
	n.follow("Skip a record", 2, `\d members?`)
	n.follow("Read the last hour again", 0)

	n.follow("Change a password", 0)
	n.background(till + " --command-config shop-new.properties --command-property client.id=till-2")
	n.followUntilShown("Change a password", 1, ofClients, dates, numbers)
	n.follow("Replace a leaked password", 0)
	n.admin("ottla explain user shop", "has 0 connections")
	n.requireUsed(guide("move-a-group", "who-uses-a-topic", "change-a-password", "leaked-password"))
}
