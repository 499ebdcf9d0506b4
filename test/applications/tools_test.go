package applications

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/ottlatest"
)

// toolOf returns a function that runs a command against a cluster and checks its output.
func toolOf(t *testing.T, c *ottlatest.Cluster) func(command, want string) {
	return func(command, want string) {
		t.Helper()
		var out, stderr bytes.Buffer
		args := strings.Fields("ottla " + strings.Replace(command, "$B", "--bootstrap-server "+c.Addrs()[0], 1))
		code := cli.Main(args, strings.NewReader(""), &out, &stderr)
		if got := strings.Join(strings.Fields(fmt.Sprint(&out, " ", &stderr, " exit ", code)), " "); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s\n got: %s\nwant: %s", command, got, want)
		}
	}
}

// The first request for a coordinator creates its topic, and gets COORDINATOR_NOT_AVAILABLE.
func TestToolsWaitForTheFirstCoordinator(t *testing.T) {
	t.Parallel()
	tool := toolOf(t, ottlatest.Start(t, ottlatest.Brokers(1)))
	tool("topics $B --list", `^exit 0`)
	tool("transactions $B describe --transactional-id x", `TRANSACTIONAL_ID_NOT_FOUND.* exit 1`)
	tool("consumer-groups $B --delete --group a --group b", `'a' .*GroupIdNotFound.* 'b' .*GroupIdNotFound.* exit 0`)
}

func TestToolsFindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	tool, producer := toolOf(t, c), newClient(t, c, kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
	must(t, producer.BeginTransaction())
	fill(t, producer, 0, 1)
	tool("transactions $B list", `TransactionState x \d+ 0 Ongoing exit 0`)
	tool("transactions $B describe --transactional-id x", `Ongoing 600000 .* in-0 exit 0`)
	tool("transactions $B find-hanging --topic in --max-transaction-timeout 0", `Duration\(min\) exit 0`)
	tool("explain partition in-0 $B", `holds the last stable offset at 0, .* id is "x": state Ongoing`)
	tool("consumer-groups $B --reset-offsets --group g --topic in:0 --by-duration PT1H --execute", `g in 0 0 exit 0`)
	tool("explain group g $B", `classic group in state Empty.* in-0: lag 1. No member owns it. An open transaction`)
	tool("transactions $B abort --topic in --partition 0 --start-offset 1", `no open transaction .* exit 1`)
	tool("transactions $B abort --topic in --partition 0 --start-offset 0", `^exit 0`)
	tool("transactions $B describe-producers --topic in --partition 0", ` None exit 0`)
	tool("transactions $B forceTerminateTransaction --transactionalId x", `^exit 0`)
	if producer.EndTransaction(within(t), kgo.TryCommit) == nil {
		t.Error("the fenced producer committed")
	}
}

func TestShareTools(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	tool := toolOf(t, c)
	fill(t, newClient(t, c), 6, 7)
	tool("share-groups $B --reset-offsets --group s --topic in:0 --to-earliest --execute", `s in 0 0 exit 0`)
	tool("explain group s $B", `share group in state Empty.* in-0: depth 1`)
	tool("console-share-consumer $B --group s --topic in --max-messages 1 --release", `^6 Processed a total of 1 messages exit 0`)
	tool("console-share-consumer $B --group s --topic in --max-messages 1", `^6 Processed a total of 1 messages exit 0`)
	tool("share-groups $B --describe --group s", `LAG s in 0 1 0 `)
	tool("streams-groups $B --delete --group s", `could not be deleted.* exit 1`)
	tool("groups $B --list", `PROTOCOL s Share share exit 0`)
	tool("share-groups $B --delete --group s", `was successful. exit 0`)
	tool("explain group s $B", `not found.* exit 1`)
}
