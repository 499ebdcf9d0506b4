package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ottla-io/ottla/ottlatest"
)

// These tests show that a tool does what its user wrote, or names the doubt.

func TestAGroupChangesOnlyAsTheFlagsSay(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1), ottlatest.Topic("u", 1))
	c.Produce("t", make([]ottlatest.Record, 5)...)
	tool := "ottla consumer-groups -b " + c.BootstrapServers()
	reset := tool + " --reset-offsets --execute --group g"
	expectResult(t, reset+" --topic t --to-offset 9", 0, `g +t +0 +5\n.*offsets 0 to 5, so group g gets 5 instead of 9`)
	expectResult(t, reset+" --from-file "+settingsFile(t, "topic,partition,offset\nt,0,3,\n\n"), 0, `g +t +0 +3\n$`)
	for args, cause := range map[string]string{
		reset + " --topic t --to-offset -1":                                 `-1 is negative`,
		reset + " --topic u --all-topics --to-earliest":                     `cannot be combined`,
		reset + " --all-groups --topic t --to-earliest":                     `cannot be combined`,
		reset + " --topic u --from-file " + settingsFile(t, "t,0,0\nu,0,0"): `t-0, which --topic does not name`,
		tool + " --delete --group g --dry-run":                              `cannot be combined`,
		tool + " --delete --group other --all-groups":                       `cannot be combined`,
		tool + " --delete-offsets --group g --topic t --dry-run":            `cannot be combined`,
		tool + " --delete-offsets --group g --group h --topic t":            `takes one --group`,

		tool + " --reset-offsets --execute --all-groups --from-file " + settingsFile(t, "new,t,0,1"): `group "new" are not used`,
	} {
		expectResult(t, args, 1, cause)
	}
	expectResult(t, tool+" --describe --group g", 0, `g +t +0 +3 `)
}

func TestAChangeOfACLsNamesItsDoubts(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		ottlatest.Setting("super.users", "User:ANONYMOUS"))
	tool := "acls -b " + c.BootstrapServers()
	add, remove := "ottla "+tool+" --add ", "ottla "+tool+" --remove --force "
	expectResult(t, add+"--allow-principal User:a --operation Read --operation Write --topic shop.orders", 0, `\n$`)
	expectResult(t, add+"--allow-principal User:a --operation Describe --topic shop. --resource-pattern-type prefixed", 0, `ALLOW\)\n\n$`)
	awaitResult(t, tool+" --list", 0, `DESCRIBE`)

	expectResult(t, remove+"--allow-principal User:a --topic shop.orders", 0, `no ACL was removed.*These ACLs remain.*operation=READ`)
	expectResult(t, remove+"--allow-principal User:a --topic shop.prices", 0, `no ACL was removed.*DESCRIBE[^\n]*PREFIXED\)\n$`)
	expectResult(t, remove+"--operation Write --topic shop.orders", 1, `needs --allow-principal`)
	expectResult(t, remove+"--allow-host 10.0.0.1 --topic shop.orders", 1, `needs --allow-principal`)
	expectResult(t, remove+"--allow-principal User:a --operation Write --topic shop.orders", 0, `^$`)

	expectResult(t, add+"--allow-principal User:b --topic shop.*", 0, `can match no topic.*"shop\.".*prefixed`)
	expectResult(t, add+"--allow-principal User:b --group shop-*", 0, `matches only itself.*prefixed`)
	expectResult(t, add+"--deny-principal User:b --topic shop.*", 1, `can match no topic.*prefixed`)
	expectResult(t, add+"--allow-principal User:b --deny-host 10.0.0.1 --topic t", 1, `needs --deny-principal`)
	expectResult(t, add+"--deny-principal User:b --topic *", 0, `DENY\)\n\n$`)
}

func TestExplainAccessGivesTheBrokersVerdictOrNone(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.User("admin", "secret"), ottlatest.User("viewer", "secret"),
		ottlatest.Allow("viewer", "Describe", ottlatest.OnCluster()), ottlatest.Allow("viewer", "Read", ottlatest.OnTopic("guarded")),
		ottlatest.Setting("allow.everyone.if.no.acl.found", "true"))
	explain := func(user, topic string) string {
		return "ottla explain access User:a Read --topic " + topic + " -b " + c.BootstrapServers() + " --command-config " + loginFile(t, user, "secret")
	}
	expectResult(t, explain("admin", "open"), 0, `^User:a may READ.*allow.everyone.if.no.acl.found is true`)
	expectResult(t, explain("viewer", "open"), 1, `^cannot tell`)
	expectResult(t, explain("viewer", "guarded"), 0, `^User:a may not READ TOPIC "guarded", unless it is in super.users`)
	expectResult(t, explain("viewer", "open")+" --config "+settingsFile(t, "super.users=User:a"), 0, `^User:a may READ`)
}

func TestAProposalNeedsTheReassignmentsOnlyWhileAReplicaIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		w.write("t0.json", `{"topics":[{"topic":"t0"}]}`)
		const generate = "reassign-partitions --generate --topics-to-move-json-file $DIR/t0.json --broker-list 1,2,3"
		w.logIn("narrow", "secret")
		w.expect(t.Context(), generate, `(?s)Proposed.*"replicas":\[\d,\d,\d\].*exit 0`)

		w.logIn("admin", "secret")
		w.expect(t.Context(), "topics --create --topic t9 --replica-assignment 1", `exit 0`)
		w.Produce("t9", ottlatest.Record{Value: make([]byte, 100_000)})
		w.write("t0.json", `{"topics":[{"topic":"t9"}]}`)
		w.write("slow.json", `{"partitions":[{"topic":"t9","partition":0,"replicas":[2],"logDirs":["/a"]}]}`)
		w.Node(2).CutOff(w.Node(1))
		w.expect(t.Context(), "reassign-partitions --execute --reassignment-json-file $DIR/slow.json", `(?s)"logDirs" is ignored.*exit 0`)
		w.expect(t.Context(), generate, `(?s)"replicas":\[2,1\].*Proposed.*"replicas":\[\d\].*exit 0`)
		w.logIn("narrow", "secret")
		w.expect(t.Context(), generate, `(?s)^Error: [^\n]*cannot tell how many replicas partition t9-0 has.*exit 1`)
	})
}

// endlessLines calls interrupt at each read, and always has more.
type endlessLines struct{ interrupt func() }

func (e endlessLines) Read(p []byte) (int, error) {
	e.interrupt()
	return copy(p, "a\nb\n"), nil
}

func TestAnInterruptedProducerFailsIfInputIsLeft(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var errs strings.Builder
	code := run(ctx, strings.Fields("ottla console-producer --topic t -b "+c.BootstrapServers()), endlessLines{interrupt}, io.Discard, &errs)
	if code != 1 || !strings.Contains(errs.String(), "interrupted before the end of the input") {
		t.Errorf("exit code %d and:\n%s", code, &errs)
	}
}

func TestTerminatingAnUnknownTransactionalIDNamesTheDoubt(t *testing.T) {
	t.Parallel()
	line := "ottla transactions -b " + ottlatest.Start(t).BootstrapServers() + " forceTerminateTransaction --transactionalId typo"
	expectResult(t, line, 0, `"typo" got its first epoch`)
	expectResult(t, line, 0, `^$`)
}
